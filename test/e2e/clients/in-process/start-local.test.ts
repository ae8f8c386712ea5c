/** The service inside a command, on a database of the test: which calls leave, and what carries over between runs. */

import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { type LocalRequest, planLocal } from '../../../../src/clients/in-process/plan/plan.ts';
import { type Local, startLocal } from '../../../../src/clients/in-process/service/start-local.ts';
import { startService } from '../../../../src/compose.ts';
import { loadConfig } from '../../../../src/config.ts';
import { isDatabaseOfRuns } from '../../../../src/db/database-of-runs.ts';
import { startEmbedded } from '../../../../src/db/embedded/embedded.ts';
import { needsMigration } from '../../../../src/db/migrate.ts';
import type { Method } from '../../../../src/engine/model/jobs/job.ts';
import { putDefinition } from '../../../../src/features/definitions/manage-definitions.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { eventually } from '../../../support/eventually.ts';
import { listen } from '../../../support/listen.ts';
import { testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';
import { withKeys } from '../../../support/with-keys.ts';

type Respond = (request: IncomingMessage, response: ServerResponse) => void;
const never = new AbortController().signal;
const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, at) => from + at);

async function stage(t: Test, respond: Respond = (_request, response) => response.end('{}')) {
  const { connectionString, database } = await createTestDatabase(t);
  const calls: number[] = [];
  const server = createServer((request, response) => {
    calls.push(Number(request.url!.slice(1)));
    respond(request, response);
  });
  const origin = `http://127.0.0.1:${await listen(t, server)}`;
  const start = async (request: Partial<LocalRequest> = {}, keepGoing = false) => {
    // None of the variables of a service may apply.
    const environment = { DATABASE_URL: 'wrong', SLUICE_ROLES: 'api', SLUICE_CONFIG: 'missing', PORT: '1', HOST: '' };
    const plan = planLocal({ origin, headers: [], database: connectionString, ...request }, environment);
    const local = await startLocal(plan, { keepGoing, say: (line) => t.fail(line) }, never);
    t.teardown(() => local.stop());
    return local;
  };
  return { calls, start, database, connectionString, origin };
}

async function submit({ client, upstream }: Local, rows: readonly number[], method: Method = 'POST'): Promise<string> {
  const lines = rows.map((row) => ({ idempotency_key: `row-${row}`, path: `/${row}`, method }));
  return (await client.submitLines(lines, { defaults: { upstream } }).end()).batch_id;
}

async function send(local: Local, rows: readonly number[], method?: Method): Promise<string> {
  const batchId = await submit(local, rows, method);
  await local.send(batchId);
  return batchId;
}

function until({ client }: Local, batchId: string, state: 'succeeded' | 'failed' | 'held', jobs: number) {
  return eventually(`${jobs} ${state}`, async () => (await client.getBatch(batchId)).jobs[state] === jobs);
}

t.test('the calls of an abandoned run wait until it is repeated, and shared calls are sent once', async (t) => {
  const { calls, start } = await stage(t);
  const abandoned = await start();
  await submit(abandoned, range(1, 6));
  await abandoned.stop();
  const other = await start();
  await until(other, await send(other, range(5, 8)), 'succeeded', 4);
  await other.stop();
  t.same(calls.toSorted(), range(5, 8));
  const repeated = await start();
  await until(repeated, await send(repeated, range(1, 6)), 'succeeded', 6);
  t.same(calls.toSorted(), range(1, 8));
});

t.test('the first call goes alone, and then as many as the concurrency allows', async (t) => {
  const open: ServerResponse[] = [];
  const { calls, start } = await stage(t, (_request, response) => open.push(response));
  const local = await start({ concurrency: 40, rate: [{ limit: 1_000, per: 1 }] });
  const batchId = await send(local, range(1, 60));
  const running = async () => (await local.client.getBatch(batchId)).jobs.running;
  await eventually('the first call', () => calls.length > 0);
  t.equal(await running(), 1);
  open.pop()!.end();
  await eventually('40 more', () => calls.length > 40);
  t.equal(await running(), 40);
  const halted = local.halt();
  for (const response of open) response.end();
  await halted;
  t.match((await local.client.getBatch(batchId)).jobs, strictly({ succeeded: 41, running: 0 }));
});

t.test('after ten failed calls no more leave, unless the run keeps going', async (t) => {
  const { calls, start } = await stage(t, (_request, response) => response.writeHead(422).end('{"message":"no"}'));
  const local = await start();
  await send(local, range(1, 30));
  await eventually('the end', () => local.gaveUp.aborted);
  await local.stop();
  t.same(local.gaveUp.reason, { calls: 10, status: 422, message: 'no' });
  t.equal(calls.length, 10);
  const again = await start({}, true);
  await until(again, await send(again, range(1, 30)), 'failed', 30);
  t.equal(calls.length, 30);
});

t.test('a POST without an answer is held although it has a key, and a PUT is sent again', async (t) => {
  const keys = new Set<unknown>();
  const { calls, start } = await stage(t, (request, response) => {
    if (keys.has(request.headers['idempotency-key'])) response.end();
    else request.socket.destroy();
    keys.add(request.headers['idempotency-key']);
  });
  const local = await start();
  await until(local, await send(local, [1]), 'held', 1);
  await until(local, await submit(local, [2], 'PUT'), 'succeeded', 1);
  t.same(calls, [1, 2, 2]);
  t.same([...keys], ['row-1', 'row-2']);
});

t.test('another secret ends the stop and the wait that the wrong one has caused', async (t) => {
  const { calls, start, database } = await stage(t, ({ headers: { authorization } }, response) => {
    const status = { 'Bearer refused': 401, 'Bearer limited': 429 }[authorization!] ?? 200;
    response.writeHead(status, { 'retry-after': '3600' }).end();
  });
  for (const [token, table] of [
    ['refused', `stops where state = 'stopped'`],
    ['limited', 'targets where until > now()'],
  ]) {
    const local = await start({ headers: [['Authorization', `Bearer ${token}`]] });
    await send(local, range(1, 3));
    await eventually(table!, async () => (await database.query(`select from sluice.${table}`)).length > 0);
    await local.stop();
  }
  const local = await start({ headers: [['Authorization', 'Bearer right']] });
  await until(local, await send(local, range(1, 3)), 'succeeded', 3);
  t.equal(calls.length, 7);
});

t.test('a window counts across runs, and a changed rate applies to it', async (t) => {
  const { calls, start } = await stage(t);
  for (const limit of [3, 5]) {
    const local = await start({ rate: [{ limit, per: 3_600 }] });
    await until(local, await send(local, range(1, 9)), 'succeeded', limit);
    await local.stop();
    t.equal(calls.length, limit);
  }
  const unlimited = await start();
  await until(unlimited, await send(unlimited, range(1, 9)), 'succeeded', 9);
});

t.test('a request without the key of the run is refused', async (t) => {
  const { client } = await (await stage(t)).start();
  t.equal((await fetch(`${client.baseUrl}/v1/batches`, { method: 'POST' })).status, 401);
});

t.test('a run shares its database with no other run and no service', async (t) => {
  const { start, connectionString, origin } = await stage(t);
  await start();
  await t.rejects(start(), /another `sluice run` uses this database/);
  const config = loadConfig({ DATABASE_URL: connectionString, PORT: '0' });
  await t.rejects(startService(config, testLogger(), never), /give the service another database/);
  const ofService = await createTestDatabase(t);
  const deps = { database: ofService.database, clock: systemClock, secrets: new Set<string>() };
  await putDefinition(deps, 'upstreams', 'api', { ...withKeys, base_url: origin, allow_private_addresses: true });
  await t.rejects(start({ database: ofService.connectionString }), /a Sluice service uses this database/);
});

t.test('a start that only reads leaves an unused database to a service', async (t) => {
  const { connectionString, database, origin } = await stage(t);
  const plan = planLocal({ origin, headers: [], database: connectionString }, {});
  const started = startLocal(plan, { onlyReads: true, say: (line) => t.fail(line) }, never);
  await t.rejects(
    started.then((local) => local.stop()),
    /no run has used this database/,
  );
  t.notOk(await isDatabaseOfRuns(database));
});

t.test('a start that only reads does not upgrade a data folder', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'sluice-test-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  await chmod(folder, 0o755);
  const open = () => startEmbedded({ dataDir: join(folder, 'run'), logger: testLogger() });
  await (await open()).stop();
  const plan = planLocal({ origin: 'http://127.0.0.1:1', headers: [] }, { SLUICE_DATA_DIR: folder });
  const local = await startLocal(plan, { onlyReads: true, say: (line) => t.fail(line) }, never);
  await local.stop();
  const server = await open();
  t.ok(await needsMigration(server.connectionString).finally(() => server.stop()));
});
