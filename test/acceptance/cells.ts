/**
 * Two cells behind HAProxy with the configuration in deploy/cells. Each has its own database and keeps its own limit. Requests find
 * their cell by upstream and by id. Then one cell is killed, and the other goes on.
 */
import { spawn } from 'node:child_process';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Replica } from '../../src/cli/demo/replica.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { type Job, numberedItems, TestClient } from '../support/client.ts';
import { eventually } from '../support/eventually.ts';
import { freePort } from './free-port.ts';
import { liveCall } from './live/call.ts';
import { adminKey, type Scene, waitForCalls } from './scene.ts';

const deployed = fileURLToPath(new URL('../../deploy/cells/', import.meta.url));
const limit = 50;
const jobs = 500;

interface Cell {
  readonly name: string;
  /** Speaks with the cell itself. */
  readonly client: TestClient;
  readonly replica: Replica;
  /** The API that the cell calls, under this name. */
  readonly upstream: UpstreamProcess;
  readonly upstreamName: string;
}

export async function cells(scene: Scene): Promise<void> {
  const [one, two] = [await startCell(scene, 0, 'maps'), await startCell(scene, 1, 'stripe')];
  const client = new TestClient(await startHaProxy(scene, [one, two]), adminKey);
  await eventually('HAProxy answers', async () => (await client.send('GET', '/readyz')).status === 200);

  for (const [cell, other] of [
    [one, two],
    [two, one],
  ] as const) {
    const batch = await client.submitBatch({
      defaults: { upstream: cell.upstreamName, path: '/charges' },
      items: numberedItems(cell.name, jobs),
    });
    const id = batch.items[0]!.job_id!;
    const job = await client.call<Job>('GET', `/v1/jobs/${id}`);
    const { status } = await other.client.send('GET', `/v1/jobs/${id}`);
    scene.check(
      id.endsWith(cell.name) && job.job_id === id && status === 404,
      `a submission and a read by id reach cell ${cell.name}`,
      `${id}; the other cell answers ${status}`,
    );
  }

  for (const { name, upstreamName } of [one, two]) {
    const status = await liveCall(client.baseUrl, `${upstreamName}/charges`);
    scene.check(status === 200, `a live call reaches cell ${name}`, `${status}`);
  }

  await waitForCalls(two.upstream, 2 * limit, 20_000);
  two.replica.kill('SIGKILL');
  const { refused, reads } = await readUntilDone(client, one);
  scene.check(
    refused === 0,
    'cell 00 does not notice that cell 01 was killed',
    `${refused} of ${reads} requests failed`,
  );
  scene.check(
    (await one.upstream.log()).effectsByKey().size === jobs,
    'cell 00 makes all its calls',
    `${await one.upstream.count()}`,
  );
  for (const { name, upstream } of [one, two]) {
    const most = (await upstream.log()).maxStartsInAny(1000);
    scene.check(most <= limit, `the limit holds in cell ${name}`, `at most ${most} of ${limit} in 1 s`);
  }
}

async function startCell(scene: Scene, number: number, upstreamName: string): Promise<Cell> {
  const { client, replicas } = await scene.startFleet({
    env: { SLUICE_CELL: String(number) },
  });
  const upstream = await scene.startUpstream(client, upstreamName, { gateway: true });
  await client.putRateLimit('limit', { limit, per: 1, upstreams: [upstreamName] });
  return { name: `0${number}`, client, replica: replicas[0]!, upstream, upstreamName };
}

async function startHaProxy(scene: Scene, behind: readonly Cell[]): Promise<string> {
  const folder = join(scene.stage.folder, 'cells');
  await mkdir(folder);
  const port = await freePort();
  let config = (await readFile(`${deployed}haproxy.cfg`, 'utf8')).replace('bind :3000', `bind 127.0.0.1:${port}`);
  for (const { name, client } of behind) config = config.replace(`sluice-${name}:3000`, new URL(client.baseUrl).host);
  await writeFile(join(folder, 'haproxy.cfg'), config);
  await copyFile(`${deployed}upstreams.map`, join(folder, 'upstreams.map'));
  const proxy = spawn('haproxy', ['-C', folder, '-f', 'haproxy.cfg'], { stdio: ['ignore', 'ignore', 'inherit'] });
  scene.stage.onClose(async () => proxy.kill('SIGKILL'));
  return `http://127.0.0.1:${port}`;
}

/** Reads the jobs of a cell through the proxy until all its calls are made. */
async function readUntilDone(
  client: TestClient,
  { upstream, upstreamName }: Cell,
): Promise<{ refused: number; reads: number }> {
  let [refused, reads] = [0, 0];
  // One call is the live call.
  while ((await upstream.count()) < jobs + 1) {
    const headers = { 'sluice-upstream': upstreamName };
    const { status } = await client.send('GET', '/v1/jobs', { headers, query: { limit: 1 } });
    reads += 1;
    if (status !== 200) refused += 1;
  }
  return { refused, reads };
}
