/** Outages of an upstream (src/engine/decisions/targets/outages/outage.ts): when failures are one, what it closes, and what becomes of the jobs. */
import t from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../../src/db/transaction.ts';
import type { SettleRow } from '../../../../../../src/engine/io/settle/settle-jobs.ts';
import {
  type Claims,
  heldUnknown,
  useApiClaims,
  type useClaims,
  waitsForALock,
} from '../../../../../support/claims.ts';
import { strictly } from '../../../../../support/patterns.ts';

const second = 1_000_000;
const outage = { failures: 3, within_s: 30, max_s: 86_400 };

const failed = {
  next: { kind: 'scheduled', delayMs: 0, reason: null },
  outcome: 'error',
  status: 503,
  outage,
} as const satisfies Partial<SettleRow>;
const exhausted = {
  ...failed,
  next: { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null },
} as const satisfies Partial<SettleRow>;

/** Jobs of `api`, and a clock that only the test moves. */
async function setup(t: Parameters<typeof useClaims>[0], count: number) {
  const store = await useApiClaims(t, { max: 1 });
  await store.addJobs({ count });
  // Ahead of the real clock, by which new lanes open.
  let now = (await store.clockUs()) + 60 * second;
  await store.setClock(now);
  return {
    ...store,
    wait: async (seconds: number) => {
      now += seconds * second;
      await store.setClock(now);
    },
  };
}

const cooldowns = ({ database }: Claims) =>
  database.query<{ partition_key: string; ramp: number; seconds: number }>(
    `select partition_key, ramp, extract(epoch from until - at)::float8 as seconds from sluice.targets where reason = 'outage'`,
  );
const spent = async ({ database }: Claims) => {
  const [row] = await database.query<{ used: number; charged: number }>(
    `select (select coalesce(sum(attempts_used), 0)::int from (
               select attempts_used from sluice.ready_jobs union all select attempts_used from sluice.parked_jobs) x) as used,
            (select count(*)::int from sluice.attempts where charged = 'attempt') as charged`,
  );
  return row!;
};

t.test('failures of several jobs in a row close the upstream, and spend no attempt', async (t) => {
  const store = await setup(t, 5);
  const { jobs } = await store.claim(4);
  await store.settle(jobs.slice(0, 1), failed);
  await store.settle(jobs.slice(1, 2), failed);
  t.same(await cooldowns(store), [], 'two are not enough');
  t.same(await spent(store), { used: 2, charged: 2 });
  await store.settle(jobs.slice(2, 3), exhausted);
  t.match(await cooldowns(store), strictly([{ partition_key: '', ramp: 1 }]));
  await store.settle(jobs.slice(3, 4), exhausted);
  t.same(await spent(store), { used: 0, charged: 0 });
  t.same(await store.database.query('select state from sluice.done_jobs'), [], 'not even those that had none left');
  t.equal((await store.claim(10)).jobs.length, 0);
});

t.test('a job also gets its attempt back if a claim makes it ready just as the outage begins', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 3 });
  const { jobs } = await store.claim(3);
  await store.settle(jobs.slice(0, 2), failed);
  const { settled } = await inTransaction(store.database, async (claim) => {
    await claim.query(`select ${fn}.move_due_jobs(clock_timestamp())`);
    const settled = store.settle(jobs.slice(2), failed);
    await Promise.race([settled, waitsForALock(store)]);
    return { settled };
  });
  await settled;
  t.same(await spent(store), { used: 0, charged: 0 });
});

t.test('probes that fail close it for longer and spend nothing; one that succeeds opens it', async (t) => {
  const store = await setup(t, 8);
  await store.settle((await store.claim(3)).jobs, failed);
  let before = 0;
  for (let probe = 1; probe <= 4; probe += 1) {
    await store.wait(100);
    const { jobs } = await store.claim(10);
    t.equal(jobs.length, 1, 'one call');
    await store.settle(jobs, failed);
    const seconds = (await cooldowns(store))[0]!.seconds;
    t.ok(seconds > before, `closed for ${seconds} s`);
    before = seconds;
  }
  t.same(await spent(store), { used: 0, charged: 0 });
  await store.wait(100);
  await store.settle((await store.claim(10)).jobs);
  const { jobs } = await store.claim(10);
  t.equal(jobs.length, 2, 'it ramps up');
  await store.settle(jobs.slice(0, 1), failed);
  t.same(await spent(store), { used: 1, charged: 2 }, 'a failure after the outage is the job’s own');
});

t.test('an outcome that is unknown and must not be sent again stays held', async (t) => {
  const store = await setup(t, 4);
  await store.settle((await store.claim(4)).jobs, { ...heldUnknown, outage });
  t.equal((await cooldowns(store)).length, 1);
  t.same(await store.database.query('select distinct state, outcome_unknown from sluice.parked_jobs'), [
    { state: 'held', outcome_unknown: true },
  ]);
});

t.test('under a limit by partition, a partition that fails alone is closed alone', async (t) => {
  const store = await setup(t, 0);
  await store.putLimit('accounts', { limit: 100, per: 1, by_partition: true, upstreams: ['api'] });
  for (const partitionKey of ['a', 'b', 'c', 'd']) await store.addJobs({ count: 4, partitionKey });
  const jobs = await store.claimAll(16);
  const of = (partition: string) => jobs.filter(({ partitionKey }) => partitionKey === partition);
  await store.settle(of('a').slice(0, 2), failed);
  await store.settle(of('b').slice(0, 1));
  await store.settle(of('a').slice(2, 3), failed);
  t.match(await cooldowns(store), strictly([{ partition_key: 'a' }]));
  await store.settle([of('b')[1]!, of('c')[0]!, of('d')[0]!], failed);
  t.strictSame(
    (await cooldowns(store)).map(({ partition_key }) => partition_key).sort(),
    ['', 'a', 'c', 'd'],
    'the host too',
  );
});

t.test('jobs that can never succeed do not keep those behind them waiting, and end', async (t) => {
  const store = await setup(t, 40);
  const bad = 20;
  const count = async (state: string) => {
    const rows = await store.database.query('select 1 from sluice.done_jobs where state = $1', [state]);
    return rows.length;
  };
  let rounds = 0;
  for (; ((await count('failed')) < bad || (await count('succeeded')) < 20) && rounds < 500; rounds += 1) {
    const { jobs } = await store.claim(8);
    for (const job of jobs) {
      const isBad = Number(job.idempotencyKey.slice(1)) <= bad;
      await store.settle([job], isBad ? (job.attemptsUsed === 2 ? exhausted : failed) : {});
    }
    if (jobs.length > 0) continue;
    // Without any job that can succeed, nobody could tell the jobs' fault from an outage.
    if ((await count('succeeded')) >= 20) await store.addJobs({ count: 1 });
    await store.wait(100);
  }
  t.ok(rounds < 500, `${rounds} rounds`);
});

t.test('after a failed probe, the last job is the next probe, because bad jobs come in runs', async (t) => {
  const store = await setup(t, 500);
  await store.settle((await store.claim(3)).jobs, failed);
  await store.wait(100);
  await store.settle((await store.claim(10)).jobs, failed);
  await store.wait(100);
  t.match((await store.claim(10)).jobs, strictly([{ idempotencyKey: 'k500' }]));
});

t.test('after a failed probe, a job that was never called is the next probe', async (t) => {
  const store = await setup(t, 15);
  await store.settle(await store.claimAll(15), failed);
  await store.wait(100);
  await store.settle((await store.claim(10)).jobs, failed);
  await store.addJobs({ count: 3 });
  for (let probe = 1; probe <= 3; probe += 1) {
    await store.wait(100);
    const { jobs } = await store.claim(10);
    t.same(
      jobs.map(({ calls }) => calls),
      [0],
    );
    await store.settle(jobs, exhausted);
  }
  t.same(await spent(store), { used: 0, charged: 0 });
});

t.test('at one call a second, no job uses up its attempts while every call fails', async (t) => {
  const store = await setup(t, 2);
  for (let seconds = 0; seconds < 40; seconds += 1) {
    const { jobs } = await store.claim(1);
    await store.settle(jobs, jobs[0]?.attemptsUsed === 4 ? exhausted : failed);
    await store.wait(1);
  }
  t.same(await store.database.query('select state from sluice.done_jobs'), []);
  t.same(await spent(store), { used: 0, charged: 0 });
});

t.test('new jobs probe an outage early at most once a second, and three times', async (t) => {
  const store = await setup(t, 3);
  for (let probes = 0; probes < 8; probes += 1) {
    await store.wait(100);
    await store.settle((await store.claim(3)).jobs, failed);
  }
  const probedAt: number[] = [];
  for (let seconds = 0; seconds < 5; seconds += 0.5) {
    await store.addJobs({ count: 1 });
    await store.database.query(`select ${fn}.invite_probes(array(select id from sluice.lanes))`);
    const { jobs } = await store.claim(3);
    probedAt.push(...jobs.map(() => seconds));
    await store.wait(0.5);
    await store.settle(jobs, failed);
  }
  t.strictSame(probedAt, [0, 1, 2]);
});
