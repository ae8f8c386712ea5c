/** Failures over HTTP: dead letters and failures of a batch, by cause, and what a person does about many of them. */

import t, { type Test } from 'tap';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { type SettleRow, settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { actOnFailures } from '../../../../src/features/failures/failures.ts';
import { retryAction } from '../../../../src/features/failures/retry-action.ts';
import { heldUnknown, newWorker, settleRow, workerByHand } from '../../../support/claims.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { type Answer, type Intake, useIntake } from '../../../support/intake.ts';
import { exhausted, refused } from '../../../support/ordered-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

// biome-ignore lint/suspicious/noExplicitAny: JSON of any shape, compared by the tests.
type Json = any;

interface Setup extends Intake {
  /** Accepts the key, and ends its job like this. Gives the ids of job and batch. */
  dead(key: string, fields: Partial<SettleRow>, more?: object): Promise<{ job: string; batch: string }>;
  keys(query?: string): Promise<string[]>;
  send(body: object, path?: string): Promise<Answer<Json>>;
  stateOf(job: string): Promise<string>;
}

async function setup(t: Test): Promise<Setup> {
  const intake = await useIntake(t);
  await intake.putUpstream('mail');
  await intake.putQueue('slow', {});
  const worker = await workerByHand(intake.database);
  return {
    ...intake,
    async dead(key, fields, more = {}) {
      const { body } = await intake.post({
        defaults: { upstream: 'api', path: '/x' },
        items: [{ idempotency_key: key, ...more }],
      });
      await worker.work(10, fields);
      return { job: body.items[0]!.job_id!, batch: body.batch_id };
    },
    async keys(query = '') {
      const { body } = await intake.get<Json>(`/admin/dead-letter?${query}`);
      return body.items.map((item: Json) => item.idempotency_key);
    },
    send: (body, path = '/admin/dead-letter/redrive') => intake.request('POST', path, body),
    stateOf: async (job) => (await intake.get<Json>(`/v1/jobs/${job}`)).body.state,
  };
}

t.test('failed and held jobs are listed, newest first, and narrowed by each filter', async (t) => {
  const { dead, keys, get } = await setup(t);
  await dead('fine', {});
  const { batch } = await dead('a', exhausted);
  await dead('b', refused, { upstream: 'mail' });
  await dead('c', heldUnknown, { queue: 'slow' });
  t.same(await keys(), ['c', 'b', 'a']);
  t.same(await keys('state=failed'), ['b', 'a']);
  t.same(await keys('state=held'), ['c']);
  t.same(await keys('reason=rejected_by_upstream'), ['b']);
  t.same(await keys('upstream=mail'), ['b']);
  t.same(await keys('queue=slow&state=held'), ['c']);
  t.same(await keys(`batch_id=${batch}`), ['a']);
  const first = (await get<Json>('/admin/dead-letter?limit=2')).body;
  t.same(await keys(`limit=2&cursor=${first.next_cursor}`), ['a']);
  t.match(first.items[1], strictly({ state: 'failed', reason: 'rejected_by_upstream', response: { status: 422 } }));
  for (const query of ['state=cancelled', 'batch_id=x', 'key=a']) {
    t.equal((await get(`/admin/dead-letter?${query}`)).status, 400, query);
  }
});

t.test('a redrive by filter takes what it fits, keeps keys, and says how many', async (t) => {
  const { dead, send, keys, stateOf } = await setup(t);
  const a = await dead('a', exhausted);
  const b = await dead('b', refused, { upstream: 'mail' });
  const c = await dead('c', heldUnknown);
  t.match(
    await send({ filter: { reason: 'attempts_exhausted' } }),
    strictly({ status: 200, body: { redriven: 1, skipped: 0 } }),
  );
  t.match(await send({ filter: { queue: 'none' } }), strictly({ status: 200, body: { redriven: 0, skipped: 0 } }));
  t.same((await send({ filter: { status: 422 }, dry_run: true })).body, {
    redriven: 1,
    skipped: 0,
    by_state: { failed: 1 },
  });
  t.same((await send({ filter: { status: 500 }, dry_run: true })).body, { redriven: 0, skipped: 0, by_state: {} });
  t.same([await stateOf(a.job), await stateOf(b.job)], ['ready', 'failed']);
  t.match(await send({ filter: {} }), strictly({ status: 422, body: { code: 'empty_filter' } }));
  t.hasStrict((await send({ filter: {}, all: true, dry_run: true })).body, {
    in_doubt: 1,
    redriven: 1,
    skipped: 1,
    by_state: { failed: 1 },
  });
  t.same(await keys(), ['c', 'b'], 'a dry run only counts');
  t.match(await send({ filter: {}, all: true }), strictly({ status: 200, body: { redriven: 1, skipped: 1 } }));
  t.same(await keys(), ['c']);
  t.equal(await stateOf(c.job), 'held');
});

t.test(
  'by ids: those that are not dead letters are skipped; with fresh keys those whose outcome is unknown',
  async (t) => {
    const { dead, send, stateOf, submit } = await setup(t);
    const a = await dead('a', exhausted);
    const b = await dead('b', heldUnknown);
    const [waiting] = await submit([{ idempotency_key: 'w' }]);
    const ids = [a.job, b.job, b.job, waiting!.job_id, '01890000-0000-7000-8000-000000000000'];
    t.match(
      await send({ job_ids: ids, fresh_key: true }),
      strictly({ status: 200, body: { redriven: 1, skipped: 3 } }),
    );
    t.same([await stateOf(a.job), await stateOf(b.job)], ['ready', 'held']);
    t.match(await send({ job_ids: ids }), strictly({ body: { redriven: 1, skipped: 3 } }));
  },
);

t.test('a cancelled job is no dead letter', async (t) => {
  const { submit, send, app, keys } = await setup(t);
  const [item] = await submit([{ idempotency_key: 'a' }]);
  await app.app.inject({ method: 'POST', url: `/v1/jobs/${item!.job_id}/cancel` });
  t.same(await keys(), []);
  t.match(await send({ job_ids: [item!.job_id] }), strictly({ body: { redriven: 0, skipped: 1 } }));
});

t.test('more than one step takes; of another tenant nothing', async (t) => {
  const { database, submit, send, keys } = await setup(t);
  await submit(Array.from({ length: 450 }, (_, i) => ({ idempotency_key: `k${i}` })));
  await database.query(
    `with gone as (delete from sluice.ready_jobs returning job_id)
     insert into sluice.done_jobs (job_id, state, ended_at) select job_id, 'failed', clock_timestamp() from gone`,
  );
  t.has(await actOnFailures({ database }, 'other', {}, retryAction({}), false), { changed: 0, skipped: 0 });
  t.same((await send({ filter: { state: 'failed' } })).body, { redriven: 450, skipped: 0, by_state: { failed: 450 } });
  t.same(await keys(), []);
});

t.test('either a filter or ids, and nothing else', async (t) => {
  const { send } = await setup(t);
  const id = '01890000-0000-7000-8000-000000000000';
  t.match(await send({}), strictly({ status: 422, body: { code: 'empty_filter' } }));
  t.match(await send({ all: true }), strictly({ status: 200, body: { redriven: 0, skipped: 0 } }));
  for (const body of [
    { filter: {}, job_ids: [id] },
    { job_ids: [] },
    { job_ids: ['x'] },
    { filter: { key: 'a' } },
    { filter: {}, x: 1 },
  ]) {
    t.match(await send(body), strictly({ status: 400, body: { code: 'invalid_request' } }), JSON.stringify(body));
  }
});

/** Refused by the upstream with this message. */
const refusedWith = (message: string) => ({ ...refused, excerpt: JSON.stringify({ error: { message } }) });

t.test('failures are grouped by cause, with the words of the upstream, the largest group first', async (t) => {
  const { dead, get, database } = await setup(t);
  await dead('fine', {});
  const first = await dead('a', refusedWith('Unknown country'));
  const oldest = await dead('b', refusedWith('VAT id BAD3 is not valid'));
  await passTime({ database }, 1);
  await dead('c', refusedWith('VAT id BAD17 is not valid'));
  await dead('d', { ...heldUnknown, excerpt: null, error: 'no answer within 15000 ms' });
  await dead('e', refusedWith('Unknown country'), { upstream: 'mail' });
  const { items } = (await get<Json>('/admin/dead-letter/groups')).body;
  t.match(
    items[0],
    strictly({
      upstream: 'api',
      reason: 'rejected_by_upstream',
      status: 422,
      message: 'VAT id BAD3 is not valid',
      jobs: 2,
      job_id: oldest.job,
    }),
  );
  t.ok(items[0].first_at < items[0].last_at);
  t.same(
    items
      .slice(1)
      .map((group: Json) => [group.upstream, group.reason, group.message, group.jobs])
      .sort(),
    [
      ['api', 'outcome_unknown', 'no answer within 15000 ms', 1],
      ['api', 'rejected_by_upstream', 'Unknown country', 1],
      ['mail', 'rejected_by_upstream', 'Unknown country', 1],
    ],
  );
  const ofBatch = (await get<Json>(`/v1/batches/${first.batch}/failures`)).body.items;
  t.match(ofBatch, strictly([{ message: 'Unknown country', jobs: 1, job_id: first.job }]));
  t.equal(ofBatch.length, 1);
});

t.test('a dismissed job keeps its state, and is retried only by itself', async (t) => {
  const { dead, send, keys, get, submit } = await setup(t);
  const a = await dead('a', exhausted);
  const b = await dead('b', heldUnknown);
  const [waiting] = await submit([{ idempotency_key: 'w' }]);
  const ids = [a.job, b.job, waiting!.job_id];
  t.same((await send({ job_ids: ids, dry_run: true }, '/admin/dead-letter/dismiss')).body, {
    dismissed: 2,
    skipped: 1,
  });
  t.same((await send({ job_ids: ids }, '/admin/dead-letter/dismiss')).body, { dismissed: 2, skipped: 1 });
  t.same(await keys(), []);
  t.same((await get<Json>('/admin/dead-letter/groups')).body.items, []);
  t.same((await send({ job_ids: ids })).body, { redriven: 0, skipped: 3, by_state: {} });
  t.same((await send({}, `/v1/batches/${a.batch}/retry`)).body, { retried: 0, skipped: 0, by_state: {} });
  t.match((await get<Json>(`/v1/jobs/${b.job}`)).body, strictly({ state: 'held', dismissed_at: String }));
  t.match(
    await send({}, `/v1/jobs/${a.job}/dismiss`),
    strictly({
      status: 200,
      body: { state: 'failed', dismissed_at: String },
    }),
  );
  t.match(await send({}, `/v1/jobs/${waiting!.job_id}/dismiss`), strictly({ status: 409, body: { state: 'ready' } }));
  t.match(
    await send({}, `/v1/jobs/${a.job}/retry`),
    strictly({ status: 200, body: { state: 'ready', dismissed_at: null } }),
  );
});

t.test('a batch retries and dismisses the failures behind its items, also those of duplicates', async (t) => {
  const { dead, send, get, post, stateOf, app } = await setup(t);
  const a = await dead('a', refused);
  const b = await dead('b', heldUnknown);
  const other = await dead('other', refused);
  const items = ['a', 'b', 'c', 'a'].map((key) => ({ idempotency_key: key }));
  const { body } = await post({ defaults: { upstream: 'api', path: '/x' }, items });
  const c = body.items[2]!.job_id!;
  await app.app.inject({ method: 'POST', url: `/v1/jobs/${c}/cancel` });
  const batch = `/v1/batches/${body.batch_id}`;
  const { items: groups } = (await get<Json>(`${batch}/failures`)).body;
  t.same(groups.map((group: Json) => [group.reason, group.jobs]).sort(), [
    ['cancelled', 1],
    ['outcome_unknown', 1],
    ['rejected_by_upstream', 1],
  ]);
  t.hasStrict((await send({ dry_run: true }, `${batch}/retry`)).body, {
    in_doubt: 1,
    retried: 1,
    skipped: 2,
    by_state: { failed: 1 },
  });
  t.same((await send({ filter: { status: 422 } }, `${batch}/retry`)).body, {
    retried: 1,
    skipped: 0,
    by_state: { failed: 1 },
  });
  t.same((await send({ filter: { state: 'held' } }, `${batch}/dismiss`)).body, { dismissed: 1, skipped: 0 });
  t.same((await send({ filter: { state: 'cancelled' } }, `${batch}/retry`)).body, {
    retried: 1,
    skipped: 0,
    by_state: { cancelled: 1 },
  });
  t.same(await Promise.all([a.job, b.job, c, other.job].map(stateOf)), ['ready', 'held', 'ready', 'failed']);
  t.equal((await send({}, `/v1/batches/${a.job}/retry`)).status, 404);
});

t.test('a filter selects the jobs that a group shows, and no other group', async (t) => {
  const { dead, send, post, get, keys } = await setup(t);
  const a = await dead('a', refusedWith('VAT id BAD3 is not valid'));
  await dead('b', refusedWith('VAT id BAD17 is not valid'));
  const c = await dead('c', refusedWith('Unknown country'));
  await dead('d', { ...heldUnknown, status: 200 });
  const items = ['a', 'b', 'c', 'd'].map((key) => ({ idempotency_key: key }));
  const batch = `/v1/batches/${(await post({ defaults: { upstream: 'api', path: '/x' }, items })).body.batch_id}`;
  for (const path of [`${batch}/dismiss`, '/admin/dead-letter/dismiss']) {
    t.equal((await send({ filter: { like_job: a.job }, dry_run: true }, path)).body.dismissed, 2);
    t.equal((await send({ filter: { status: 200 }, dry_run: true }, path)).body.dismissed, 1, 'the held job');
  }
  const list = () => get<{ items: Array<{ idempotency_key: string }> }>(`/v1/jobs?like_job=${a.job}`);
  t.same(
    (await list()).body.items.map((job) => job.idempotency_key),
    ['b', 'a'],
  );
  t.equal((await send({ filter: { like_job: a.job } })).body.redriven, 2);
  t.equal((await list()).status, 404);
  t.equal((await send({ filter: { like_job: a.job } })).status, 404, 'the example is no longer a failure');
  t.same(await keys(), ['d', 'c']);
  const one = `/v1/jobs/${c.job}/dismiss`;
  t.has((await send({ dry_run: true }, one)).body, { dismissed: 1, skipped: 0, dismissed_at: null });
  t.has((await send({}, one)).body, { dismissed: 1, skipped: 0 });
  t.has((await send({}, one)).body, { dismissed: 0, skipped: 1 });
});

t.test('one cause is one group whatever value its message has, and its retry selects only its jobs', async (t) => {
  const { post, get, send, keys, database } = await setup(t);
  // `%` stands for each of the values. A job sends its value only if the message has `%sent`.
  const causes = {
    '"%" is not a valid email': ['ada.example.com', 'bob', '', 'c d@x'],
    '"%" is not a valid phone': ['none', '+1 555'],
    "Can't find '%' in the team's list": ["O'Brien", 'Ada'],
    'No tag “%”': ['red', 'blue'],
    '% is taken.': ['ada@example.com', 'b+c@x.example', 'https://x.example/a?b', 'shop.example.org'],
    'No such customers: %': ['cus_AbcDefGhiJkl', 'cus_17', '1, 2, 3'],
    'We do not ship to %sent.': ['Peru', 'New Zealand', '12 Main St., Rome', '東京'],
    'items.%.email: is blank': ['0', '12'],
    'items.%.name: is blank': ['0'],
    '"city" is required': [''],
    '"zip" is required': [''],
    "Unknown field 'city'": [''],
    "Unknown field 'zip'": [''],
    "'email' cannot be '%'": ['a', 'b'],
    "'name' cannot be '%'": ['a'],
    "'city' must not be empty": [''],
    "'zip' must not be empty": [''],
    'Failed: "Insufficient funds"': [''],
    'Failed: "Account closed"': [''],
    'Failed: "card_declined"': [''],
    'Failed: "expired_card"': [''],
    'No plan "%sent"': ['gold_plus', 'Small team'],
    'Failed: "CARD_DECLINED"': [''],
    'Failed: "the card has expired"': [''],
    'Failed: "the bank is closed"': [''],
    '{"why":"locked","id":%}': ['1', '2'],
    '{"why":"gone","id":%}': ['1'],
    权限不足: [''],
    余额不足: [''],
  };
  const cases = Object.entries(causes).flatMap(([cause, values]) =>
    values.map((value) => ({
      cause,
      message: cause.replace(/%(sent)?/, value),
      body: { email: 'is', name: cause.includes('%sent') ? value : null },
    })),
  );
  const items = cases.map(({ body }, n) => ({ idempotency_key: `${n}`, body }));
  await post({ defaults: { upstream: 'api', path: '/x' }, items });
  const workerId = await newWorker(database);
  const excerptOf = (key: string) => JSON.stringify({ errors: [{ message: cases[Number(key)]!.message }] });
  for (let ended = 0; ended < cases.length;) {
    const { jobs } = await claimJobs(database, { workerId, slots: 100 });
    ended += jobs.length;
    await settleJobs(
      database,
      workerId,
      jobs.map((job) => settleRow(job, { ...refused, excerpt: excerptOf(job.idempotencyKey) })),
    );
  }
  const groups: Json[] = (await get<Json>('/admin/dead-letter/groups')).body.items;
  const causeOf = (group: Json) => cases.find(({ message }) => message === group.message)?.cause;
  t.strictSame(
    groups.map((group) => [causeOf(group), group.jobs]).sort(),
    Object.entries(causes)
      .map(([cause, values]) => [cause, values.length])
      .sort(),
  );
  await send({ filter: { like_job: groups[0].job_id } });
  const others = cases.flatMap(({ cause }, n) => (cause === causeOf(groups[0]) ? [] : [`${n}`]));
  t.strictSame((await keys('limit=100')).sort(), others.sort());
});
