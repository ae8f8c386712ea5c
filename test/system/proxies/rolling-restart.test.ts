/** The deployment guide's two replicas behind nginx, with its own commands and settings, are restarted one by one. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { TestClient } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { fences, readDocument, section } from '../../support/documents.ts';
import { eventually } from '../../support/eventually.ts';
import { freePort } from '../../support/free-port.ts';
import { inherited } from '../../support/program.ts';
import { sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { startNginx } from '../real/real-server.ts';
import { apiKey } from './site.ts';

interface Replica {
  readonly url: string;
  readonly exitCode: Promise<number | null>;
  /** Sends SIGTERM, and resolves when the port is closed. */
  stop(): Promise<void>;
}

/** null: there was no response. */
async function getStatus(url: string): Promise<number | null> {
  try {
    const response = await fetch(url, { headers: { authorization: `Bearer ${apiKey}` } });
    await response.arrayBuffer();
    return response.status;
  } catch {
    return null;
  }
}

async function setup(t: Test): Promise<{ url: string; start(index: number): Promise<Replica> }> {
  const ports = [await freePort(), await freePort()];
  const recipe = section(readDocument('docs/guides/deployment.md'), '### Two replicas behind nginx');
  const [commands, settings] = fences(recipe.replaceAll(/\b300([01])\b/g, (_, index) => String(ports[index])));
  const nginx = await startNginx(t, (port) => settings!.text.replace('listen 80', `listen 127.0.0.1:${port}`));
  const cwd = t.testdir({ node_modules: { '.bin': { sluice: t.fixture('symlink', builtFile('main.js')) } } });
  const env = {
    ...inherited(),
    DATABASE_URL: (await createTestDatabase(t)).connectionString,
    SLUICE_ADMIN_KEY: apiKey,
    // A stall of the machine must not look like an overload, end a lease or cut the shutdown short.
    SLUICE_SHED_DELAY_MS: '0',
    SLUICE_LEASE_SECONDS: '180',
    SLUICE_SHUTDOWN_SECONDS: '180',
  };

  async function start(index: number): Promise<Replica> {
    const [program, ...args] = commands!.text.split('\n')[index]!.split(' ');
    const child = spawn(program!, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] });
    const exitCode = once(child, 'exit').then(([code]) => code as number | null);
    t.teardown(async () => {
      child.kill('SIGKILL');
      await exitCode;
    });
    const url = `http://127.0.0.1:${ports[index]}`;
    await eventually('a ready replica', async () => (await getStatus(`${url}/readyz`)) === 200);
    return {
      url,
      exitCode,
      async stop() {
        child.kill('SIGTERM');
        await eventually('a closed port', async () => (await getStatus(`${url}/livez`)) === null);
      },
    };
  }

  return { url: `http://127.0.0.1:${nginx.port}`, start };
}

/** Polls throughout the step, and then often enough for nginx to choose each replica. */
async function pollDuring<T>(t: Test, url: string, name: string, step: Promise<T>): Promise<T> {
  const statuses: (number | null)[] = [];
  let wanted = Number.POSITIVE_INFINITY;
  const [result] = await Promise.all([
    step.finally(() => {
      wanted = statuses.length + 5;
    }),
    eventually(name, async () => {
      statuses.push(await getStatus(url));
      return statuses.length >= wanted;
    }),
  ]);
  t.strictSame([...new Set(statuses)], [200], `each poll succeeds while ${name}`);
  return result;
}

t.test('a rolling restart fails no poll, and lets a running call finish', async (t) => {
  const { url, start } = await setup(t);
  const calls: ServerResponse[] = [];
  const api = await startRecordingApi(t, (response, request) =>
    request.url === '/slow' ? calls.push(response) : sendJson(response, 200, {}),
  );

  // The second replica starts later, so that the first one has the call.
  const first = await start(0);
  const client = new TestClient(first.url, apiKey);
  await client.putUpstream('api', api.url, {
    idempotency_header: null,
    gateway: true,
    rewrite_urls: false,
    timeout_ms: 600_000,
  });
  const { batch_id } = await client.submit('api', [{ idempotency_key: 'slow', method: 'POST', path: '/slow' }]);
  const call = await eventually('the call', () => calls[0]);
  const second = await start(1);
  const batchUrl = `${url}/v1/batches/${batch_id}`;

  await pollDuring(t, batchUrl, 'the first replica stops', first.stop());
  sendJson(call, 200, {});
  t.equal(await first.exitCode, 0);
  await pollDuring(t, batchUrl, 'the first replica starts', start(0));
  await pollDuring(t, batchUrl, 'the second replica stops', second.stop());
  t.equal(await second.exitCode, 0);

  const liveStatuses = new Set<number | null>();
  for (let count = 0; count < 4; count++) liveStatuses.add(await getStatus(`${url}/gateway/api/quick`));
  t.strictSame([...liveStatuses].sort(), [200, 502], 'nginx passes no live call on to the other replica');

  await pollDuring(t, batchUrl, 'the second replica starts', start(1));
  t.equal((await client.batch(batch_id)).conclusion, 'success');
  t.equal(calls.length, 1);
});
