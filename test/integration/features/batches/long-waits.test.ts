/** A spent quota and failing lookups get advice and a conclusion. Waits with a known end get no conclusion. */
import t, { type Test } from 'tap';
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { storeCallbacks } from '../../../../src/features/submit/callbacks.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { testLogger } from '../../../support/log.ts';
import { created, findsAll, listing, lookup, order } from '../../../support/looked-up-jobs.ts';
import { accepted, following } from '../../../support/operations.ts';
import { lost, type Respond, response } from '../../../support/packed-jobs.ts';
import { containing, strictly } from '../../../support/patterns.ts';

const message = 'Monthly quota exceeded';
const spent = response(429, { message });
const orders = (count: number, fields = {}) => Array.from({ length: count }, (_, n) => order(`k${n}`, fields));

async function setup(t: Test, upstream = {}) {
  const definition = { idempotency_header: 'Idempotency-Key', retry: {}, outage: {}, ...upstream };
  const store = await useAdvisedJobs(t, definition, { app: { signsCallbacks: true } });
  await store.inject('PUT', '/admin/queues/line', { ordering: 'fifo' });
  return {
    ...store,
    /** Workers look for jobs every five minutes. */
    async during(minutes: number, respond: Respond) {
      for (let passed = 0; passed < minutes; passed += 5) await store.after(300, respond, 3);
    },
    /** A poll may reuse the last one for five seconds. */
    async look(name = 'k0') {
      await passTime(store, 5_000);
      return store.poll(name);
    },
  };
}

for (const [what, count, fields, respond, upstream] of [
  ['a lone job', 1, {}, spent, {}],
  ['more jobs than a poll reads', 2_100, {}, spent, {}],
  ['a FIFO lane', 30, { queue: 'line' }, spent, {}],
  ['an ordering key', 30, { ordering_key: 'k' }, spent, {}],
  ['a short Retry-After', 30, {}, response(429, { message }, { 'retry-after': '60' }), {}],
  ['403s for three jobs', 3, {}, response(403, { message }), {}],
  ['403s for an ordering key', 30, { ordering_key: 'k' }, response(403, { message }), {}],
  ['an outage of 403s', 300, {}, response(403, { message }), {}],
] as const) {
  t.test(`a spent quota concludes after an hour, and a success ends that: ${what}`, async (t) => {
    const s = await setup(t, upstream);
    await s.add(...orders(count, fields));
    for (let calls = 0; calls < 8; calls += 1) await s.after(20, respond);
    await s.during(55, respond);
    t.equal((await s.look()).conclusion, null);
    await s.during(30, respond);
    const poll = await s.look();
    t.hasStrict(poll, { status: 'processing', conclusion: 'action_required', only_failing: true });
    const title = /^api has refused every call since .* with 4\d\d: "Monthly quota exceeded"$/;
    t.match(poll.problems, strictly([{ kind: 'cooling', needs_action: true, title, advice: /quota/ }]));
    t.strictSame(await s.advised('k0'), [], 'no program cancels a good job');
    await refreshSnapshot(s.database, null);
    const { body: overview } = await s.get('/admin/overview');
    t.hasStrict(
      overview,
      { status: 'action', problems: [{ kind: 'cooling', needs_action: true }] },
      'both views agree',
    );
    const explained = await s.job(`k${count - 1}`, '/explain');
    t.notMatch(JSON.stringify([poll, explained]), /partition_key, and|only one endpoint|"even\\"/);
    await s.after(1_000, created, 1);
    t.not((await s.look()).conclusion, 'action_required');
  });
}

t.test('the cause of an outage of 403s quotes the API', async (t) => {
  const s = await setup(t);
  await s.add(...orders(30));
  await s.after(0, response(403, { message }), 20);
  const cause = 'api is down: many calls in a row have failed (403: Monthly quota exceeded).';
  t.hasStrict((await s.look()).condition, { state: 'outage', cause });
});

for (const [what, count, fields] of [
  ['a lone job', 1, {}],
  ['a FIFO lane', 30, { queue: 'line' }],
] as const) {
  t.test(`403s that begin no outage get the advice for a quota, and no cancel: ${what}`, async (t) => {
    const s = await setup(t);
    await s.add(...orders(count, fields));
    await s.during(85, response(403, { message }));
    const title = containing(`keep failing with 403: "${message}"`);
    const advice = /^Its quota is probably spent/;
    t.match(await s.look(), strictly({ conclusion: 'action_required', problems: [{ title, advice }] }));
    t.strictSame(await s.advised('k0'), [], 'no program cancels a good job');
    t.match((await s.poll('k0', '/failures')).failing, strictly([{ advice }]));
    await s.after(1_000, created, 1);
    t.not((await s.look()).conclusion, 'action_required');
  });
}

t.test('beside a job that waits for a quota, the cancel is for the bad record', async (t) => {
  const s = await setup(t);
  await s.add(order('k0'), order('bad'), order('good'));
  const refuse = (names: string) => (names === 'bad' ? response(500) : response(403, { message }));
  await s.during(85, ({ names }) => (names === 'good' ? response(201) : refuse(names)));
  await s.look();
  t.strictSame((await s.advised('k0'))!.sort(), ['not_wanted: cancel bad', 'record_exists: receipts bad']);
});

for (const words of [message, 'Daily export limit reached']) {
  t.test(`jobs that gave up on a spent quota get no rule that would pause all jobs: ${words}`, async (t) => {
    const s = await setup(t, { retry: { max_attempts: 1, max_throttles: 1 }, outage: null });
    await s.add(...orders(6));
    await s.during(20, response(403, { message: words }));
    const poll = await s.look();
    const failures = await s.poll('k0', '/failures');
    t.equal(poll.jobs.failed, 6);
    t.notMatch(JSON.stringify([poll, failures, await s.job('k0')]), /then\\?":\\?"throttle/);
  });
}

t.test('a 403 for a spent quota that the API replays ends its job', async (t) => {
  const s = await setup(t);
  await s.add(order('k0'));
  await s.during(10, response(403, { message }, { 'idempotent-replayed': 'true' }));
  t.hasStrict(await s.job('k0'), { state: 'failed', reason: 'throttled_too_long' });
});

t.test('a job without retry time spends throttles on a spent quota, until it has none left', async (t) => {
  const s = await setup(t, { retry: { max_attempts: 1, max_throttles: 2 } });
  await s.add(order('k0'));
  await s.during(20, response(403, { message }));
  t.hasStrict(await s.job('k0'), { state: 'failed', reason: 'throttled_too_long' });
});

t.test('a batch that has had no call counts its own hour, and gets its callback once', async (t) => {
  const s = await setup(t);
  await s.add(...orders(300));
  await s.during(70, spent);
  await s.putUpstream('app', { base_url: 'https://app.example.test', paused: true });
  const callback = { upstream: 'app', path: '/hook', events: ['needs_action'] };
  const { batch_id } = (await s.post({ defaults: { upstream: 'api' }, callback, items: [order('late')] })).body;
  const seen = [];
  for (const minutes of [55, 10, 10]) {
    await s.during(minutes, spent);
    const { conclusion, problems } = (await s.get(`/v1/batches/${batch_id}`)).body;
    seen.push([conclusion, problems[0].kind, await storeCallbacks(s.database, testLogger())]);
  }
  t.strictSame(seen, [
    [null, 'cooling', 0],
    ['action_required', 'cooling', 1],
    ['action_required', 'cooling', 0],
  ]);
  t.match(
    (await s.get('/admin/overview')).body.problems.find(({ kind }) => kind === 'cooling').advice,
    /probably spent/,
  );
});

for (const [what, fields] of [
  ['a job for another API', { upstream: 'other' }],
  ['a job for later', { run_at: '2999-01-01T00:00:00Z' }],
] as const) {
  t.test(`${what} keeps the batch going, but the poll names the quota`, async (t) => {
    const s = await setup(t);
    await s.putUpstream('other', { base_url: 'https://other.example.test' });
    await s.inject('PUT', '/admin/rate-limits/own', { limit: 1, per: 86_400, upstreams: ['other'] });
    await s.add(order('first', { upstream: 'other' }));
    await s.after(0, created);
    await s.add(...orders(3), order('last', fields));
    await s.during(90, spent);
    t.match(await s.look(), strictly({ conclusion: null, problems: [{ kind: 'cooling', needs_action: true }] }));
  });
}

const reset = { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset': '36000' };
for (const [what, respond] of [
  ['a Retry-After', response(429, { message }, { 'retry-after': '36000' })],
  ['the headers of a 429', response(429, { message }, reset)],
  ['the headers of a success', response(201, {}, reset)],
] as const) {
  t.test(`a reset in ${what} gets advice at once, and no conclusion`, async (t) => {
    const s = await setup(t, { rate_headers: 'delta' });
    await s.add(...orders(30));
    await s.after(0, respond, 1);
    const problems = [{ kind: 'cooling', needs_action: false, title: /^api takes no calls until /, advice: /resume/ }];
    t.match(await s.look(), strictly({ conclusion: null, problems }));
    await s.during(90, spent);
    t.match(await s.look(), strictly({ conclusion: null, problems }));
    await s.after(36_000, spent, 1);
    t.equal((await s.look()).conclusion, null, 'the reset may be a moment late');
    await s.send('/admin/upstreams/api/resume');
    await s.after(1, created, 1);
    t.equal((await s.look()).problems, undefined);
  });
}

for (const [what, headers] of [
  ['a Retry-After of ten minutes', { 'retry-after': '600' }],
  ['a reset that "auto" tests every five minutes', reset],
] as const) {
  t.test(`${what} gets advice after hours of refusals, and no conclusion`, async (t) => {
    const s = await setup(t, { rate_headers: 'auto' });
    await s.add(...orders(30));
    await s.during(160, response(429, { message }, headers));
    t.match(await s.look(), strictly({ conclusion: null, problems: [{ kind: 'cooling', advice: /probably spent/ }] }));
  });
}

t.test('a success starts the hour anew', async (t) => {
  const s = await setup(t);
  await s.add(...orders(30));
  await s.during(55, spent);
  await s.after(300, created, 1);
  await s.during(55, spent);
  const poll = await s.look();
  t.equal(poll.conclusion, null);
  t.notMatch(JSON.stringify(poll.problems), /cooling/);
});

t.test('the polls of a running operation never count', async (t) => {
  const s = await setup(t, following());
  await s.add(order('k0'));
  await s.after(0, accepted);
  for (const respond of [response(500), spent]) {
    await s.during(90, respond);
    t.hasStrict(await s.look(), { status: 'processing', conclusion: null });
  }
});

for (const [what, respond, cause] of [
  ['a 500', response(500), 'with 500'],
  ['no response', lost, 'without a response'],
] as const) {
  t.test(`lookups that get ${what} conclude as calls do`, async (t) => {
    const s = await setup(t, { idempotency_header: null, lookups: [lookup] });
    await s.lose(order('k0'));
    await s.during(55, respond);
    t.equal((await s.look()).conclusion, null);
    await s.during(25, respond);
    const { conclusion, problems } = await s.look();
    t.equal(conclusion, 'action_required');
    const title = containing(`The lookups for "k0" keep failing ${cause}`);
    t.match(problems, strictly([{ kind: 'failing', needs_action: true, title, advice: /may have taken effect/ }]));
    t.notMatch(problems[0].advice, /replaces/);
    await s.after(1_000, findsAll);
    t.equal((await s.look()).conclusion, 'success');
  });
}

t.test('lookups that wait for absent_after_s do not count', async (t) => {
  const s = await setup(t, { idempotency_header: null, lookups: [{ ...lookup, absent_after_s: 20_000 }] });
  await s.lose(order('k0'));
  await s.during(80, response(500));
  await s.after(1_000, listing());
  t.hasStrict(await s.look(), { status: 'processing', conclusion: null });
});

t.test('a long Retry-After of a 503 gets no advice about a quota', async (t) => {
  const s = await setup(t);
  await s.add(...orders(30));
  await s.after(0, response(503, {}, { 'retry-after': '7200' }), 1);
  t.match(await s.look(), strictly({ problems: [{ kind: 'cooling', advice: /If the API is back before that/ }] }));
});
