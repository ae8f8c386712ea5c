/** The `problems` of a poll: one entry for each cause, with its title, its step and its requests. */
import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import type { BatchProblem } from '../../../../src/clients/library/generated/api-types.ts';
import { fn } from '../../../../src/db/functions.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { lost, response } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';

const many = (prefix: string, count: number, fields = {}) =>
  Array.from({ length: count }, (_, n) => order(`${prefix}-${n}`, fields));
const refusal = (message: string, status = 422) => response(status, { error: message });
const postcode = refusal('The postcode is unknown');
const later = { run_at: '2099-01-01T00:00:00Z' };

async function setup(t: Test, upstream = {}) {
  const store = await useAdvisedJobs(t, upstream);
  const problems = async (name: string): Promise<BatchProblem[]> => (await store.poll(name)).problems ?? [];
  return {
    ...store,
    problems,
    titles: async (name: string) => (await problems(name)).map(({ title }) => title),
    counts: async (name: string) => (await problems(name)).map(({ kind, jobs }) => `${kind} ${jobs}`),
    /** The actions of each entry, such as `retry cancel`. */
    actions: async (name: string) =>
      (await problems(name)).map(({ advised_requests }) =>
        advised_requests.map(({ path }) => /(\w+)(\?.*)?$/.exec(path)![1]).join(' '),
      ),
    /** Makes all calls that can start. Each gets the response for the start of its key, or else a 201. */
    async respond(responses: Record<string, typeof lost>) {
      while ((await store.work(({ names }) => responses[names.split('-')[0]!] ?? created, 200)).length > 0);
    },
    async take({ advised_requests: [request] }: BatchProblem) {
      t.equal((await store.inject(request!.method, request!.path, request!.body, request!.headers)).statusCode, 200);
    },
  };
}

t.test('a batch with four problems lists each with its cause, the largest first', async (t) => {
  const s = await setup(t);
  const items = [many('good', 71), many('bad', 25), many('odd', 3), many('lost', 1), many('x', 8, { run_at: 'soon' })];
  await s.add(...items.flat());
  await s.respond({ bad: postcode, odd: response(200, { ok: false, error: 'no such channel' }), lost });
  const poll = await s.poll('bad-0');
  const [failed, rejected, suspect, held] = poll.problems as [BatchProblem, BatchProblem, BatchProblem, BatchProblem];
  t.strictSame(
    poll.problems.map(({ kind, needs_action, jobs }) => [kind, needs_action, jobs]),
    [
      ['failed', true, 25],
      ['not_accepted', true, 8],
      ['suspect_successes', true, 3],
      ['held', true, 1],
    ],
  );
  t.equal(failed.title, '25 jobs failed with 422: "The postcode is unknown"');
  t.match(rejected.title, /^8 items were rejected for run_at: "/);
  t.equal(suspect.title, '3 jobs got a 200 that reads like an error: "no such channel"');
  t.strictSame([held.title, held.job_id], ['1 job is held without a response: "reset"', s.ids.get('lost-0')]);
  t.strictSame(await s.actions('bad-0'), ['retry', '', '', 'receipts retry']);
  for (const { advice } of [failed, rejected, suspect]) t.ok(advice.split(' ').length <= 60, advice);
  for (const { advice } of poll.problems) t.notMatch(advice, /(POST|PUT) \/(v1|admin)/);
  for (const warning of ['An absence proves nothing before 20', 'that it exists proves nothing', 'send nothing'])
    t.ok(held.advice.includes(warning), warning);

  t.strictSame([poll.conclusion, poll.advised_requests], ['action_required', held.advised_requests]);
  t.equal(poll.advice, `${held.title}. ${held.advice} ${failed.title}. ${rejected.title}. ${suspect.title}.`);
  const groups = await s.poll('bad-0', '/failures');
  t.strictSame(
    [groups.items[0], groups.refused[0], groups.suspects[0], await s.job('lost-0', '/explain')].map(
      (each) => each.advice,
    ),
    poll.problems.map(({ advice }) => advice),
    'each view has the same words',
  );
});

t.test('a held job does not hide why 143 later calls were refused', async (t) => {
  const s = await setup(t);
  await s.add(order('lost-0'), ...many('bad', 143), order('last', later));
  await s.respond({ lost, bad: refusal('no credit left', 400) });
  const { problems, advice } = await s.poll('lost-0');
  t.hasStrict(problems, [{ title: '143 jobs failed with 400: "no credit left"', jobs: 143 }, { kind: 'held' }]);
  t.match(advice, /no credit left/);
});

t.test('a healthy batch has no problems, while it runs and when it has ended', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  t.hasStrict(await s.poll('a'), { problems: undefined, advice: undefined });
  await s.respond({});
  t.hasStrict(await s.poll('a'), { problems: undefined, advice: undefined, conclusion: 'success' });
});

for (const [name, fields] of Object.entries({ key: { ordering_key: 'k' }, fifo: { queue: 'fifo' } })) {
  const setupOrder = async (t: Test, upstream = {}) => {
    const s = await setup(t, upstream);
    await s.inject('PUT', '/admin/queues/fifo', { ordering: 'fifo' });
    return s;
  };

  t.test(`${name}: a held job counts the jobs of its batch that wait behind it`, async (t) => {
    const s = await setupOrder(t);
    await s.add(...many('bad', 3), order('lost-0', fields), ...many('next', 5, fields), order('last', later));
    await s.add(...many('other', 2, fields));
    await s.respond({ lost, bad: postcode });
    t.hasStrict(await s.problems('lost-0'), [
      { title: '1 job is held without a response: "reset", so 5 jobs wait', jobs: 6 },
      { kind: 'failed', jobs: 3 },
    ]);
    t.hasStrict(await s.problems('other-0'), [{ kind: 'order_blocked', jobs: 2, needs_action: true }]);
  });

  t.test(`${name}: a pause behind a job that is not held names no held job`, async (t) => {
    const s = await setupOrder(t, { retry: {} });
    await s.add(...many('a', 3, { ...fields, method: 'PUT' }));
    await s.respond({ a: response(503) });
    await s.define({ paused: true });
    t.strictSame(await s.counts('a-0'), ['paused 3']);
  });

  t.test(`${name}: a held job of its own does not hide that of another batch`, async (t) => {
    const s = await setupOrder(t);
    await s.add(order('lost-0', fields));
    await s.add(order('lost-1', { ordering_key: 'z' }), ...many('next', 50, fields));
    await s.respond({ lost });
    t.strictSame(await s.counts('lost-1'), ['order_blocked 50', 'held 1']);
  });

  t.test(`${name}: the held job of a duplicate is not listed as another batch's too`, async (t) => {
    const s = await setupOrder(t);
    const items = [order('lost-0', fields), ...many('next', 3, fields)];
    await s.add(...items);
    await s.respond({ lost });
    const { batch_id } = await s.send('/v1/batches', { defaults: { upstream: 'api' }, items });
    const { conclusion, problems } = (await s.get(`/v1/batches/${batch_id}`)).body;
    t.strictSame([conclusion, problems.map(({ kind, jobs }) => `${kind} ${jobs}`)], ['action_required', ['held 4']]);
  });

  t.test(`${name}: a later failure waits for the earlier one, and names it`, async (t) => {
    const s = await setupOrder(t);
    await s.add(order('bad-0', fields), ...many('gone', 2, fields));
    await s.respond({ bad: postcode, gone: refusal('No such customer', 404) });
    const [second, first] = await s.problems('bad-0');
    t.strictSame(await s.actions('bad-0'), ['', 'retry']);
    t.ok(second!.advice.includes(first!.title));
    t.strictSame(await s.advised('bad-0'), ['cause_fixed: retry all'], 'the retry of all causes is the poll’s own');
    t.ok((await s.poll('bad-0')).advice.startsWith(`${second!.title}. ${first!.title}. None is in doubt.`));
    await s.take(first!);
    await s.respond({});
    t.strictSame(await s.actions('bad-0'), ['retry']);
  });

  t.test(`${name}: a resume waits for the earlier failure of its order`, async (t) => {
    const s = await setupOrder(t);
    await s.add(order('bad-0', fields), ...many('next', 4, fields));
    for (let round = 0; round < 3; round++) {
      await s.respond({ bad: postcode, next: refusal('Invalid key', 401) });
      await s.later();
    }
    const [stop, failure] = await s.problems('bad-0');
    t.match(stop, strictly({ kind: 'stopped', jobs: 4, advised_requests: [], needs_action: true }));
    t.strictSame([stop!.title.includes('Invalid key'), stop!.advice.includes(failure!.title)], [true, true]);
    t.strictSame(
      (await s.poll('bad-0')).advised_requests,
      failure!.advised_requests,
      'the poll offers no resume either',
    );
    await s.take(failure!);
    await s.respond({ bad: refusal('Invalid key', 401) });
    t.equal((await s.actions('bad-0'))[0], 'resume');
  });
}

t.test('a resume does not wait for a failure that a succeeded job has passed', async (t) => {
  const s = await setup(t, { retry: {} });
  await s.putQueue('fifo', { ordering: 'fifo' });
  await s.add(...['bad-0', 'ok-0', 'next-0', 'next-1', 'next-2'].map((name) => order(name, { queue: 'fifo' })));
  await s.work(postcode);
  await s.work(created);
  await s.act('bad-0', 'retry');
  for (let round = 0; round < 4; round++) {
    await s.respond({ bad: postcode, next: refusal('Invalid key', 401) });
    await s.later();
  }
  t.equal((await s.advised('bad-0'))![0], 'cause_fixed: resume all');
});

t.test('a stop that waits for a failure at another upstream says why', async (t) => {
  const s = await setup(t);
  await s.putUpstream('crm', { base_url: 'https://crm.example.test' });
  const fields = { ordering_key: 'k' };
  await s.add(order('bad-0', fields), ...many('next', 3, fields), ...many('next-crm', 5, { upstream: 'crm' }));
  for (let round = 0; round < 4; round++) {
    await s.respond({ bad: postcode, next: refusal('Invalid key', 401) });
    await s.later();
  }
  t.match((await s.problems('bad-0')).find(({ upstream }) => upstream === 'crm')!.advice, /covers the whole batch/);
});

t.test('a resume does not wait for a failure of another order', async (t) => {
  const s = await setup(t);
  await s.add(order('bad-0', { ordering_key: 'a' }), ...many('next', 4, { ordering_key: 'b' }));
  for (let round = 0; round < 3; round++) {
    await s.respond({ bad: postcode, next: refusal('Invalid key', 401) });
    await s.later();
  }
  t.strictSame((await s.actions('bad-0')).slice(0, 2), ['resume', 'retry']);
});

t.test('two causes that wait for each other in two orders each get the step for their first job', async (t) => {
  const s = await setup(t);
  const [a, b] = [{ ordering_key: 'a' }, { ordering_key: 'b' }];
  await s.add(order('bad-0', a), order('gone-0', a), order('gone-1', b), order('bad-1', b));
  await s.respond({ bad: postcode, gone: refusal('No such customer', 404) });
  const keys = (await s.problems('bad-0')).map(({ advised_requests }) => advised_requests[0]?.idempotency_key);
  t.strictSame(keys, ['bad-0', 'gone-1']);
});

t.test('two causes that one judgement ends have that request once', async (t) => {
  const s = await setup(t);
  await s.add(...many('one', 2), ...many('two', 1));
  await s.respond({ one: refusal('Exists', 409), two: refusal('Gone', 410) });
  await s.define({ rules: [{ status: [409, 410], then: 'success' }] });
  t.strictSame(await s.actions('one-0'), ['judge', '']);
});

t.test('cancelled, replaced and dismissed jobs get one entry each, after those that need action', async (t) => {
  const s = await setup(t);
  await s.add(...many('bad', 6), ...many('wait', 4, later));
  await s.respond({ bad: postcode });
  await s.act('wait-0', 'cancel');
  await s.inject('POST', `/v1/batches/${(await s.job('bad-0')).batch_id}/cancel`, {});
  for (const n of [0, 1, 2]) await s.act(`bad-${n}`, 'dismiss');
  for (const n of [3, 4]) await s.add(order(`again-${n}`, { replaces: `bad-${n}` }));
  const list = async () => (await s.problems('bad-0')).map(({ title, needs_action }) => `${needs_action}: ${title}`);
  t.strictSame(await list(), [
    'true: 1 job failed with 422: "The postcode is unknown"',
    'false: 4 jobs were cancelled',
    'false: 3 jobs were dismissed or erased without a success',
    'false: 2 jobs were replaced',
  ]);
  await s.respond({ again: postcode });
  t.equal((await list())[0], 'true: 2 jobs were replaced');
});

t.test('beside a cancel, no entry offers to retry the cancelled jobs', async (t) => {
  const s = await setup(t);
  await s.add(order('lost-0'), ...many('wait', 2, later));
  await s.inject('POST', `/v1/batches/${(await s.job('lost-0')).batch_id}/cancel`, {});
  await s.act('lost-0', 'retry');
  await s.respond({ lost });
  t.strictSame(await s.actions('lost-0'), ['receipts retry', 'retry']);
  await s.act('lost-0', 'dismiss');
  t.strictSame(await s.actions('lost-0'), ['cancel', '']);
});

t.test('rejected items need no action once their keys have been submitted again', async (t) => {
  const s = await setup(t);
  const submit = (items: object[]) => s.send('/v1/batches', { defaults: { upstream: 'api' }, items });
  await s.add(order('old'));
  const items = [order('good'), ...many('x', 2, { run_at: 'soon' }), order('old', { priority: 'x' })];
  const { batch_id } = await submit([...items, order('good', { priority: 'x' })]);
  await s.respond({});
  const poll = async () => (await s.get(`/v1/batches/${batch_id}`)).body;
  const before = await poll();
  await s.add(order('x-0'));
  const entry = async () => (await poll()).problems.find(({ title }) => title.includes('run_at'));
  t.match(await entry(), strictly({ needs_action: true, advice: /1 of them since\. Correct the others/ }));
  await s.add(order('x-1'));
  await s.respond({});
  t.match(await entry(), strictly({ needs_action: false, advice: /^Each of their keys has been submitted again/ }));
  const after = await poll();
  t.match(
    after.problems[0],
    strictly({ title: /^2 items .* priority/, needs_action: true }),
    'older jobs are no corrections',
  );
  t.strictSame([after.conclusion, after.advised_requests], [before.conclusion, before.advised_requests]);
});

t.test('the step for overtaken failures says that they were not applied, and what to submit', async (t) => {
  const s = await setup(t);
  const fields = { ordering_key: 'k' };
  await s.add(...many('bad', 3, fields), ...many('gone', 2, fields), order('good', fields));
  await s.respond({ bad: postcode, gone: refusal('No such customer', 404) });
  const { problems, advice } = await s.poll('good');
  t.equal(problems.length, 2);
  for (const each of problems) {
    t.match(each.advice, /"(bad|gone)-0".* not applied.*could undo.*new key.*without "replaces".*only once/);
    t.ok(each.advice.split(' ').length <= 60, each.advice);
  }
  t.equal(advice.split('not applied').length, 2, 'the poll says it once');
});

t.test('the step for suspects names the judgement, the hold and the other rules', async (t) => {
  const s = await setup(t);
  await s.add(order('odd-0'));
  await s.respond({ odd: response(200, { ok: false, error: 'no such channel' }) });
  const [{ advice }] = (await s.problems('odd-0')) as [BatchProblem];
  t.match(advice, /PATCH must repeat the other rules.*only a judgement changes these jobs.*can then be held/);
  t.ok(advice.split(' ').length <= 60, advice);
});

t.test('a proposed rule keeps the other rules, and is not proposed once it is added', async (t) => {
  const s = await setup(t);
  await s.add(order('fast-0'));
  await s.respond({ fast: refusal('Rate limit exceeded', 400) });
  t.match((await s.problems('fast-0'))[0]!.advice, /first in the rules of api\. A PATCH must repeat the other rules/);
  await s.define({ rules: [(await s.poll('fast-0', '/failures')).items[0].rule] });
  t.notMatch((await s.problems('fast-0'))[0]!.advice, /rules of api/);
});

t.test('a pause is a problem, and counts the jobs that wait', async (t) => {
  const s = await setup(t);
  await s.add(...many('a', 3));
  await s.define({ paused: true });
  t.hasStrict(await s.problems('a-0'), [{ kind: 'paused', title: 'The upstream api is paused', jobs: 3 }]);
});

t.test('jobs that keep failing alike get one entry with their count, and its title names a key', async (t) => {
  for (const [count, subject] of [
    [1, '"bad-0"'],
    [2, '2 jobs, such as "bad-0",'],
  ] as const) {
    const s = await setup(t, { retry: {} });
    await s.add(...many('bad', count, { method: 'PUT' }));
    for (let call = 0; call < 5; call++) await s.after(60, refusal('Database error', 500));
    const title = `The calls for ${subject} keep failing with 500: "Database error"`;
    t.hasStrict(await s.problems('bad-0'), [{ kind: 'failing', title, jobs: count, needs_action: false, status: 500 }]);
  }
});

t.test('jobs that have failed once do not count as failing, and a cancel of the example keeps the id', async (t) => {
  const s = await setup(t, { retry: {} });
  const run_at = new Date(Date.now() + 3_600_000).toISOString();
  await s.add(...many('bad', 2, { method: 'PUT' }), ...many('once', 20, { method: 'PUT', run_at }));
  for (let call = 0; call < 5; call++) await s.after(60, response(500));
  await s.after(3_600, response(500), 200);
  const [before] = await s.problems('bad-0');
  await s.inject('POST', `/v1/jobs/${before!.job_id}/cancel`, {});
  const after = (await s.problems('bad-0')).find(({ kind }) => kind === 'failing');
  t.strictSame([before!.jobs, after!.jobs, after!.id], [2, 1, before!.id]);
});

t.test('two entries of jobs that fail alike count each job once', async (t) => {
  const s = await setup(t, { retry: {}, idempotency_header: 'Idempotency-Key' });
  await s.add(order('put-0', { method: 'PUT' }), ...many('post', 2), order('last', later));
  for (let call = 0; call < 6; call++) await s.after(300, response(500));
  t.strictSame(await s.counts('put-0'), ['failing 2', 'failing 1']);
  t.equal(new Set((await s.problems('put-0')).map(({ id }) => id)).size, 2);
});

t.test('with twelve causes, the step of the poll is that of a listed entry, and not a retry of all', async (t) => {
  const s = await setup(t);
  const names = words.split(' ').slice(0, 12);
  // The first cause is the smallest, so it would not be among the ten.
  await s.add(
    ...names.flatMap((name, nth) => many(name, nth === 0 ? 1 : 2, { ordering_key: name < 'c' ? 'k' : name })),
  );
  await s.respond(Object.fromEntries(names.map((name) => [name, refusal(`No ${name}`)])));
  const { problems, advised_requests } = await s.poll('ant-0');
  t.equal(problems.length, 10);
  t.equal(advised_requests.length, 1);
  t.equal(problems.filter((each) => isDeepStrictEqual(each.advised_requests, advised_requests)).length, 1);
});

t.test('two upstreams that fail alike get two entries, each of which names its upstream', async (t) => {
  const s = await setup(t);
  await s.putUpstream('crm', { base_url: 'https://crm.example.test' });
  await s.add(order('bad-0'), order('bad-1', { upstream: 'crm' }));
  await s.respond({ bad: postcode });
  const problems = await s.problems('bad-0');
  t.strictSame(
    problems.map(({ title, upstream }) => [title, upstream]).sort(),
    ['api', 'crm'].map((name) => [`1 job for ${name} failed with 422: "The postcode is unknown"`, name]),
  );
  t.not(problems[0]!.id, problems[1]!.id);
});

for (const fields of [{ ordering_key: 'k' }, { queue: 'fifo' }]) {
  t.test(`a stop does not count the jobs behind another batch's held job: ${Object.keys(fields)}`, async (t) => {
    const s = await setup(t);
    await s.putQueue('fifo', { ordering: 'fifo' });
    await s.putUpstream('crm', { base_url: 'https://crm.example.test', idempotency_header: null });
    await s.add(order('lost-0', { upstream: 'crm', ...fields }));
    await s.add(...many('next', 4), ...many('later', 50, { upstream: 'crm', ...fields }));
    for (let round = 0; round < 3; round++) {
      await s.respond({ lost, next: refusal('Invalid key', 401) });
      await s.later();
    }
    t.strictSame(
      (await s.problems('next-0')).map(({ kind, jobs }) => `${kind} ${jobs}`),
      ['order_blocked 50', 'stopped 4'],
    );
  });
}

t.test('a poll has no request of an operator for a limit that a failover has closed', async (t) => {
  const s = await setup(t);
  await s.putLimit('daily', { limit: 10_000, per: 86_400, upstreams: ['api'] });
  await s.add(order('a-0'));
  await s.database.query(`select ${fn}.close_all_limits(${fn}.clock_us())`);
  t.match(await s.problems('a-0'), strictly([{ kind: 'cooling', advice: /^This concerns an administrator\.[^/]*$/ }]));
});

t.test('a poll lists an untrusted certificate and the lack of a worker, and goes on', async (t) => {
  const s = await setup(t, { retry: {} });
  await s.add(order('a-0'));
  await s.work({ kind: 'not_sent', reason: 'connect', error: 'DEPTH_ZERO_SELF_SIGNED_CERT' } as never);
  const untrusted = { kind: 'cannot_connect', needs_action: true, upstream: 'api', advice: /certificate/ };
  t.match(await s.poll('a-0'), strictly({ conclusion: null, problems: [untrusted] }));
  await passTime(s, 5_000);
  await s.database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
  const { conclusion, problems } = await s.poll('a-0');
  t.equal(conclusion, null);
  const lack = problems.find(({ kind }) => kind === 'no_workers');
  t.strictSame(lack.advice, 'This concerns an administrator. Start a worker with "sluice serve".', 'it names no host');
});

const words = 'ant bee cat dog eel fox gnu hen ibis jay kiwi lark mole newt owl pig quail rat seal toad vole wasp';
for (const causes of [12, 22]) {
  t.test(`${causes} causes give ten entries, and one of them is the held job`, async (t) => {
    const s = await setup(t);
    const names = words.split(' ').slice(0, causes);
    await s.add(...names.flatMap((name) => many(name, 2)), order('lost-0'));
    await s.respond({ lost, ...Object.fromEntries(names.map((name) => [name, refusal(`No ${name}`)])) });
    const problems = await s.problems('lost-0');
    t.strictSame(
      problems.map(({ kind }) => kind),
      [...Array(9).fill('failed'), 'held'],
    );
    t.equal(
      problems.every(({ title }) => title.startsWith('At least ')),
      causes > 20,
    );
  });
}

t.test('above 1,000 failures, a sample of each state names the causes, and has no requests', async (t) => {
  const s = await setup(t);
  await s.add(...many('bad', 300), ...many('poor', 900), order('lost-0'));
  await s.respond({ bad: postcode, poor: refusal('no credit left', 400), lost });
  const { problems, advised_requests, conclusion, batch_id } = await s.poll('lost-0');
  t.match(
    problems.map(({ title }) => title),
    strictly([
      /^At least \d+ jobs failed with 400: "no credit left"$/,
      /^At least \d+ jobs failed with 422/,
      /^At least 1 job is held/,
    ]),
  );
  for (const each of problems)
    t.strictSame([each.advised_requests, each.advice.includes(`${batch_id}/failures`)], [[], true]);
  t.strictSame([conclusion, advised_requests], ['action_required', []]);
  const again = await s.send('/v1/batches', {
    defaults: { upstream: 'api' },
    items: [...many('bad', 300), ...many('poor', 900), order('lost-0')],
  });
  const ofDuplicates = (await s.get(`/v1/batches/${again.batch_id}`)).body.problems;
  t.strictSame(
    ofDuplicates.map(({ kind }) => kind),
    ['failed', 'failed', 'held'],
    'also behind duplicates',
  );
});

t.test('many items that were not accepted, and many suspects, are sampled too', async (t) => {
  const s = await setup(t);
  await s.add(...many('odd', 1_001), ...many('x', 1_001, { run_at: 'soon' }));
  await s.respond({ odd: response(200, { ok: false, error: 'no such channel' }) });
  const sampled = (title: RegExp) => ({ title, jobs: 1_000, advice: /failures/, advised_requests: [] });
  t.match(
    await s.problems('odd-0'),
    strictly([sampled(/^At least 1,000 jobs got a 200/), sampled(/^At least 1,000 items were rejected/)]),
  );
});

t.test('the held jobs that do not fit into ten entries get one together', async (t) => {
  const s = await setup(t);
  const names = words.split(' ').slice(0, 12);
  await s.add(...names.flatMap((name, nth) => many(name, nth < 9 ? 2 : 1)));
  await s.respond(Object.fromEntries(names.map((name, nth) => [name, refusal(`No ${name}`, nth < 9 ? 422 : 500)])));
  const problems = await s.problems('ant-0');
  t.equal(problems.length, 10);
  const [merged, own] = problems.filter(({ kind }) => kind === 'held');
  t.match(merged, strictly({ jobs: 2, is_sample: true, advice: /failures/, advised_requests: [] }));
  t.strictSame((await s.poll('ant-0')).advised_requests, own!.advised_requests, 'the poll’s own step is listed');
});

t.test('a cancel waits for the earlier failure of its order', async (t) => {
  const s = await setup(t, { retry: {} });
  const fields = { method: 'PUT', queue: 'fifo' };
  await s.putQueue('fifo', { ordering: 'fifo' });
  await s.add(order('bad-0', fields), order('down-0', fields), order('next-0', fields));
  await s.respond({ bad: postcode, down: response(500) });
  for (let call = 0; call < 6; call++) await s.after(1_000, response(500));
  const [failure, failing] = await s.problems('bad-0');
  t.notOk((await s.advised('bad-0'))!.includes('not_wanted: cancel down-0'));
  t.strictSame([failing!.advised_requests, failing!.advice.includes(failure!.title)], [[], true]);
  await s.act('bad-0', 'dismiss');
  t.equal((await s.actions('bad-0'))[0], 'cancel');
});

t.test('the receipt for one job comes before the cancel of another', async (t) => {
  const s = await setup(t, { retry: {}, idempotency_header: 'Idempotency-Key' });
  await s.add(order('put-0', { method: 'PUT' }), order('post-0'));
  for (let call = 0; call < 9; call++) await s.after(1_000, response(500));
  t.strictSame(await s.advised('put-0'), ['record_exists: receipts post-0', 'not_wanted: cancel put-0']);
});

t.test('a failure that another cause waits for can be dismissed', async (t) => {
  const s = await setup(t);
  const fields = { ordering_key: 'k' };
  await s.add(order('gone-0'), order('bad-0', fields), order('gone-1', fields), order('last', later));
  await s.respond({ bad: postcode, gone: refusal('No such customer', 404) });
  t.strictSame(await s.advised('bad-0'), ['cause_fixed: retry bad-0', 'not_wanted: dismiss bad-0']);
});

t.test('a stop of few jobs is one entry, which also names the job that may be at fault', async (t) => {
  const s = await setup(t, { retry: {} });
  await s.add(...many('a', 2));
  for (const calls of [3, 15]) {
    for (let call = 0; call < calls; call++) await s.after(100, refusal('Invalid key', 401));
    const advice = /Sluice tries again .* New credentials continue the jobs\..* the job "a-[01]" .* cancel that job/;
    t.match(await s.problems('a-0'), strictly([{ kind: 'stopped', jobs: 2, advice }]));
  }
});

t.test('the step of a stop promises no try if its rule makes none', async (t) => {
  const s = await setup(t, { retry: {}, rules: [{ status: 403, then: 'stop' }] });
  await s.add(...many('a', 5));
  for (let call = 0; call < 5; call++) await s.after(100, refusal('Invalid token', 403));
  const advice = /^Sluice does not try again by itself\. New credentials continue the jobs\./;
  t.match(await s.problems('a-0'), strictly([{ kind: 'stopped', advice }]));
});

t.test('a title marks its message as an example if the rejected items have several', async (t) => {
  const s = await setup(t);
  const withBody = (name: string, body: unknown, type: string) =>
    order(name, { body, headers: { 'content-type': type } });
  const unfit = [withBody('a', [1], 'application/x-www-form-urlencoded'), withBody('b', 'a,b', 'text/csv')];
  await s.add(order('good-0'), ...many('x', 3, { run_at: 'soon' }), ...unfit);
  const [same, mixed] = await s.titles('good-0');
  t.match(same, /^3 items were rejected for run_at: "/);
  t.match(mixed, /^2 items were rejected for body, for example: "/);
  t.notOk('has_one_message' in (await s.poll('good-0', '/failures')).refused[0], 'the API shows no internal column');
});

t.test('the advice of the poll has each step once', async (t) => {
  const s = await setup(t, { retry: {}, outage: {} });
  await s.inject('PUT', '/admin/queues/fifo', { ordering: 'fifo' });
  await s.add(...many('a', 3, { queue: 'fifo', method: 'PUT' }));
  for (let call = 0; call < 8; call++) await s.after(100, refusal('Database error', 500));
  const { advice, problems } = await s.poll('a-0');
  t.equal(advice, `${problems[0].title}. ${problems[0].advice}`);
});

t.test('each pause has an entry, and counts no jobs that wait for something else', async (t) => {
  const s = await setup(t);
  await s.putUpstream('other', { base_url: 'https://other.example.test', paused: true });
  await s.add(
    order('lost-0', { ordering_key: 'k' }),
    ...many('a', 9, { ordering_key: 'k' }),
    order('o', { upstream: 'other' }),
  );
  await s.respond({ lost });
  const list = async (name: string) => (await s.problems(name)).map(({ kind, jobs }) => `${kind} ${jobs}`);
  t.strictSame(await list('o'), ['held 10', 'paused null']);
  await s.define({ paused: true });
  await s.add(order('b'), order('p', { upstream: 'other' }));
  t.strictSame(await list('p'), ['paused null', 'paused null']);
});

t.test('a held replacement is retried only if the replaced call has had no effect either', async (t) => {
  const s = await setup(t);
  await s.lose(order('old'));
  await s.add(order('new', { replaces: 'old' }));
  const [held] = await s.problems('new');
  t.match(held!.advice, /If any of these calls has taken effect, store a receipt\. If none has, retry\./);
});
