/** A stop that ends by itself: when one job tries again, and what its response means. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../src/db/functions.ts';
import { exhausted } from '../../../../../src/engine/decisions/outcome/settlement.ts';
import { resumeLanesOfUpstream } from '../../../../../src/engine/io/jobs/stopped-lanes.ts';
import { jobIds, neverLeft, stoppedLane, throttledFor, unavailable, useClaims } from '../../../../support/claims.ts';

const plain401 = { ...stoppedLane, next: { kind: 'stopped', probeSeconds: 60 } } as const;

async function setup(
  t: Test,
  count: number,
  refusal: typeof stoppedLane = plain401,
  queue: { ordering?: 'fifo' } = {},
) {
  const store = await useClaims(t);
  await store.putUpstream('api');
  await store.putQueue('default', queue);
  await store.addJobs({ count });
  let nowUs = (Date.now() + 600_000) * 1000;
  const claimAfter = async (seconds: number, slots = 10) => {
    nowUs += seconds * 1e6;
    await store.setClock(nowUs);
    return (await store.claim(slots)).jobs;
  };
  const refusals = Math.min(count, queue.ordering === 'fifo' ? 2 : 3);
  for (let nth = 0; nth < refusals; nth++) await store.settle(await claimAfter(1, 1), refusal);
  const shown = () => store.database.query(`select ${fn}.reported_stop_state(s), s.at from sluice.stops s`);
  return { store, claimAfter, shown };
}

for (const count of [1, 2, 4]) {
  t.test(`a stopped lane with ${count} jobs tries after growing waits, and no job fails`, async (t) => {
    const { store, claimAfter, shown } = await setup(t, count);
    const stop = await shown();
    for (const seconds of [60, 120, 240, 480, 900, 900]) {
      t.equal((await claimAfter(seconds - 1)).length, 0);
      const jobs = await claimAfter(1);
      t.equal(jobs.length, 1);
      t.equal((await claimAfter(0)).length, 0);
      t.strictSame(await shown(), stop, 'the same stop is shown during the try');
      await store.settle(jobs, plain401);
    }
    await store.settle(await claimAfter(86_400), plain401);
    t.equal((await claimAfter(1799)).length, 0, 'after a day, the wait grows again');
    await store.settle(await claimAfter(1));
    t.strictSame(await shown(), []);
    t.equal((await claimAfter(5)).length, count - 1);
  });
}

t.test('a stop without a first wait never tries', async (t) => {
  const { claimAfter } = await setup(t, 4, stoppedLane);
  t.equal((await claimAfter(86_400)).length, 0);
});

t.test('neither a new job that can ask nor a resume waits for the next try', async (t) => {
  const { store, claimAfter } = await setup(t, 1);
  t.equal((await claimAfter(1)).length, 0);
  await store.addJobs({ count: 1 });
  const jobs = await claimAfter(1);
  t.equal(jobs.length, 1);
  await store.settle(jobs, plain401);
  t.equal((await claimAfter(1)).length, 0);
  await resumeLanesOfUpstream(store.database, 'api');
  t.equal((await claimAfter(1)).length, 1);
});

t.test('a try that gets a 503 or a throttle spends nothing, and is repeated later', async (t) => {
  const { store, claimAfter, shown } = await setup(t, 4);
  const stop = await shown();
  await store.settle(await claimAfter(60), unavailable);
  t.equal((await claimAfter(119)).length, 0);
  await store.settle(await claimAfter(1), throttledFor(1000));
  t.strictSame(await store.database.query('select charged, count(*)::int from sluice.attempts group by 1'), [
    { charged: 'none', count: 5 },
  ]);
  t.strictSame(await shown(), stop);
  t.equal((await claimAfter(240)).length, 1);
});

const lastError = { outcome: 'error', status: 500, next: exhausted } as const;

t.test('a try with an error that is no sign of an outage spends nothing, and fails no job', async (t) => {
  const { store, claimAfter } = await setup(t, 4);
  await store.settle(await claimAfter(60), lastError);
  await store.settle(await claimAfter(120), { ...lastError, status: 425 });
  t.strictSame(
    (await claimAfter(5)).map(({ attemptsUsed }) => attemptsUsed),
    [0, 0, 0, 0],
  );
});

t.test('a try that may have taken effect is the only call of a job with one attempt', async (t) => {
  const { store, claimAfter } = await setup(t, 1);
  await store.database.query('update sluice.jobs set max_attempts = 1');
  await store.settle(await claimAfter(60), lastError);
  t.equal((await claimAfter(900)).length, 0);
});

t.test('a try that never left is repeated at once', async (t) => {
  const { store, claimAfter } = await setup(t, 4);
  await store.settle(await claimAfter(60), neverLeft);
  t.equal((await claimAfter(2)).length, 1);
});

t.test('the stop stays visible while its only job waits for a backoff', async (t) => {
  const { store, claimAfter, shown } = await setup(t, 1);
  const stop = await shown();
  await store.settle(await claimAfter(60), unavailable);
  t.strictSame(await shown(), stop);
});

t.test('in a FIFO lane, the first job makes every try', async (t) => {
  const { store, claimAfter } = await setup(t, 3, plain401, { ordering: 'fifo' });
  const [first, ...others] = await jobIds(store);
  const called = [];
  for (const response of [plain401, unavailable, {}, {}, {}]) {
    const jobs = await claimAfter(900);
    called.push(...jobs.map(({ jobId }) => jobId));
    await store.settle(jobs, response);
  }
  t.strictSame(called, [first, first, first, ...others]);
});

t.test('a stop that waits for its try is found among 1,000 newer stops', async (t) => {
  const { store, claimAfter } = await setup(t, 4);
  await claimAfter(1);
  await store.database.query(
    `insert into sluice.stops (lane_id, state, job_id, at)
     select lane_id + n, state, job_id, at from sluice.stops, generate_series(1, 1000) n`,
  );
  const found = await store.database.query(
    `select from unnest(${fn}.troubled_lanes('{api}', '{}', null, now())) l where l.id is not null`,
  );
  t.equal(found.length, 1);
});

t.test('the jobs that have tried do not fail if the API accepts one call and then refuses again', async (t) => {
  const { store, claimAfter } = await setup(t, 8);
  const tried = [];
  for (let nth = 0; nth < 3; nth++) {
    const jobs = await claimAfter(900);
    tried.push(jobs[0]!.jobId);
    await store.settle(jobs, plain401);
  }
  await store.settle(await claimAfter(900));
  await store.settle(await claimAfter(2), plain401);
  t.strictSame(await store.database.query('select state from sluice.done_jobs where job_id = any ($1)', [tried]), []);
});

t.test('a refused try is known by its code', async (t) => {
  const { store, claimAfter } = await setup(t, 4);
  const jobs = await claimAfter(60);
  await store.settle(jobs, plain401);
  const { jobId } = jobs[0]!;
  const sentence = 'the lane is still stopped (stop_probe)';
  t.strictSame(await store.database.query('select code, error from sluice.attempts where job_id = $1', [jobId]), [
    { code: 'stop_probe', error: sentence },
  ]);
  const countsAgainstJob = async (code: string | null, error: string) => {
    await store.database.query('update sluice.attempts set code = $2, error = $3 where job_id = $1', [
      jobId,
      code,
      error,
    ]);
    const refusals = `select from ${fn}.first_refusals($1, 1) r where r -> 'stop' is not null`;
    return (await store.database.query(refusals, [jobId])).length > 0;
  };
  t.notOk(await countsAgainstJob('stop_probe', 'other words'));
  t.ok(await countsAgainstJob(null, sentence), 'the control');
});
