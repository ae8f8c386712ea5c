/** Stopped lanes (sql/targets/stop.sql): which job asks after a 401, and what its answer means for the lane. */

import t from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { inTransaction } from '../../../../../src/db/transaction.ts';
import { claimJobs } from '../../../../../src/engine/io/claim/claim-jobs.ts';
import {
  type Claims,
  duringClaim,
  stoppedLane,
  throttledFor,
  useApiClaims,
  type useClaims,
} from '../../../../support/claims.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { strictly } from '../../../../support/patterns.ts';

const second = 1_000_000;

async function setup(t: Parameters<typeof useClaims>[0], jobs: number) {
  const store = await useApiClaims(t);
  await store.addJobs({ count: jobs, partitionKey: 'a' });
  return store;
}

const keys = async (claim: ReturnType<Claims['claim']>) => (await claim).jobs.map((job) => job.idempotencyKey);
const stops = ({ database }: Claims) => database.query('select state, status from sluice.stops');

t.test('after a 401 two other jobs ask in turn; the same answer stops the lane, and no other', async (t) => {
  const store = await setup(t, 5);
  await store.addJobs({ count: 1, partitionKey: 'b' });
  const [first] = (await store.claim(1)).jobs.filter((job) => job.partitionKey === 'a');
  await store.settle(first ? [first] : (await store.claim(1)).jobs, stoppedLane);
  t.same(await stops(store), [{ state: 'asking', status: 401 }]);
  const { jobs } = await store.claim(10);
  const asking = jobs.filter((job) => job.partitionKey === 'a');
  t.equal(asking.length, 1, 'one call, and not that of the stopped job');
  t.equal(asking[0]!.calls, 0);
  t.equal((await store.claim(10)).jobs.filter((job) => job.partitionKey === 'a').length, 0);
  await store.settle(asking, stoppedLane);
  const second = (await store.claim(10)).jobs;
  t.same(
    second.map((job) => job.idempotencyKey),
    ['k5'],
  );
  await store.settle(second, stoppedLane);
  t.same(await stops(store), [{ state: 'stopped', status: 401 }]);
  t.same((await store.claimAll(10)).filter((job) => job.partitionKey === 'a').length, 0);
  const [left] = await store.database.query<{ n: number; spent: number }>(
    'select count(*)::int as n, sum(attempts_used)::int as spent from sluice.ready_jobs',
  );
  t.same(left, { n: 5, spent: 0 }, 'all of its jobs wait, with nothing spent');
});

t.test('another answer for the other job: the lane goes on, and the first one fails at its next refusal', async (t) => {
  const store = await setup(t, 4);
  const [first] = (await store.claim(1)).jobs;
  await store.settle([first!], stoppedLane);
  await store.settle((await store.claim(10)).jobs);
  await store.settle((await store.claim(1)).jobs, stoppedLane);
  t.same(
    await store.database.query('select state, reason, status from sluice.done_jobs where job_id = $1', [first!.jobId]),
    [{ state: 'failed', reason: 'rejected_by_upstream', status: 401 }],
  );
  t.same(await stops(store), []);
  t.same(await keys(store.claim(10)), ['k3', 'k4']);
});

t.test('the lane goes on if a claim closes it while the other job ends the stop', async (t) => {
  const store = await setup(t, 4);
  await store.settle((await store.claim(1)).jobs, stoppedLane);
  const { jobs } = await store.claim(10);
  await duringClaim(store, () => store.settle(jobs));
  await passTime(store, 100);
  t.equal((await store.claimAll(10)).length, 3);
});

t.test('if a job that came after the stop succeeds, the refused jobs get one more call before they fail', async (t) => {
  const store = await setup(t, 2);
  await store.settle((await store.claim(2)).jobs, stoppedLane);
  await store.addJobs({ count: 1, partitionKey: 'a' });
  await store.settle((await store.claim(10)).jobs);
  const { jobs } = await store.claim(10);
  t.equal(jobs.length, 2);
  await store.settle(jobs.slice(0, 1));
  await store.settle(jobs.slice(1), stoppedLane);
  t.same(await store.database.query('select state from sluice.done_jobs order by 1'), [
    { state: 'failed' },
    { state: 'succeeded' },
    { state: 'succeeded' },
  ]);
  t.same(await stops(store), []);
});

t.test('a claim closes such a lane only for a moment while an intake is adding a job', async (t) => {
  const store = await setup(t, 1);
  await store.settle((await store.claim(1)).jobs, stoppedLane);
  const reasonAfterClaim = async () => {
    await claimJobs(store.database, { workerId: store.workerId, slots: 10 });
    return store.database.query<{ for_good: boolean }>(
      `select closed_by, opens_at = 'infinity' as for_good from sluice.lanes`,
    );
  };
  await inTransaction(store.database, async (intake) => {
    await intake.query(`select ${fn}.wake_lanes(array(select id from sluice.lanes))`);
    t.same(await reasonAfterClaim(), [{ closed_by: 'stopped', for_good: false }]);
  });
  await passTime(store, 100);
  t.same(await reasonAfterClaim(), [{ closed_by: 'stopped', for_good: true }]);
});

t.test('a job that is throttled again while others succeed waits alone, and closes nothing', async (t) => {
  const store = await useApiClaims(t, { max: 1 });
  await store.addJobs({ count: 20 });
  let now = (await store.clockUs()) + second;
  await store.setClock(now);
  const bad = (await store.claim(1)).jobs;
  await store.settle(bad, throttledFor(null));
  t.equal((await store.claim(10)).jobs.length, 0, 'the first time it closes the upstream');
  now += second;
  await store.setClock(now);
  const probe = (await store.claim(10)).jobs;
  t.equal(probe.length, 1);
  t.not(probe[0]!.jobId, bad[0]!.jobId, 'another job asks');
  await store.settle(probe);
  const again = (await store.claim(10)).jobs;
  t.equal(again[0]?.jobId, bad[0]!.jobId, 'it has kept its place');
  await store.settle(again.slice(1));
  await store.settle(again.slice(0, 1), throttledFor(null));
  t.match(
    await store.database.query('select state, reason, throttles from sluice.parked_jobs'),
    strictly([{ state: 'scheduled', reason: 'throttled', throttles: 2 }]),
  );
  t.ok((await store.claim(10)).jobs.length > 1, 'the others go on');
});
