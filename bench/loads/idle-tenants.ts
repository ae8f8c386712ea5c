/**
 * The statements that idle tenants and quiet upstreams cause, beside the previous release. Each row has its own database and one
 * replica. The figures are counts, so the rows of both builds run at once.
 */
import { createServer } from 'node:http';
import { join } from 'node:path';
import { systemClock as clock } from '../../src/system/clock.ts';
import { TestClient } from '../../test/support/client.ts';
import { listen } from '../../test/support/listen.ts';
import { inWords } from '../figures.ts';
import { authority, makeDistant } from '../limiters/distant.ts';
import { adminKey, type Options, type Scene } from './scene.ts';
import { startMeter } from './statement-meter.ts';

const tenants = { all: 1_000, busy: 10 };
/** Each busy tenant submits one job in this time. */
const jobEveryMs = 1_000;
/** The longest `wait` of the feed. By default, each poll is renewed once during the count. */
const waitSeconds = 30;
const upstreams = { count: 20, roundTripMs: 20 };
/** With the time of their calls, this is less than the 30 s for which a worker remembers an upstream. */
const quietSeconds = 15;
/** The duties that follow the last job end within this time. */
const restMs = 3_000;

type Rig = Awaited<ReturnType<typeof startRig>>;

const rows: Readonly<Record<string, (rig: Rig, seconds: number) => Promise<number>>> = {
  alone: (rig, seconds) => statementsPerJob(rig, seconds, { idle: 0, polls: false }),
  idle: (rig, seconds) => statementsPerJob(rig, seconds, { idle: tenants.all - tenants.busy, polls: false }),
  polling: (rig, seconds) => statementsPerJob(rig, seconds, { idle: tenants.all - tenants.busy, polls: true }),
  upstreams: statementsOfQuietUpstreams,
};

export async function idleTenants(scene: Scene, options: Options): Promise<void> {
  const builds = [scene.stage.dist, join(options.previous(), 'dist')];
  const figures = new Map<string, number[]>();
  for (const [row, measure] of Object.entries(rows)) {
    if (options.rows?.split(',').includes(row) === false) continue;
    const rigs = await Promise.all(builds.map((dist, nth) => startRig(scene, `${row}_${nth}`, dist)));
    figures.set(row, await Promise.all(rigs.map((rig) => measure(rig, options.seconds ?? waitSeconds))));
    await Promise.all(rigs.map(({ replica }) => replica.stop()));
  }
  const both = ([own, previous]: readonly number[]) => `${inWords(own!)} (previous release: ${inWords(previous!)})`;
  const alone = figures.get('alone');
  for (const [row, counts] of figures) {
    if (row === 'upstreams') {
      scene.check(counts[0]! <= 10, 'twenty quiet upstreams cause at most 10 statements a second', both(counts));
      continue;
    }
    scene.note(`${row}, statements for each job: ${both(counts)}`);
    if (alone === undefined || row === 'alone') continue;
    const ratios = counts.map((count, nth) => count / alone[nth]!);
    scene.check(ratios[0]! <= 1.5, `beside 990 ${row} tenants, a job costs at most 1.5 times as much`, both(ratios));
  }
}

async function startRig(scene: Scene, name: string, dist: string) {
  const target = await scene.stage.createEmptyDatabase(name);
  const meter = await startMeter(scene, target.connectionString);
  const env = { DATABASE_URL: meter.connectionString, SLUICE_ADMIN_KEY: adminKey };
  const replica = await scene.stage.startService(target, { dist, env, warns: true });
  return { scene, replica, admin: new TestClient(replica.url, adminKey), statements: () => meter.read().statements };
}

async function statementsPerJob(
  { scene, admin, statements }: Rig,
  seconds: number,
  { idle, polls }: { readonly idle: number; readonly polls: boolean },
): Promise<number> {
  const names = Array.from({ length: tenants.busy + idle }, (_, nth) => `tenant-${nth}`);
  const upstream = await scene.startUpstream(admin, 'api', { tenants: names });
  await admin.putRateLimit('api', { limit: 1_000, per: 1, upstreams: ['api'] });
  const clients: TestClient[] = [];
  for (const tenant of names) {
    const { key } = await admin.admin.apiKeys.create({ name: tenant, tenant, scopes: ['submit', 'read'] });
    clients.push(new TestClient(admin.baseUrl, key));
  }
  // Each tenant has a lane and a result.
  for (const client of clients) await client.submit('api', [{ idempotency_key: 'first' }]);
  const failures: unknown[] = [];
  for (const [nth, client] of polls ? clients.slice(tenants.busy).entries() : []) {
    const cursor = await readCursor(client, 'cursor=now');
    // The stop of the replica ends this loop.
    followFeed(client, cursor, 1 + (nth % waitSeconds)).catch((error: unknown) => failures.push(error));
  }
  await clock.sleep(restMs);

  const before = { statements: statements(), calls: await upstream.count() };
  const startMs = clock.monotonicMs();
  for (let job = 0; job < (seconds * 1000 * tenants.busy) / jobEveryMs; job += 1) {
    await clients[job % tenants.busy]!.submit('api', [{ idempotency_key: `job-${job}` }]);
    await clock.sleep(Math.max(0, startMs + ((job + 1) * jobEveryMs) / tenants.busy - clock.monotonicMs()));
  }
  if (failures.length > 0) throw failures[0];
  return (statements() - before.statements) / ((await upstream.count()) - before.calls);
}

async function readCursor(client: TestClient, query: string): Promise<string> {
  return (await client.call<{ next_cursor: string }>('GET', `/v1/results?${query}`)).next_cursor;
}

/** The first waits differ, so that the polls are not renewed together. */
async function followFeed(client: TestClient, from: string, firstSeconds: number): Promise<void> {
  let cursor = await readCursor(client, `cursor=${from}&wait=${firstSeconds}`);
  for (;;) cursor = await readCursor(client, `cursor=${cursor}&wait=${waitSeconds}`);
}

/** All statements of the replica in each second, after one call to each upstream. */
async function statementsOfQuietUpstreams({ scene, admin, statements }: Rig): Promise<number> {
  // A worker connects ahead only while it has no connection that the server has kept.
  const server = createServer((_, response) => void response.setHeader('connection', 'close').end('{}'));
  const near = `http://127.0.0.1:${await listen(scene, server)}`;
  const batchIds: string[] = [];
  for (let nth = 0; nth < upstreams.count; nth += 1) {
    const name = `api-${nth}`;
    await admin.putUpstream(name, await makeDistant(scene, near, upstreams.roundTripMs), { tls: { ca: authority.ca } });
    await admin.putRateLimit(name, { limit: 10, per: 1, upstreams: [name] });
    batchIds.push((await admin.submit(name, [{ idempotency_key: name }])).batch_id);
  }
  for (const batchId of batchIds) await admin.waitForBatch(batchId);
  await clock.sleep(restMs);
  const before = statements();
  await clock.sleep(quietSeconds * 1000);
  return (statements() - before) / quietSeconds;
}
