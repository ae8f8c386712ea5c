/** On their way again: from where, with which budgets, key and place; and what keeps a job where it is. */
import pg from 'pg';
import t from 'tap';
import { v7 as newId } from 'uuid';
import { newSweepCursor, sweepLanes } from '../../../../src/engine/io/claim/sweep.ts';
import { cancelJobs } from '../../../../src/engine/io/jobs/cancel-jobs.ts';
import type { SettleRow } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import { type RetryOutcome, type RetryRequest, retryJobs } from '../../../../src/features/failures/retry-jobs.ts';
import { readSubmission } from '../../../../src/features/submit/read-submission.ts';
import { insertBatch } from '../../../../src/features/submit/store/insert-batch.ts';
import { type Claims, heldUnknown, jobIds, throttledFor, useApiClaims } from '../../../support/claims.ts';
import { submissionOf } from '../../../support/intake.ts';
import { exhausted } from '../../../support/ordered-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const dayMs = 86_400_000;

function retry(store: Claims, jobIds: readonly string[], more: Partial<RetryRequest> = {}): Promise<RetryOutcome[]> {
  const from = ['failed', 'cancelled', 'expired', 'held'] as const;
  return retryJobs(store.database, { tenant: 'default', jobIds, from, freshKey: false, dismissed: true, ...more });
}

const unknown = { outcome: 'unknown', status: null, outcomeUnknown: true } as const satisfies Partial<SettleRow>;

/** One job, claimed and settled like this. */
async function settledJob(store: Claims, fields: Partial<SettleRow>): Promise<string> {
  await store.addJobs({ count: 1 });
  const { jobs } = await store.claim(1);
  await store.settle(jobs, fields);
  return jobs[0]!.jobId;
}

async function claimOne(store: Claims): Promise<ClaimedJob> {
  const { jobs } = await store.claim(1);
  if (jobs.length !== 1) throw new Error('nothing was claimed');
  return jobs[0]!;
}

/** Lets what is known of the job's first send be this old. */
async function ageKey({ database }: Claims, jobId: string, ms: number): Promise<void> {
  for (const table of ['done_jobs', 'parked_jobs', 'ready_jobs']) {
    await database.query(
      `update sluice.${table} set first_sent_at = clock_timestamp() - make_interval(secs => $2::float8 / 1000) where job_id = $1`,
      [jobId, ms],
    );
  }
}

t.test('budgets start anew, calls and epoch go on, the key stays, the place too', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 1 });
  const first = await claimOne(store);
  await store.settle([first], throttledFor(1));
  await store.database.query('delete from sluice.targets');
  await store.database.query('update sluice.lane_groups set opens_at = clock_timestamp(), closed_by = null');
  await store.settle([await claimOne(store)], exhausted);
  await store.addJobs({ count: 1 });
  t.same(await retry(store, [first.jobId]), [{ kind: 'retried', from: 'failed' }]);
  const again = await claimOne(store);
  t.match(
    again,
    strictly({
      jobId: first.jobId,
      attemptsUsed: 0,
      throttles: 0,
      calls: 2,
      epoch: 3,
      freshKeys: 0,
      outcomeUnknown: false,
    }),
    'before the one that was accepted after it',
  );
});

t.test(
  'each ended state but success goes on again; what runs, waits or succeeded does not; no other tenant can',
  async (t) => {
    const store = await useApiClaims(t);
    const succeeded = await settledJob(store, {});
    const hasFailed = await settledJob(store, exhausted);
    const isHeld = await settledJob(store, heldUnknown);
    const scheduled = await settledJob(store, {
      ...exhausted,
      next: { kind: 'scheduled', delayMs: 60_000, reason: null },
    });
    await store.addJobs({ count: 1, expiresAt: `clock_timestamp() - interval '1 second'` });
    await store.claim(1);
    await store.addJobs({ count: 3 });
    const ids = await jobIds(store);
    const [expired, running, cancelled, ready] = ids.slice(4) as [string, string, string, string];
    t.equal((await claimOne(store)).jobId, running);
    await cancelJobs(store.database, [cancelled]);
    const all = [succeeded, hasFailed, isHeld, scheduled, expired, running, cancelled, ready, newId()];
    t.same(
      (await retry(store, all, { tenant: 'other' })).map(({ kind }) => kind),
      all.map(() => 'elsewhere'),
    );
    t.same(
      (await retry(store, all)).map(({ kind }) => kind),
      ['elsewhere', 'retried', 'retried', 'elsewhere', 'retried', 'elsewhere', 'retried', 'elsewhere', 'elsewhere'],
    );
    t.same(
      (await store.claimAll(10)).map(({ jobId }) => jobId),
      [hasFailed, isHeld, expired, cancelled, ready],
      'the deadline that passed does not end it again',
    );
  },
);

t.test('before its run_at a job is scheduled again, and keeps a deadline that is still to come', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({
    count: 1,
    runAt: `clock_timestamp() + interval '1 hour'`,
    expiresAt: `clock_timestamp() + interval '2 hours'`,
  });
  const [id] = (await jobIds(store)) as [string];
  await store.database.query(`update sluice.jobs set run_at = clock_timestamp() + interval '1 hour'`);
  await cancelJobs(store.database, [id]);
  t.same(await retry(store, [id]), [{ kind: 'retried', from: 'cancelled' }]);
  t.same(
    await store.database.query(
      'select p.state, p.due_at = j.run_at as due, p.expires_at = j.expires_at as expires from sluice.parked_jobs p join sluice.jobs j on j.id = p.job_id',
    ),
    [{ state: 'scheduled', due: true, expires: true }],
  );
});

t.test('a lane that was swept away is made anew, and is woken', async (t) => {
  const store = await useApiClaims(t);
  const id = await settledJob(store, exhausted);
  await store.claim(1);
  const before = await store.database.query('select id from sluice.lanes');
  t.equal(await sweepLanes(store.database, newSweepCursor(), { idleSeconds: 0, maxRows: 10 }), 1);
  await retry(store, [id]);
  t.equal((await claimOne(store)).jobId, id);
  const [lane] = await store.database.query<{ same: boolean }>(
    'select l.id = j.lane_id as same from sluice.lanes l, sluice.jobs j',
  );
  t.same(lane, { same: true });
  t.not((await store.database.query('select id from sluice.lanes'))[0], before[0]);
});

t.test('a held head of a fifo lane that is retried goes first', async (t) => {
  const store = await useApiClaims(t);
  await store.putQueue('line', { ordering: 'fifo' });
  await store.addJobs({ count: 2, queue: 'line' });
  const head = await claimOne(store);
  await store.settle([head], heldUnknown);
  t.same((await store.claim(1)).jobs, [], 'it holds the lane');
  await retry(store, [head.jobId]);
  t.equal((await claimOne(store)).jobId, head.jobId);
});

t.test('its upstream gone, its queue gone: it stays where it is', async (t) => {
  const store = await useApiClaims(t);
  const id = await settledJob(store, exhausted);
  await store.database.query(`delete from sluice.upstreams`);
  t.same(await retry(store, [id]), [{ kind: 'undefined', queue: 'default', upstream: 'api' }]);
  t.same(await store.database.query('select state from sluice.done_jobs'), [{ state: 'failed' }]);
});

t.test('a fresh key: refused while an outcome is unknown, else one that nobody has seen, of no age', async (t) => {
  const store = await useApiClaims(t);
  const isHeld = await settledJob(store, heldUnknown);
  const unknownEnd = await settledJob(store, { ...exhausted, ...unknown });
  const forgotten = await settledJob(store, { ...heldUnknown, outcomeUnknown: false });
  const hasFailed = await settledJob(store, exhausted);
  const ids = [isHeld, unknownEnd, forgotten, hasFailed];
  t.same(
    (await retry(store, ids, { freshKey: true })).map(({ kind }) => kind),
    ['outcome_unknown', 'outcome_unknown', 'outcome_unknown', 'retried'],
  );
  const fresh = await claimOne(store);
  t.match(fresh, strictly({ jobId: hasFailed, freshKeys: 1, firstSentAgeMs: null }));
  await store.settle([fresh], exhausted);
  await retry(store, [hasFailed]);
  const same = await claimOne(store);
  t.equal(same.freshKeys, 1, 'it stays the same until the next wish');
  t.ok(same.firstSentAgeMs !== null);
});

t.test(
  'the age of the key counts from the decision, unless nobody knows what the calls of an ended job did',
  async (t) => {
    const store = await useApiClaims(t);
    const isHeld = await settledJob(store, heldUnknown);
    const hasFailed = await settledJob(store, exhausted);
    const unknownEnd = await settledJob(store, { ...exhausted, ...unknown });
    for (const id of [isHeld, hasFailed, unknownEnd]) await ageKey(store, id, 3 * dayMs);
    await retry(store, [isHeld, hasFailed, unknownEnd]);
    const ages = new Map((await store.claimAll(10)).map(({ jobId, firstSentAgeMs }) => [jobId, firstSentAgeMs!]));
    t.ok(ages.get(isHeld)! < dayMs, 'a person has said so');
    t.ok(ages.get(hasFailed)! < dayMs);
    t.ok(ages.get(unknownEnd)! > 2 * dayMs, 'it is held by the check before a send');
    t.same(
      await store.database.query(
        `select bool_and(first_sent_at < clock_timestamp() - interval '2 days') as "true" from sluice.running_jobs`,
      ),
      [{ true: true }],
      'when it was first sent stays on record',
    );
  },
);

t.test('a key that was forgotten is taken again; where another job has it, the old one stays', async (t) => {
  const store = await useApiClaims(t, { breaks: ['job_of_a_key'] });
  const { items } = submissionOf([
    { idempotency_key: 'mine', body: { amount: 5 }, headers: { 'X-A': 'b' } },
    { idempotency_key: 'theirs', body_text: 'as it is' },
  ]);
  const intake = () =>
    insertBatch(store.database, {
      tenant: 'default',
      correlationId: null,
      requestKey: null,
      callback: null,
      items,
    });
  await intake();
  const jobs = await store.claimAll(10);
  await store.settle(jobs, exhausted);
  const idOf = (key: string) => jobs.find(({ idempotencyKey }) => idempotencyKey === key)!.jobId;
  await store.database.query('delete from sluice.idempotency_keys');
  await store.database.query('update sluice.batches set keys_gone = true');
  await store.database.query(
    `insert into sluice.idempotency_keys (tenant, key, fingerprint, job_id)
     select 'default', 'theirs', '\\x00', id from sluice.jobs where idempotency_key = 'mine'`,
  );
  t.same(await retry(store, [idOf('mine'), idOf('theirs')]), [
    { kind: 'retried', from: 'failed' },
    { kind: 'key_taken' },
  ]);
  t.same(await store.database.query('select keys_gone from sluice.batches'), [{ keys_gone: false }]);
  const again = await intake();
  t.same(
    again!.items.map(({ verdict }) => verdict),
    ['duplicate', 'conflict'],
    'the request is known as the same one',
  );
});

t.test('forgotten keys are taken again by the page, and a shared key by one job', async (t) => {
  const store = await useApiClaims(t);
  await store.addJobs({ count: 20 });
  const jobs = await store.claimAll(20);
  await store.settle(jobs, exhausted);
  const ids = jobs.map(({ jobId }) => jobId);
  await store.database.query('delete from sluice.idempotency_keys');
  await store.database.query(`update sluice.jobs set idempotency_key = 'shared' where id = any ($1)`, [ids.slice(-2)]);
  const statements = t.capture(pg.Client.prototype, 'query', pg.Client.prototype.query);
  await retry(store, ids.slice(0, 1), { dryRun: true });
  const forOne = statements().length;
  for (const dryRun of [true, false]) {
    const kinds = (await retry(store, ids, { dryRun })).map(({ kind }) => kind);
    if (dryRun) t.equal(statements().length, forOne);
    t.same(kinds.sort(), ['key_taken', ...Array(19).fill('retried')]);
  }
});

t.test('of two at the same time, one sends it on its way', async (t) => {
  const store = await useApiClaims(t);
  const id = await settledJob(store, exhausted);
  const kinds = (await Promise.all([retry(store, [id]), retry(store, [id]), retry(store, [id])])).flat();
  t.same(kinds.map(({ kind }) => kind).sort(), ['elsewhere', 'elsewhere', 'retried']);
});

t.test('a job that is retried after its batch was cancelled goes on like any other', async (t) => {
  const store = await useApiClaims(t);
  const id = await settledJob(store, exhausted);
  await store.database.query('update sluice.batches set cancelled_at = clock_timestamp()');
  await retry(store, [id]);
  await store.settle([await claimOne(store)], { ...exhausted, next: { kind: 'ready' } });
  t.equal((await claimOne(store)).jobId, id);
});

t.test('a key that is taken again recognises its item, also with bytes or long numbers', async (t) => {
  const bodies = [
    '"body_base64":"AAEC"',
    '"body":[1290384756102938477]',
    '"body":1.123456789012345678',
    '"body":1e400',
  ];
  for (const body of bodies) {
    await t.test(body, async (t) => {
      const store = await useApiClaims(t, { breaks: ['job_of_a_key'] });
      const intake = async (member: string) => {
        const text = `{"items":[{"idempotency_key":"k","upstream":"api","path":"/",${member}}]}`;
        const batch = { ...readSubmission(text).submission, tenant: 'default', requestKey: null };
        return (await insertBatch(store.database, batch))!.items[0]!;
      };
      const { jobId } = await intake(body);
      await store.settle(await store.claimAll(10), exhausted);
      await store.database.query('delete from sluice.idempotency_keys');
      t.same(await retry(store, [jobId!]), [{ kind: 'retried', from: 'failed' }]);
      t.equal((await intake(body)).verdict, 'duplicate');
      t.equal((await intake('"body":1.123456789012345679')).verdict, 'conflict');
    });
  }
});
