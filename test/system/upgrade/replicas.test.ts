/**
 * Three replicas of the older build are replaced one by one, while jobs wait, run, are due later, lose their responses or wait
 * in a stopped lane or a cooldown. Ordered jobs, a FIFO queue, an even pace, live calls and a reader of the feed go on beside an
 * open snapshot. All replicas also go back, before a second upgrade. Held jobs, a learned pace and the jobs of a slow API go both
 * ways. The logs of the upstreams show what became of each job.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import t, { type Test } from 'tap';
import type { Result, ResultPage } from '../../../src/clients/library/index.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { version } from '../../../src/system/version.ts';
import { numberedItems, type TestClient } from '../../support/client.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { expectError } from '../../support/log.ts';
import { needsOlderBuild, useOlderBuild } from '../../support/releases/older-build.ts';
import { bySize } from '../../support/size.ts';
import { type Member, Stage } from '../../support/stage.ts';
import { type UpstreamOptions, useUpstream } from '../../support/upstream.ts';
import { assertNoCallAhead, awaitCallFrom } from './arrivals.ts';
import { startHeldWork } from './held-work.ts';
import { startLearnedPace } from './learned-pace.ts';
import { repeat } from './repeat.ts';
import { startSlowApi } from './slow-api.ts';
import { type Rollout, startTroubledWork } from './troubled-work.ts';
import { openWaitingWork } from './waiting-work.ts';

/** The load takes the cores from the restarts, and lasts as long as they do. So a lighter load saves more than its share. */
const loadDivisor = bySize({ small: 4, full: 1 });

t.test('a rolling upgrade and a return lose no job and repeat no effect', needsOlderBuild, async (t) => {
  const { dist: old, version: oldVersion } = useOlderBuild(t);
  const postgres = await useInstalledPostgres(t);
  const stage = new Stage(t, postgres);
  // With one connection, the statements that it has prepared before the migrations are used again after them.
  const others = await Promise.all([stage.add({ dist: old, env: { SLUICE_POOL_MAX: '1' } }), stage.add({ dist: old })]);
  const first = await stage.add({ dist: old });
  const snapshot = await openSnapshot(t, postgres.connectionString);
  // The search for a pace takes some cooldowns, so the other work begins meanwhile.
  const learning = startLearnedPace(t, stage);
  const work = await startWork(t, stage);
  const application = await startApplication(t, stage);
  const troubled = await startTroubledWork(t, stage);
  const held = await startHeldWork(t, stage);
  const paced = await startPacedWork(t, stage);
  const slow = await startSlowApi(t, stage);
  const restart = async (replica: Member, build = {}) => {
    await troubled.addQuestions();
    await stage.stop(replica);
    const next = await stage.add({ env: replica.env, ...build });
    await work.raiseQuota();
    await application.reaches(next);
  };
  const rollOut = async (rollout: Rollout, replaceAll: () => Promise<void>) => {
    await application.isServedBy(rollout.from);
    const [endTroubles, endWaits, learned] = await Promise.all([
      troubled.open(rollout),
      openWaitingWork(t, stage, rollout),
      learning,
    ]);
    await replaceAll();
    await Promise.all([endTroubles(), endWaits(), learned.assertCarriedOn(rollout)]);
    await Promise.all([application.isServedBy(rollout.to), paced.isServedBy(rollout.to), slow.isServedBy(rollout.to)]);
    t.equal(await snapshot.countJobs(), 0, 'the snapshot from before the first job is still open');
  };

  await rollOut({ from: oldVersion, to: version }, async () => {
    await restart(first);
    for (const replica of stage.replicas) {
      const makesCalls = async () => (await findWorkers([replica])).includes(replica.workerId);
      await eventually('old and new workers make calls side by side', makesCalls);
    }
    for (const replica of others) await restart(replica);
  });
  await held.retry();
  await slow.awaitLimit();
  await rollOut({ from: version, to: oldVersion }, async () => {
    for (const replica of stage.replicas) await restart(replica, { dist: old });
  });
  await held.finish(oldVersion);
  const [upgraded, ...remaining] = stage.replicas;
  await restart(upgraded!);
  await Promise.all(remaining.map((replica) => stage.stop(replica)));
  await snapshot.close();
  troubled.heal();
  const learned = await learning;
  await Promise.all([application.stopCalls(), paced.stopCalls(), learned.stopPacing(), slow.stopCalls()]);
  await work.finish();
  await application.finish();
  troubled.finish();
  paced.finish();
  learned.finish();
  slow.finish();
  // A replica repeats some failed statements without a word. Only a wait for the locks of a migration may fail.
  const errors = readFileSync(join(postgres.data, '../log'), 'utf8').match(/ERROR: .*/g) ?? [];
  t.strictSame(
    errors.filter((error) => !/lock timeout|deadlock detected/.test(error)),
    [],
    'PostgreSQL refused no statement',
  );
  await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
  await assertInvariants(postgres.connectionString, []);
});

/** The snapshot locks no table before its first count, because the migrations would wait for that lock. */
async function openSnapshot(t: Test, connectionString: string) {
  const session = new pg.Client({ connectionString });
  await session.connect();
  t.teardown(() => session.end());
  await session.query('begin isolation level repeatable read; select 1');
  return {
    countJobs: async () => (await session.query('select from sluice.jobs')).rowCount,
    close: () => session.query('commit'),
  };
}

async function startWork(t: Test, stage: Stage) {
  const client = () => stage.client;
  const declare = async (name: string, options: UpstreamOptions = {}, definition = {}) => {
    const upstream = await useUpstream(t, options);
    await client().putUpstream(name, upstream.url, { timeout_ms: 60_000, ...definition });
    return upstream;
  };
  await declare('free');
  const hourly = await declare('hourly', {}, { gateway: true, rewrite_urls: false });
  const busy = await declare('busy', { faults: { slow: 0.1, slowMs: [200, 1_000], cut: 0.05 } });
  const refusing = await declare('refusing', { rules: [{ answer: { status: 401 } }] });
  // It sees the keys, but Sluice may not rely on them.
  const keyless = await declare('keyless', { faults: { slow: 1, slowMs: [200, 1_000] } }, { on_unknown: 'hold' });
  const limit = (name: string, limit: number, per: number) =>
    client().putRateLimit(name, { limit, per, upstreams: [name] });

  // No call leaves this window during the test, so a count shows that the limit holds across versions.
  let quota = 20;
  await limit('hourly', quota, 3_600);
  const counted = await client().submit('hourly', numberedItems('counted', 200));
  const useQuota = () => client().waitForBatch(counted.batch_id, hangMs, ({ jobs }) => jobs.succeeded! >= quota);
  await useQuota();

  // If the upgrade outlasts the wait for the probe of this stop, a new replica reports the stop again.
  expectError(t, /"upstream":"refusing".*their lane stops/);
  const refused = numberedItems('refused', 50);
  const stopped = await client().submit('refusing', refused);
  await client().waitForBatch(stopped.batch_id, hangMs, ({ held_by }) => Boolean(held_by));
  const cooling = await declare('cooling', {
    rules: [{ answer: { status: 429, headers: [['Retry-After', '3600']] } }],
  });
  await client().submit('cooling', numberedItems('throttled', 1));
  const isCooling = async () =>
    (await client().call<{ cooldowns: unknown[] }>('GET', '/admin/upstreams/cooling')).cooldowns.length > 0;
  await eventually('the cooldown', isCooling);
  await client().submit('cooling', numberedItems('behind', 5));
  await limit('busy', 50, 1);
  const later = numberedItems('later', 100).map((item) => ({
    ...item,
    run_at: new Date(Date.now() + 10_000).toISOString(),
  }));
  const waiting = [...numberedItems('waiting', 700 / loadDivisor), ...later];
  await client().submit('busy', waiting);
  const stopLoads = [startLoad(t, stage, 'busy', Array(5).fill({})), startLoad(t, stage, 'keyless', [{}])] as const;

  return {
    async raiseQuota() {
      t.equal(hourly.log.requests.length, quota, 'a full window stays full during a restart');
      quota += 20;
      await limit('hourly', quota, 3_600);
      await useQuota();
    },
    async finish() {
      const [busyKeys, keylessKeys] = await Promise.all([stopLoads[0](), stopLoads[1]()]);
      t.equal(cooling.log.requests.length, 1, 'the cooldown holds');
      t.equal((await client().getBatch(stopped.batch_id)).held_by?.reason, 'stopped', 'the stop holds');
      cooling.unscript();
      await client().call('POST', '/admin/upstreams/cooling/resume');
      refusing.unscript();
      await client().resumeBatch(stopped.batch_id);
      await limit('busy', 1_000, 1);
      await client().waitForBatch(stopped.batch_id, hangMs);
      t.equal(hourly.log.requests.length, quota);
      await limit('hourly', 1_000, 3_600);
      for await (const { batch_id, condition } of client().listBatches()) {
        // The load has made hundreds of batches, and most need no poll.
        if (condition.state === 'completed') continue;
        await client().waitForBatch(
          batch_id,
          hangMs,
          ({ jobs, counts }) => jobs.succeeded! + jobs.held! >= counts.accepted,
        );
      }
      const held: string[] = [];
      for await (const job of client().listJobs({ state: 'held' })) held.push(job.idempotency_key);
      t.strictSame(held, [], 'no job is held');
      const keysOf = (items: typeof refused) => items.map((item) => item.idempotency_key);
      assertOneEffectEach(t, busy.log, [...keysOf(waiting), ...busyKeys]);
      assertOneEffectEach(t, refusing.log, keysOf(refused));
      const sent = keyless.log.requests.map(({ key }) => key);
      t.strictSame(
        keylessKeys.filter((key) => !sent.includes(key)),
        [],
      );
      t.equal(new Set(sent).size, sent.length, 'no call without a key is repeated');
    },
  };
}

/** Ordered jobs, a FIFO queue and live calls under one limit, and a reader of the feed who takes one cursor from replica to replica. */
async function startApplication(t: Test, stage: Stage) {
  const client = () => stage.client;
  const ordered = await useUpstream(t, { faults: { slow: 0.05, slowMs: [200, 500], cut: 0.03, failed: 0.03 } });
  const live = await useUpstream(t, { rules: [{ answer: { delayMs: 100 } }] });
  await client().putUpstream('ordered', ordered.url, { timeout_ms: 60_000 });
  await client().putUpstream('live', live.url, { timeout_ms: 60_000, gateway: true, rewrite_urls: false });
  const perSecond = 8 / loadDivisor;
  const limit = (limit: number) => client().putRateLimit('shared', { limit, per: 1, upstreams: ['ordered', 'live'] });
  const beganMs = systemClock.monotonicMs();
  await limit(perSecond);

  await client().call('PUT', '/admin/queues/line', { body: { ordering: 'fifo' } });
  const records = ['a', 'b', 'a', 'line'];
  const stopJobs = startLoad(
    t,
    stage,
    'ordered',
    records.map((name) => (name === 'line' ? { queue: name } : { ordering_key: name })),
    600 * loadDivisor,
  );

  const answered: string[] = [];
  const called = new Set<Member>();
  const read = new Set<Member>();
  const failures: string[] = [];
  const keepAsking = (asked: Set<Member>, request: (client: TestClient) => Promise<void>) =>
    repeat(t, 200 * loadDivisor, (turn) =>
      stage
        .ask((client, replica) => request(client).then(() => asked.add(replica)), turn)
        .catch((error) => failures.push(String(error))),
    );
  let liveCalls = 0;
  const stopLiveCalls = keepAsking(called, async (client) => {
    const path = `/calls/${liveCalls++}`;
    const response = await client.fetch('live', { waitSeconds: 120 })(path, { method: 'POST' });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    answered.push(path);
  });

  const results: Result[] = [];
  let cursor: string | undefined;
  const readPage = async (client: TestClient) => {
    const page = await client.call<ResultPage>('GET', '/v1/results', { query: { cursor, limit: 1000 } });
    results.push(...page.items);
    cursor = page.next_cursor;
  };
  const stopReader = keepAsking(read, readPage);

  let keys: string[] = [];
  return {
    async reaches(replica: Member) {
      const isReached = () => called.has(replica) && read.has(replica);
      await eventually('a live call and a page of the feed at the restarted replica', isReached);
      const overQuota = await replica.client.fetch('hourly')('/charges', { method: 'POST' });
      t.equal(overQuota.headers.get('sluice-error'), 'wait_exceeded', 'a full window refuses a live call');
    },
    isServedBy: (version: string) => awaitCallFrom(version, ordered.log),
    async stopCalls() {
      [keys] = await Promise.all([stopJobs(), stopLiveCalls()]);
      assertNoCallAhead(t, [...ordered.log.requests, ...live.log.requests], beganMs, perSecond);
      await limit(1_000);
    },
    /** All jobs must have ended. */
    async finish() {
      const jobs: string[] = [];
      for await (const job of client().listJobs()) jobs.push(job.idempotency_key);
      const succeeded = () => results.filter(({ state }) => state === 'succeeded').map((each) => each.idempotency_key);
      await eventually('the reader to catch up', () => succeeded().length >= jobs.length);
      await stopReader();
      await readPage(client());
      t.strictSame(succeeded().sort(), jobs.sort(), `the feed has each of ${jobs.length} successes once`);
      t.strictSame(failures, [], 'running replicas answer every live call and every read of the feed');

      assertOneEffectEach(t, ordered.log, keys);
      const arrived = ordered.log.requests.map(({ key }) => key!);
      for (const record of new Set(records)) {
        const submitted = keys.filter((_, at) => records[at % records.length] === record);
        const ofRecord = (all: string[]) => all.filter((key) => submitted.includes(key));
        const withoutRepeats = ofRecord(arrived).filter((key, at, all) => key !== all[at - 1]);
        t.strictSame(withoutRepeats, submitted, `${submitted.length} jobs of "${record}" arrive in order`);
        t.strictSame(ofRecord(succeeded()), submitted, 'the feed has them in order');
      }

      const paths = live.log.requests.map(({ path }) => path);
      t.equal(new Set(paths).size, paths.length, 'no live call is repeated');
      t.strictSame(
        paths.filter((path) => answered.includes(path)),
        answered,
        `${answered.length} answered live calls have arrived`,
      );
    },
  };
}

/** Jobs come faster than the pace. The limit alone would admit the calls of a whole minute at once. */
async function startPacedWork(t: Test, stage: Stage) {
  const { url, log } = await useUpstream(t);
  const perSecond = 2;
  const limit = (limit: number) => stage.client.putRateLimit('even', { limit, per: 60, upstreams: ['even'] });
  await stage.client.putUpstream('even', url, { timeout_ms: 60_000, pace: 'even' });
  await limit(perSecond * 60);
  const beganMs = systemClock.monotonicMs();
  const stopJobs = startLoad(t, stage, 'even', Array(4).fill({}), 1_000);
  let keys: string[] = [];
  return {
    isServedBy: (version: string) => awaitCallFrom(version, log),
    async stopCalls() {
      keys = await stopJobs();
      assertNoCallAhead(t, log.requests, beganMs, perSecond);
      await limit(60_000);
    },
    /** All jobs must have ended. */
    finish: () => assertOneEffectEach(t, log, keys),
  };
}

/** Submits one item for each of `fields` at a time, and repeats a failed submission. Returns a function that stops and gives the keys. */
function startLoad(t: Test, stage: Stage, upstream: string, fields: readonly object[], pauseMs = 200 * loadDivisor) {
  const keys: string[] = [];
  const stop = repeat(t, pauseMs, async (turn) => {
    const items = numberedItems(`${upstream}-${keys.length}`, fields.length).map((item, at) => ({
      ...item,
      ...fields[at],
    }));
    await eventually('a submission', () => stage.next(turn++).client.submit(upstream, items));
    keys.push(...items.map((item) => item.idempotency_key));
  });
  return () => stop().then(() => keys);
}

/** Submits jobs to these replicas, and returns the workers that made the calls. */
async function findWorkers(replicas: readonly Member[]): Promise<string[]> {
  const workers: string[] = [];
  for (const { client } of replicas) {
    // A replica may call a single job without a claim.
    for (const size of [1, 5]) {
      for (const { job_id } of (await client.submit('free', numberedItems(crypto.randomUUID(), size))).items) {
        const { attempts } = await client.waitForJob(job_id!, hangMs, ({ state }) => state === 'succeeded');
        workers.push(...attempts.map(({ worker_id }) => worker_id));
      }
    }
  }
  return workers;
}
