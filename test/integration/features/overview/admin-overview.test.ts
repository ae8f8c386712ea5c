/** The overview against a store whose jobs are known: each fault is named, with the request that fixes it. */

import t, { type Test } from 'tap';
import { readSnapshot, refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { asProblem } from '../../../../src/http/error-handler.ts';
import { createTestApp } from '../../../support/app.ts';
import { type Claims, heldUnknown, stoppedLane, throttledFor, useApiClaims } from '../../../support/claims.ts';
import { databaseNowMs, passTime } from '../../../support/counted-clock.ts';
import { endReadyJobs } from '../../../support/end-ready-jobs.ts';
import { refused } from '../../../support/ordered-jobs.ts';
import { findProblems } from '../../../support/overview-problems.ts';
import { strictly } from '../../../support/patterns.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

async function setup(t: Test): Promise<{ store: Claims; read(): Promise<Json>; fix(problem: Json): Promise<void> }> {
  const store = await useApiClaims(t);
  const { app } = await createTestApp(t, store.database);
  return {
    store,
    async read() {
      // A stored snapshot is believed for a second.
      await store.database.query('delete from sluice.snapshots');
      const answer = await app.inject('/admin/overview');
      if (answer.statusCode !== 200) throw new Error(`answered ${answer.statusCode}: ${answer.body}`);
      return answer.json();
    },
    async fix({ fix: { method, path, headers, body } }) {
      const answer = await app.inject({ method, url: path, headers, payload: body });
      if (answer.statusCode !== 200) throw new Error(`${path} answered ${answer.statusCode}: ${answer.body}`);
    },
  };
}

t.test('a service without work says that all is well', async (t) => {
  const { store, read } = await setup(t);
  t.match(
    await read(),
    strictly({
      status: 'ok',
      summary: 'All is well. No job is waiting.',
      problems: [],
      workers: { live: 1, slots: 32, running: 0 },
    }),
  );
  await store.addJobs({ count: 3 });
  await store.claim(1);
  t.match(
    await read(),
    strictly({
      summary: 'All is well. 2 jobs are waiting.',
      jobs: { ready: 2, running: 1 },
      upstreams: [{ upstream: 'api', state: 'open', waiting_jobs: 2, running_jobs: 1 }],
    }),
  );
});

t.test('a count of failures that the sample has cut off says so, and a smaller one beside it does not', async (t) => {
  const { store, read } = await setup(t);
  await store.putUpstream('small');
  await store.addJobs({ count: 1_100 });
  await store.addJobs({ count: 3, upstream: 'small' });
  await endReadyJobs(store.database, 'failed');
  const { problems, upstreams } = await read();
  t.match(problems, strictly([{ title: /^At least 997 jobs for api failed/ }, { title: /^3 jobs for small failed/ }]));
  t.match(upstreams, strictly([{ has_more_failed: true }, { has_more_failed: false }]));

  const snapshot = (await readSnapshot(store.database))!;
  const group = { ...snapshot.failures[0]!, jobs: 10_000, partition_keys: [] };
  const jobs = { ...snapshot.jobs, held: 20_000 };
  const large = { ...snapshot, jobs, failures: [], suspects: [group], blocking: [group] };
  t.match(
    findProblems(large, new Date()),
    strictly([{ title: /behind at least 10,000 jobs/ }, { title: /^At least 10,000 jobs for \w+ succeeded/ }]),
  );
});

t.test('a token bucket shows its rate beside its size', async (t) => {
  const { store, read } = await setup(t);
  await store.putLimit('bucket', { algorithm: 'token_bucket', limit: 3, per: 2, burst: 8, upstreams: ['api'] });
  await store.putLimit('window', { limit: 3, per: 2, upstreams: ['api'] });
  t.match(
    (await read()).windows,
    strictly([
      { limit: 'bucket', capacity: 8, refill: 3 },
      { limit: 'window', capacity: 3, refill: null },
    ]),
  );
});

t.test('each fault is named, the most urgent first, and its fix ends it', async (t) => {
  const { store, read, fix } = await setup(t);
  for (const name of ['revoked', 'cool', 'broken']) await store.putUpstream(name);
  await store.putQueue('off', { paused: true });
  await store.addJobs({ count: 4, upstream: 'revoked' });
  for (let i = 0; i < 3; i += 1)
    await store.settle((await store.claim(1)).jobs, { ...stoppedLane, excerpt: '{"error":"Invalid API key"}' });
  await store.addJobs({ count: 1, upstream: 'cool' });
  await store.settle((await store.claim(1)).jobs, throttledFor(300_000));
  await store.addJobs({ count: 3, upstream: 'broken' });
  const { jobs } = await store.claim(3);
  await store.settle(jobs.slice(0, 1), heldUnknown);
  await store.settle(jobs.slice(1), {
    ...refused,
    excerpt: '{"error":"No such customer"}',
  });

  const overview = await read();
  t.equal(overview.status, 'action');
  t.match(overview.summary, /^revoked refuses all calls \(401.*\)\. 5 jobs are waiting\. Correct the credentials/);
  t.same(
    overview.problems.map(({ kind, upstream, queue, jobs: count }: Json) => [kind, upstream ?? queue, count]),
    [
      ['stopped', 'revoked', 4],
      ['held', 'broken', 1],
      ['failed', 'broken', 2],
      ['cooling', 'cool', null],
      ['paused', 'off', null],
    ],
  );
  t.equal(
    overview.problems[2].title,
    '2 jobs for broken failed in the last hour (422: for example “No such customer”).',
  );
  t.match(overview.problems[3].title, /^cool is cooling until .* UTC \(429, Retry-After 300: ok\)\.$/);
  for (const problem of overview.problems) if (problem.fix !== null) await fix(problem);
  t.same(
    (await read()).problems.map(({ kind }: Json) => kind),
    ['held'],
  );
});

t.test('problems name their tenant, and a fix retries the jobs of that tenant alone', async (t) => {
  const { store, read, fix } = await setup(t);
  await store.putUpstream('api', { tenants: ['*'] });
  const next = { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'response' } as const;
  const failed = { next, outcome: 'rejected', status: 422 } as const;
  for (const [tenant, count, end] of [
    ['acme', 2, failed],
    ['other', 1, failed],
    ['acme', 1, heldUnknown],
  ] as const) {
    await store.addJobs({ count, tenant });
    await store.settle(await store.claimAll(count), end);
  }
  await store.addJobs({ count: 3, tenant: 'third' });
  for (let i = 0; i < 3; i += 1) await store.settle((await store.claim(1)).jobs, stoppedLane);
  const found = async () => (await read()).problems.map(({ kind, tenant, jobs }: Json) => `${kind} ${tenant} ${jobs}`);
  t.same(await found(), ['stopped third 3', 'held acme 1', 'failed acme 2', 'failed other 1']);
  await fix((await read()).problems[2]);
  t.same(await found(), ['stopped third 3', 'held acme 1', 'failed other 1']);
});

t.test('a held job in a FIFO queue is a standstill only if a job waits behind it', async (t) => {
  const { store, read } = await setup(t);
  const kinds = async () => (await read()).problems.map(({ kind }: Json) => kind);
  await store.putQueue('line', { ordering: 'fifo' });
  await store.addJobs({ count: 1, queue: 'line' });
  await store.settle((await store.claim(1)).jobs, heldUnknown);
  t.same(await kinds(), ['held']);
  await store.addJobs({ count: 1, queue: 'line' });
  t.same(await kinds(), ['order_blocked', 'held']);
});

t.test('a failing callback is reported although 10,000 other jobs are due before it', async (t) => {
  const { store, read } = await setup(t);
  await store.addJobs({ count: 1, runAt: `now() + interval '2 hours'` });
  await store.database.query(`update sluice.jobs set key_source = 'derived', idempotency_key = 'sluice-callback-1'`);
  await store.database.query(`update sluice.idempotency_keys set key = 'sluice-callback-1'`);
  await store.database.query('update sluice.parked_jobs set attempts_used = 10');
  await store.addJobs({ count: 10_000, runAt: `now() + interval '1 hour'` });
  t.match((await read()).problems, strictly([{ kind: 'callback_failing', jobs: 1 }]));
});

t.test('a full disk is named in the 503 and in the condition of a batch', async (t) => {
  const { store } = await setup(t);
  const { app } = await createTestApp(t, store.database);
  const payload = { items: [{ upstream: 'api', path: '/a', idempotency_key: 'a' }] };
  const { batch_id } = (await app.inject({ method: 'POST', url: '/v1/batches', payload })).json();
  const error = await store.database.query('do $$ begin raise disk_full; end $$').catch((thrown: unknown) => thrown);
  t.match(asProblem(error, 0).message, /^the disk of PostgreSQL is full/);
  t.equal((await app.inject(`/v1/batches/${batch_id}`)).json().condition.cause, 'The disk of PostgreSQL is full.');
});

t.test('a full disk is named, although smaller writes succeed', async (t) => {
  const { store, read } = await setup(t);
  await t.rejects(store.database.query('do $$ begin raise disk_full; end $$'));
  await store.addJobs({ count: 1 });
  t.match(await read(), strictly({ status: 'action', problems: [{ title: 'The disk of PostgreSQL is full.' }] }));
});

t.test('the age of eligible jobs grows while nobody claims them, not while a limit lets them through', async (t) => {
  const { store, read } = await setup(t);
  await store.putLimit('slow', { limit: 1, per: 3600, algorithm: 'fixed_window', upstreams: ['api'] });
  await store.putUpstream('free');
  await store.addJobs({ count: 2 });
  await store.addJobs({
    count: 1,
    queue: 'default',
    upstream: 'free',
    runAt: `clock_timestamp() - interval '5 minutes'`,
  });
  await store.database.query(`update sluice.ready_jobs set eligible_at = clock_timestamp() - interval '1 hour'`);
  await store.database.query(`update sluice.lanes set opens_at = to_timestamp(0)`);
  await store.database.query(`update sluice.lane_groups set opens_at = to_timestamp(0)`);
  t.match(
    await read(),
    strictly({
      problems: [
        { kind: 'not_starting', upstream: 'api' },
        { kind: 'not_starting', upstream: 'free', title: /5 min/ },
      ],
    }),
  );
  await store.settle(await store.claimAll(2));
  const throttled = await read();
  t.match(throttled, strictly({ status: 'ok', windows: [{ limit: 'slow', state: 'exhausted', remaining: 0 }] }));
  t.equal(throttled.queues[0].oldest_eligible_age_seconds, null);
  t.ok(throttled.queues[0].oldest_throttled_age_seconds >= 3600);
  // The window opens, and a worker has had no time to look: the job is eligible since then.
  await store.database.query(
    `update sluice.lane_groups set opens_at = clock_timestamp() - interval '1 second' where closed_by = 'window'`,
  );
  const opened = await read();
  t.ok(opened.queues[0].oldest_eligible_age_seconds < 60, `${opened.queues[0].oldest_eligible_age_seconds} s`);

  await store.database.query('update sluice.workers set lease_expires_at = clock_timestamp()');
  t.match(
    await read(),
    strictly({
      status: 'action',
      summary:
        /^No worker is running, so no call is made\. 1 job is waiting\. Start .* The last one, on \S+, stopped at ..:.. UTC\.$/,
    }),
  );
});

t.test('a short cooldown does not restart the wait for slots, but a long one does', async (t) => {
  const { store } = await setup(t);
  await store.addJobs({ count: 20 });
  const startMs = (await databaseNowMs(store)) + 1000;
  const adviceAt = async (seconds: number) => {
    const takenAt = new Date(startMs + seconds * 1000);
    await passTime(store, takenAt.getTime() - (await databaseNowMs(store)));
    await refreshSnapshot(store.database, null);
    const problems = findProblems({ ...(await readSnapshot(store.database))!, takenAt }, takenAt);
    return problems.find(({ kind }) => kind === 'not_starting')?.advice;
  };
  const { jobs } = await store.claim(6);
  await store.database.query(`update sluice.workers set concurrency = 4, lease_expires_at = now() + interval '1 hour'`);
  const throttle = async (nth: number, ms: number) => {
    await store.settle([jobs[nth]!], throttledFor(ms));
    await store.claim(1);
  };
  t.equal(await adviceAt(0), undefined);
  t.equal(await adviceAt(30), undefined);
  await throttle(0, 2000);
  t.equal(await adviceAt(31), undefined);
  t.match(await adviceAt(65), /worker slots are in use/);
  await throttle(1, 120_000);
  t.equal(await adviceAt(100), undefined);
  t.equal(await adviceAt(200), undefined);
});
