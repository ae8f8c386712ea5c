/**
 * Three replicas of an earlier release are replaced one by one, while jobs wait, run, are due later, lose their responses or wait
 * in a stopped lane or a cooldown. If this version takes the database over, the old replicas must step back. Otherwise both versions work side
 * by side. Ordered jobs, a FIFO queue, an even pace, live calls and a reader of the feed then go on beside an open snapshot, and the old client and command line
 * are used. All replicas also go back, before a second upgrade. Held jobs, a learned pace and
 * the jobs of a slow API go both ways. The logs of the upstreams show what became of each job.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import t, { type Test } from 'tap';
import type { Result, ResultPage } from '../../../src/clients/library/index.ts';
import { selectOldestVersion } from '../../../src/db/program-version.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { version } from '../../../src/system/version.ts';
import { numberedItems, type TestClient } from '../../support/client.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { assertOneEffectEach } from '../../support/fleet.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { assertInvariants } from '../../support/invariants.ts';
import { expectError } from '../../support/log.ts';
import { all, openScene, useClient, useCommandLine } from '../../support/releases/old-programs.ts';
import { needsCommit, previousVersion, releaseFile } from '../../support/releases/previous-version.ts';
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

/** The latest release whose workers this version refuses. */
const refusedVersion = 'ac26aa64';
/** The load takes the cores from the restarts, and lasts as long as they do. So a lighter load saves more than its share. */
const loadDivisor = bySize({ small: 4, full: 1 });
const takenOver = /a newer version of Sluice has taken over the database/;

const name = `a rolling upgrade from ${previousVersion} and back loses no job and repeats no effect`;
t.test(name, needsCommit(previousVersion), async (t) => {
  // With one connection, the statements that it has prepared before the migrations are used again after them.
  const { old, postgres, stage, first, others, isTakenOver, stop } = await setup(t, previousVersion, {
    SLUICE_POOL_MAX: '1',
  });
  const oldVersion = JSON.parse(readFileSync(releaseFile(previousVersion, 'package.json'), 'utf8')).version;
  const snapshot = await openSnapshot(t, postgres.connectionString);
  // The search for a pace takes some cooldowns, so the other work begins meanwhile.
  const learning = startLearnedPace(t, stage);
  const oldScene = await openScene(t, old, others[0].url, 'early');
  await t.test('an old replica before the migrations', (t) => useClient(t, oldScene));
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
    await t.test('the same replica after the migrations', (t) => useClient(t, oldScene));
    await oldScene.close();
    for (const replica of others) await restart(replica);
  });
  await held.retry();
  await slow.awaitLimit();
  await rollOut({ from: version, to: oldVersion }, async () => {
    for (const replica of stage.replicas) await restart(replica, { dist: old, onLine: () => undefined });
  });
  await held.finish(oldVersion);
  const [upgraded, ...remaining] = stage.replicas;
  await restart(upgraded!);
  await Promise.all(remaining.map((replica) => stage.stop(replica)));
  t.notOk(await isTakenOver(), 'this version does not take the database over');
  await snapshot.close();
  troubled.heal();
  const learned = await learning;
  await Promise.all([application.stopCalls(), paced.stopCalls(), learned.stopPacing(), slow.stopCalls()]);
  await work.finish({ isTakenOver: false });
  await application.finish();
  troubled.finish();
  paced.finish();
  learned.finish();
  slow.finish();
  await t.test('the old client and command line at this version', (t) => useOldPrograms(t, old, stage.replicas[0]!));
  // A replica repeats some failed statements without a word. Only a wait for the locks of a migration may fail.
  const errors = readFileSync(join(postgres.data, '../log'), 'utf8').match(/ERROR: .*/g) ?? [];
  t.strictSame(
    errors.filter((error) => !/lock timeout|deadlock detected/.test(error)),
    [],
    'PostgreSQL refused no statement',
  );
  await stop();
});

t.test(
  `a takeover from ${refusedVersion} loses no job and repeats no effect`,
  needsCommit(refusedVersion),
  async (t) => {
    const { old, stage, first, others, logs, isTakenOver, stop } = await setup(t, refusedVersion);
    const work = await startWork(t, stage);
    const upgrade = async (replica: Member) => {
      await stage.stop(replica);
      const next = await stage.add();
      await work.raiseQuota();
      return next;
    };

    const { workerId } = await upgrade(first);
    t.ok(await isTakenOver(), 'this version takes the database over');
    const workers = new Set(await findWorkers(others));
    t.strictSame([...workers], [workerId], 'the new worker makes the calls that old replicas accept');
    const counts = () => logs.map((lines) => lines.filter((line) => takenOver.test(line)).length);
    await eventually('the old workers notice the takeover', () => !counts().includes(0));
    await t.rejects(stage.add({ dist: old, onLine: () => undefined }), takenOver, 'an old replica refuses to start');
    t.strictSame(counts(), [1, 1], 'each old worker logs the takeover once');
    for (const replica of others) await upgrade(replica);
    await work.finish({ isTakenOver: true });
    await stop();
  },
);

/** Starts three replicas of the release on Debian's PostgreSQL. @param env of `others[0]` */
async function setup(t: Test, release: string, env = {}) {
  const old = releaseFile(release, 'dist');
  const postgres = await useInstalledPostgres(t);
  const stage = new Stage(t, postgres);
  const asOld = (lines: string[] = []) => ({ dist: old, onLine: (line: string) => lines.push(line) });
  const logs: string[][] = [[], []];
  const others = await Promise.all([stage.add({ ...asOld(logs[0]), env }), stage.add(asOld(logs[1]))]);
  const first = await stage.add(asOld());
  const { entries } = JSON.parse(readFileSync(join(old, '../drizzle/meta/_journal.json'), 'utf8'));
  const isTakenOver = async () => (await stage.query(selectOldestVersion))[0].oldest > entries.length;
  const stop = async () => {
    await Promise.all(stage.replicas.map((replica) => stage.stop(replica)));
    await assertInvariants(postgres.connectionString, []);
  };
  return { old, postgres, stage, first, others, logs, isTakenOver, stop };
}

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

async function useOldPrograms(t: Test, dist: string, replica: Member): Promise<void> {
  const scene = await openScene(t, dist, replica.url, 'late');
  const { admin } = scene.client;
  t.has(await all(admin.accounts.list('late', { trouble: 'any' })), [{ trouble: { cause: 'outage' } }]);
  await useClient(t, scene);
  const namesUpstream = async () =>
    (await admin.overview({ problems: 20 })).problems.some(
      ({ kind, upstream }) => kind === 'held' && upstream === 'late',
    );
  await eventually('the problem of the held job', namesUpstream);
  await useCommandLine(t, scene);
  await scene.close();
}

async function startWork(t: Test, stage: Stage) {
  const client = () => stage.client;
  const declare = async (name: string, options: UpstreamOptions = {}, definition = {}) => {
    const upstream = await useUpstream(t, options);
    await client().putUpstream(name, upstream.url, { timeout_ms: 60_000, ...definition });
    return upstream;
  };
  await declare('free');
  const hourly = await declare('hourly', {}, { gateway: true });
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
    async finish({ isTakenOver }: { isTakenOver: boolean }) {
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
      // A takeover ends the leases of the old workers, so the outcomes of their running calls are unknown.
      const mayBeHeld = isTakenOver ? keylessKeys : [];
      t.strictSame(
        held.filter((key) => !mayBeHeld.includes(key)),
        [],
        `${held.length} jobs are held`,
      );
      const keysOf = (items: typeof refused) => items.map((item) => item.idempotency_key);
      assertOneEffectEach(t, busy.log, [...keysOf(waiting), ...busyKeys]);
      assertOneEffectEach(t, refusing.log, keysOf(refused));
      const sent = keyless.log.requests.map(({ key }) => key);
      t.strictSame(
        keylessKeys.filter((key) => !sent.includes(key) && !held.includes(key)),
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
  await client().putUpstream('live', live.url, { timeout_ms: 60_000, gateway: true });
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
      const jobs = (await all(client().listJobs())).map(({ idempotency_key }) => idempotency_key);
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
    // An old replica may call a single job without a claim.
    for (const size of [1, 5]) {
      for (const { job_id } of (await client.submit('free', numberedItems(crypto.randomUUID(), size))).items) {
        const { attempts } = await client.waitForJob(job_id!, hangMs, ({ state }) => state === 'succeeded');
        workers.push(...attempts.map(({ worker_id }) => worker_id));
      }
    }
  }
  return workers;
}
