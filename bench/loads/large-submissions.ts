/**
 * Forty tenants each submit 12 MiB to one replica at the same moment, and the replica makes their calls. A row sets Node's memory
 * limit, a quarter of which is the room for bodies (src/compose/worker.ts). Each round has a new replica, because a peak stays.
 */
import { randomBytes } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import { type BatchAnswer, numberedItems } from '../../test/support/client.ts';
import { residentMb } from './resident-memory.ts';
import { adminKey, type Options, type Scene, waitForCalls } from './scene.ts';
import { type Sample, sideBySide } from './side-by-side.ts';

const tenants = 40;
/** 12 MiB for each tenant. */
const batch = { items: 96, bodyBytes: 128 * 1024 };
const longestDrainMs = 120_000;

const allRows = [
  { name: 'default-heap', nodeOptions: '' },
  { name: 'heap-256', nodeOptions: '--max-old-space-size=256' },
];

export function largeSubmissions(scene: Scene, options: Options): Promise<void> {
  const text = randomBytes(0.75 * batch.bodyBytes).toString('base64');
  const items = numberedItems('item', batch.items).map((item) => ({ ...item, body: { text } }));
  const body = new Blob([JSON.stringify({ defaults: { upstream: 'api', method: 'POST', path: '/charges' }, items })]);
  const rows = allRows.map(({ name, nodeOptions }) => ({
    name,
    measure: (dist: string) => measure(scene, dist, nodeOptions, body),
  }));
  return sideBySide(scene, options, rows);
}

async function measure(scene: Scene, dist: string, nodeOptions: string, body: Blob): Promise<Sample> {
  const { client, replicas, target } = await scene.startFleet({
    dist,
    env: { NODE_OPTIONS: nodeOptions },
    warns: true,
  });
  const replica = replicas[0]!;
  const teams = Array.from({ length: tenants }, (_, nth) => `team-${nth}`);
  const definition = { timeout_ms: 60_000, tenants: teams };
  const upstream = await scene.startUpstream(client, 'api', definition);

  const startMs = clock.monotonicMs();
  const submissions = teams.map((team) => submit(replica.url, team, body));
  const refusals = (await Promise.all(submissions)).reduce((sum, each) => sum + each);
  const seconds = (clock.monotonicMs() - startMs) / 1000;
  const jobs = tenants * batch.items;
  const calls = await waitForCalls(upstream, jobs, longestDrainMs);
  if (calls < jobs) throw new Error(`only ${calls} of ${jobs} calls arrived`);
  const peakMb = await residentMb(replica.pid, 'VmHWM');

  await replica.stop();
  await upstream.close();
  await scene.stage.dropDatabase(target);
  return { 'peak of the replica, MB': peakMb, 'seconds until all are stored': seconds, '503 responses': refusals };
}

/** Repeats the submission after each 503, as a client would. Returns the number of these. */
async function submit(url: string, tenant: string, body: Blob): Promise<number> {
  const headers = { authorization: `Bearer ${adminKey}`, 'sluice-tenant': tenant, 'content-type': 'application/json' };
  for (let refusals = 0; ; refusals += 1) {
    const response = await fetch(`${url}/v1/batches`, { method: 'POST', headers, body });
    const text = await response.text();
    if (response.status === 202 && (JSON.parse(text) as BatchAnswer).counts.accepted === batch.items) return refusals;
    if (response.status !== 503) throw new Error(`the submission got ${response.status}: ${text.slice(0, 500)}`);
    await clock.sleep(1000 * Number(response.headers.get('retry-after') ?? 1));
  }
}
