/**
 * A job is in doubt while it is leased without the mark of a prefetched job: after a kill, its outcome would be unknown. These
 * tests count such jobs in the database, at full speed and while no outcome can be written.
 */
import t, { type Test } from 'tap';
import { FaultPointError, type FaultPoints } from '../../../src/system/fault-points.ts';
import { type Claims, useClaims } from '../../support/claims.ts';
import { eventually } from '../../support/eventually.ts';
import { faultPointsOf } from '../../support/fault-points.ts';
import { useUpstream } from '../../support/upstream.ts';
import { startWorker } from '../../support/worker.ts';

const slots = 8;

async function setup(t: Test, definition: object, count: number) {
  const upstream = await useUpstream(t);
  const store = await useClaims(t);
  const api = { base_url: upstream.url, allow_private_addresses: true, ...definition };
  await store.putUpstream('api', api);
  await store.addJobs({ count });
  const settles = { failWith: null as string | null, failed: 0 };
  const start = (others: FaultPoints = { pass: () => undefined }) => {
    const pass: FaultPoints['pass'] = (point) => {
      if (point !== 'settle.before' || settles.failWith === null) return others.pass(point);
      settles.failed += 1;
      return Promise.reject(new FaultPointError(point, settles.failWith));
    };
    return startWorker(t, { connectionString: store.connectionString, concurrency: slots, faultPoints: { pass } });
  };
  return { store, api, settles, start, calls: () => upstream.log.requests.length };
}

async function count({ database }: Claims, from: string): Promise<number> {
  return (await database.query<{ n: number }>(`select count(*)::int as n from ${from}`))[0]!.n;
}

/** The most jobs in doubt that were seen until the condition held. */
async function maxInDoubt(store: Claims, until: () => boolean | Promise<boolean>, which = 'true'): Promise<number> {
  const from = `sluice.running_jobs r join sluice.jobs j on j.id = r.job_id
                 where not exists (select from sluice.claims_ahead a where a.id = r.claim_ahead) and ${which}`;
  let most = 0;
  do most = Math.max(most, await count(store, from));
  while (!(await until()));
  return most;
}

const haveEnded = (store: Claims, jobs: number) => async () => (await count(store, 'sluice.done_jobs')) === jobs;

for (const [what, definition, sqlState] of [
  ['POSTs without keys', { idempotency_header: null }, '57P01'],
  ['POSTs without keys whose outcomes the database refuses', { idempotency_header: null }, '23514'],
  ['POSTs without keys that are resent', { idempotency_header: null, on_unknown: 'resend' }, '57P01'],
  ['jobs with one attempt', { retry: { max_attempts: 1 } }, '57P01'],
] as const) {
  t.test(`of ${what}, at most one per slot is in doubt, also while settles fail`, async (t) => {
    const { store, settles, start, calls } = await setup(t, definition, 200);
    const worker = await start();
    t.ok((await maxInDoubt(store, () => calls() >= 80)) <= slots, 'at full speed');
    settles.failWith = sqlState;
    await eventually('all slots wait for a write', () => worker.unwritten >= slots);
    const tries = settles.failed + 3;
    t.equal(await maxInDoubt(store, () => settles.failed >= tries), slots, 'while settles fail');
    settles.failWith = null;
    await eventually('all have ended', haveEnded(store, 200));
    t.equal(calls(), 200);
  });
}

t.test('unsafe jobs that are prefetched among safe ones are in doubt only while they have a slot', async (t) => {
  const { store, start, calls } = await setup(t, {}, 1_000);
  await store.database.query(
    `update sluice.jobs set max_attempts = 1
      where id in (select id from (select id, row_number() over (order by seq) as n from sluice.jobs) x where n > 500 and n % 10 > 0)`,
  );
  await start();
  const most = await maxInDoubt(store, haveEnded(store, 1_000), 'j.max_attempts = 1');
  t.ok(most <= slots, `${most} in doubt`);
  t.equal(calls(), 1_000);
  t.equal(await count(store, `sluice.done_jobs where state = 'succeeded' and calls = 1`), 1_000);
  t.equal(await count(store, 'sluice.claims_ahead where id = worker_id'), 1, 'unsafe jobs were prefetched');
});

t.test('the jobs of a lost claim take slots until their return is written', async (t) => {
  const { store, settles, start, calls } = await setup(t, { idempotency_header: null }, 40);
  settles.failWith = '57P01';
  await start(faultPointsOf('claim.after=57P01'));
  t.equal(await maxInDoubt(store, () => settles.failed >= 3), slots);
  settles.failWith = null;
  await eventually('all have ended', haveEnded(store, 40));
  t.equal(calls(), 40);
});

t.test('claims of safe jobs stop while 1,024 outcomes are unwritten, and then go on', async (t) => {
  const { store, settles, start, calls } = await setup(t, {}, 2_400);
  settles.failWith = '57P01';
  const worker = await start();
  await eventually('1,024 outcomes', () => worker.unwritten >= 1_024);
  let last = { calls: calls(), failed: settles.failed };
  const most = await maxInDoubt(store, () => {
    if (calls() > last.calls) last = { calls: calls(), failed: settles.failed };
    return settles.failed >= last.failed + 5;
  });
  t.ok(most <= slots + 2_048, `${most} in doubt`);
  settles.failWith = null;
  await eventually('all have ended', haveEnded(store, 2_400));
  t.equal(calls(), 2_400);
});

for (const [what, definition, most] of [
  ['one unsafe job per slot', { idempotency_header: null }, slots],
  ['the slots and 1,024 safe jobs', {}, slots + 1_024],
] as const) {
  t.test(`after a pause, calls start for at most ${what}`, async (t) => {
    const { store, api, start, calls } = await setup(t, definition, 2_000);
    await start();
    await eventually('calls', () => calls() >= 150);
    await store.putUpstream('api', { ...api, paused: true });
    const atPause = calls();
    await eventually('no job runs', async () => (await count(store, 'sluice.running_jobs')) === 0);
    t.ok(calls() - atPause <= most, `${calls() - atPause} calls`);
  });
}
