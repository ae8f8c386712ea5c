/** A job that keeps failing, as the job, its explanation, its batch, the overview and the metrics show it. */

import t, { type Test } from 'tap';
import { explanationLines } from '../../../../src/clients/commands/explain.ts';
import { createTestApp } from '../../../support/app.ts';
import { heldUnknown, jobIds, useClaims } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { strictly } from '../../../support/patterns.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

const dayMs = 86_400_000;
const failsAgain = {
  next: { kind: 'scheduled', delayMs: 900_000, reason: null },
  outcome: 'error',
  status: 500,
  excerpt: '{"error":"boom"}',
} as const;

async function setup(t: Test) {
  const store = await useClaims(t);
  await store.putUpstream('api', { retry: { for_s: 86_400 } });
  const { app } = await createTestApp(t, store.database);
  const get = async (url: string): Promise<Json> => {
    await store.database.query('delete from sluice.snapshots');
    const response = await app.inject(url);
    if (response.statusCode !== 200) throw new Error(`${url} answered ${response.statusCode}: ${response.body}`);
    return url === '/metrics' ? response.body : response.json();
  };
  return {
    store,
    app,
    get,
    async submit(item: object = {}): Promise<{ batchId: string; jobId: string }> {
      const payload = { items: [{ upstream: 'api', path: '/a', idempotency_key: crypto.randomUUID(), ...item }] };
      const { batch_id } = (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json();
      return { batchId: batch_id, jobId: (await jobIds(store)).at(-1)! };
    },
    failAll: async () => store.settle(await store.claimAll(32), failsAgain),
    backdate: (age: string) =>
      store.database
        .query('update sluice.parked_jobs set failing_since = failing_since - $1::interval', [age])
        .then(() => passTime(store, 5_000)),
  };
}

t.test('a job has a time to give up only if for_s applies to it, and it is still tried', async (t) => {
  const { store, get, submit, failAll } = await setup(t);
  await store.putUpstream('brief', { retry: { for_s: 0 } });
  const held = await submit();
  await store.settle(await store.claimAll(1), heldUnknown);
  const jobs = [await submit(), await submit({ max_attempts: 3 }), await submit({ upstream: 'brief' }), held];
  await failAll();
  jobs.push(await submit());
  const timesOf = ({ failing_since: since, gives_up_at: end }: Json) => [
    since !== null,
    end && Date.parse(end) - Date.parse(since),
  ];
  const expected = [
    [true, dayMs],
    [true, null],
    [true, null],
    [false, null],
    [false, null],
  ];
  const { items } = await get('/v1/jobs');
  for (const [at, { jobId }] of jobs.entries()) {
    t.strictSame(timesOf(await get(`/v1/jobs/${jobId}`)), expected[at]);
    t.strictSame(timesOf(items.find(({ job_id }: Json) => job_id === jobId)), expected[at]);
    t.equal((await get(`/v1/jobs/${jobId}/explain`)).failing !== null, expected[at]![0]);
  }
});

t.test('the summary names failing jobs from their first failure on', async (t) => {
  const { get, submit, failAll } = await setup(t);
  await submit({ run_at: new Date(Date.now() + dayMs).toISOString() });
  t.equal((await get('/admin/overview')).summary, 'All is well. 1 job is scheduled.');
  await submit();
  await submit();
  await failAll();
  const summary = '2 jobs are failing, for example at api (500: boom). Sluice tries again.';
  t.hasStrict(await get('/admin/overview'), { status: 'ok', summary, failing_jobs: 2 });
});

t.test('after five minutes, each view says what fails and until when, and none asks for a person', async (t) => {
  const { get, submit, failAll, backdate } = await setup(t);
  const { batchId, jobId } = await submit();
  await failAll();
  await backdate('4 minutes');
  t.strictSame((await get('/admin/overview')).problems, []);
  t.match((await get(`/v1/batches/${batchId}`)).condition.cause, /next attempt .* of 1 job has not come/);

  await backdate('1 minute');
  const job = await get(`/v1/jobs/${jobId}`);
  const words = /has been failing since .+ UTC \(500: boom\)\. Sluice tries it until .+ UTC\.$/;
  const about = { jobs: 1, tenant: 'default', upstream: 'api', job_id: jobId };
  const problem = { kind: 'failing', needs_action: false, since: job.failing_since, until: job.gives_up_at, ...about };
  t.match(await get('/admin/overview'), strictly({ status: 'notice', problems: [problem] }));
  const { condition, eta } = await get(`/v1/batches/${batchId}`);
  t.strictSame([condition.state, eta], ['waiting', null]);
  const lines = explanationLines(job, await get(`/v1/jobs/${jobId}/explain`));
  t.match([condition.cause, lines[3]], strictly([words, words]));
  const metrics = await get('/metrics');
  t.match(metrics, /^sluice_failing_jobs\{upstream="api"\} 1$/m);
  t.notMatch(metrics, /^sluice_problems\S* [^0]/m);

  await backdate('1 day');
  t.match((await get('/admin/overview')).problems, strictly([{ until: null, advice: /^Its time ended at/ }]));
});

for (const [name, item] of [
  ['FIFO lane', { queue: 'line' }],
  ['ordering key', { ordering_key: 'a' }],
] as const) {
  t.test(
    `a job that has waited for hours behind a failing job of its ${name} names it, and pages no one`,
    async (t) => {
      const { store, get, submit, failAll, backdate } = await setup(t);
      await store.putQueue('line', { ordering: 'fifo' });
      const [first, second] = [await submit(item), await submit(item)];
      await failAll();
      await store.claim(1);
      await backdate('5 hours');
      await store.database.query(`update sluice.ready_jobs set eligible_at = eligible_at - interval '5 hours'`);
      t.match(
        (await get(`/v1/jobs/${second.jobId}/explain`)).failing,
        new RegExp(`^The earlier job ${first.jobId} has`),
      );
      const { condition, eta } = await get(`/v1/batches/${second.batchId}`);
      t.match(
        { ...condition, eta },
        strictly({ state: 'waiting', cause: /^1 job for api has been failing/, eta: null }),
      );
      t.match((await get('/admin/overview')).problems, strictly([{ kind: 'failing', needs_action: false }]));
      t.match(await get('/metrics'), /^sluice_oldest_eligible_job_age_seconds\{queue="line"\} 0$/m);
    },
  );
}

t.test('in a list of one-item batches of one lane, only the failing ones say so', async (t) => {
  const { get, submit, failAll, backdate } = await setup(t);
  const later = { run_at: new Date(Date.now() + dayMs).toISOString() };
  for (const item of [{}, later, later, {}, later, {}]) await submit(item);
  await failAll();
  await backdate('1 hour');
  t.strictSame(
    (await get('/v1/batches')).items.map(({ condition }: Json) => condition.cause.includes('failing')),
    [true, false, true, false, false, true],
  );
});

t.test('many older failing jobs hide neither a job of another tenant nor a callback', async (t) => {
  const { store, get } = await setup(t);
  await store.putUpstream('hook');
  const runAt = `now() + interval '1 hour'`;
  await store.addJobs({ count: 1, upstream: 'hook', runAt });
  await store.database.query(`update sluice.jobs set key_source = 'derived', idempotency_key = 'sluice-callback-1'`);
  await store.database.query(`update sluice.idempotency_keys set key = 'sluice-callback-1'`);
  await store.addJobs({ count: 1, tenant: 'quiet', runAt });
  const fail = (attempts: number, age: string) =>
    store.database.query(
      'update sluice.parked_jobs set attempts_used = $1, failing_since = now() - $2::interval where failing_since is null',
      [attempts, age],
    );
  await fail(10, '6 minutes');
  await store.addJobs({ count: 5_100, runAt });
  await fail(100, '5 hours');
  const { problems } = await get('/admin/overview');
  t.strictSame(
    problems.map(({ kind, tenant, upstream }: Json) => `${kind} ${tenant} ${upstream}`),
    ['callback_failing default hook', 'failing default api', 'failing quiet api'],
  );
  t.match(problems[1].title, /^At least 5,0\d\d jobs for api have been failing, the oldest since/);
});

t.test('a job has all its attempts, unless last_attempts limits them', async (t) => {
  const { store, app, get, submit } = await setup(t);
  const { jobId } = await submit();
  for (let call = 0; call < 3; call += 1)
    await store.settle(await store.claimAll(1), { ...failsAgain, next: { kind: 'ready' } });
  const numbers = async (query: string) =>
    (await get(`/v1/jobs/${jobId}${query}`)).attempts.map(({ number }: Json) => number);
  t.strictSame(await numbers(''), [1, 2, 3]);
  t.strictSame(await numbers('?last_attempts=2'), [2, 3]);
  t.match((await app.inject(`/v1/jobs/${jobId}?last_attempts=0`)).json().detail, /last_attempts/);
});
