/** What is true of a pack's call need not be true of each of its jobs. */
import t from 'tap';
import { withRequests } from '../../../../support/advice-text.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { accepting, element, elements, lost, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

const withoutKeys = { idempotency_header: null, pace: 'off' };
const existsAlready = { ...withoutKeys, rules: [{ status: 409, then: 'success' }] };
const refusing = (bad: string, refusal) => (call) => (call.names.includes(bad) ? refusal : accepting(call));
const ofBatch = async (store, action: string) => store.send(`/v1/batches/${(await store.job('a')).batch_id}/${action}`);
async function advice(store) {
  const explained = await store.job('a', '/explain');
  return `${explained.pack} ${withRequests(explained)}`;
}

t.test('a "success" outside 2xx is true only of a job that is alone', async (t) => {
  for (const [entry, calls, states] of [
    [{}, ['abc'], { held: 'abc' }],
    [{ split_on: [409] }, ['abc', 'a', 'b', 'c'], { succeeded: 'abc' }],
    [{ repeatable: true }, ['abc', 'a', 'b', 'c'], { succeeded: 'abc' }],
  ] as const) {
    await t.test(JSON.stringify(entry), async (t) => {
      const store = await usePackedJobs(t, existsAlready, entry);
      await store.add(...elements('abc'));
      t.strictSame(await store.drain(refusing('b', response(409))), calls);
      await ofBatch(store, 'judge');
      t.strictSame(await store.states(), states);
    });
  }
});

t.test('a new judgement holds the jobs that an earlier release let succeed with a refusal', async (t) => {
  const store = await usePackedJobs(t, existsAlready, { statuses: [207] });
  await store.add(...elements('ab'));
  await store.work(response(200));
  await store.database.query('update sluice.attempts set status = 409, rule = 0');
  await ofBatch(store, 'judge');
  t.strictSame(await store.states(), { held: 'ab' });
});

t.test('a rule cannot make jobs succeed if the lists have an element that names no job', async (t) => {
  const store = await usePackedJobs(t, { rules: [{ status: 200, then: 'success' }] });
  await store.add(...elements('ab'));
  await store.work(response(200, { errors: [{ id: null }] }));
  await store.add(...elements('cd'));
  await store.work(response(200, { errors: [] }));
  t.strictSame(await store.states(), { held: 'ab', succeeded: 'cd' });
});

const partly = { results: [{ id: 'a' }], errors: [{ id: 'b' }] };
for (const status of [400, 401, 403, 408, 429, 503]) {
  t.test(`a ${status} whose body reports a success neither repeats nor fails a job`, async (t) => {
    const store = await usePackedJobs(t, withoutKeys, { split_on: [400] });
    await store.add(...elements('ab'));
    await store.work(response(status, partly));
    t.strictSame(await store.states(), { held: 'ab' });
    const closed = `select from sluice.stops union all select from sluice.targets where reason = 'throttled'`;
    t.equal((await store.database.query(closed)).length, Number(status === 401 || status === 429));
  });
}

t.test('a repeatable job does not fail for the 403 of its neighbour', async (t) => {
  const store = await usePackedJobs(t, withoutKeys, { repeatable: true });
  await store.add(...elements('ab'));
  await store.drain(refusing('b', response(403, partly)));
  t.strictSame(await store.states(), { succeeded: 'a', failed: 'b' });
});

const dailyLimit = { message: 'Daily export limit reached' };
for (const [name, upstream, entry, refusal, isLostFirst] of [
  ['split_on', withoutKeys, { split_on: [403] }, dailyLimit, false],
  ['split_on, sealed', {}, { split_on: [403], repeatable: true }, dailyLimit, true],
  ['a listed success', withoutKeys, { repeatable: true }, { ...dailyLimit, ...partly }, false],
] as const) {
  t.test(`only the job that is over a daily limit waits: ${name}`, async (t) => {
    const store = await usePackedJobs(t, upstream, { ...entry, max_items: 10 });
    await store.add(...elements('abcdefghij'));
    if (isLostFirst) await store.work(lost);
    for (let round = 0; round < 5; round++) {
      await store.later();
      await store.work(refusing('b', response(403, refusal)));
    }
    t.strictSame(await store.states(), { succeeded: 'acdefghij', scheduled: 'b' });
  });
}

t.test('a sealed pack that is not repeatable outlasts a spent quota unchanged, also with split_on', async (t) => {
  const store = await usePackedJobs(t, {}, { split_on: [403] });
  await store.add(...elements('ab'));
  const [first] = await store.work(lost);
  for (const respond of [response(403, dailyLimit), accepting]) {
    await store.later();
    t.strictSame(await store.work(respond), [first]);
  }
  t.strictSame(await store.states(), { succeeded: 'ab' });
});

t.test('the refusal of a sealed pack holds it, and its retry is called safe only while the key lasts', async (t) => {
  const store = await usePackedJobs(t, { key_ttl_s: 3600 });
  await store.add(...elements('ab'));
  await store.work(lost);
  await store.later();
  await store.work(response(403));
  t.strictSame(await store.states(), { held: 'ab' });
  t.match(await advice(store), /redrive/);
  await passTime(store, 3_601_000);
  t.match(await advice(store), /Check at the API whether the call for/);
  t.notMatch(await advice(store), /redrive/);
});

for (const [name, failure] of Object.entries({ timeout: lost, 504: response(504), 'short list': response(200) })) {
  for (const upstream of [
    { pace: 'off', outage: { failures: 2 } },
    { ...withoutKeys, outage: null },
  ]) {
    t.test(`repeatable jobs get past a ${name} for large packs: ${JSON.stringify(upstream)}`, async (t) => {
      const store = await usePackedJobs(t, { ...upstream, retry: { max_attempts: 2 } }, { repeatable: true });
      await store.add(...elements('abcdefgh'));
      await store.drain((call) => (call.names.length > 1 ? failure : accepting(call)));
      t.strictSame(await store.states(), { succeeded: 'abcdefgh' });
    });
  }
}

t.test('the advice names max_items only for a pack that may have taken too long', async (t) => {
  const store = await usePackedJobs(t, { ...withoutKeys, outage: null });
  const advised = [];
  for (const [names, failure] of Object.entries({ ab: lost, cd: response(504), ef: response(500), g: lost })) {
    await store.add(...elements(names));
    await store.work(failure);
    if ((await store.job(names[0], '/explain')).pack.includes('lower max_items')) advised.push(names);
  }
  t.strictSame(advised, ['ab', 'cd']);
});

t.test('a pack that has only ever got a 409 waits for no earlier call after its redrive', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...elements('ab'));
  await store.work(response(409));
  await store.send('/admin/dead-letter/redrive', { filter: { state: 'held' } });
  t.strictSame(await store.names(response(409)), ['ab']);
  t.strictSame(await store.states(), { held: 'ab' });
});

t.test('a repeatable pack splits if a 409 outlasts the wait for its lost call', async (t) => {
  const store = await usePackedJobs(t, {}, { repeatable: true });
  const respond = refusing('b', response(409));
  await store.add(...elements('ab'));
  await store.work(lost);
  await store.later();
  await store.work(respond);
  await passTime(store, 601_000);
  t.strictSame(await store.drain(respond), ['ab', 'a', 'b']);
  t.strictSame(await store.states(), { succeeded: 'a', failed: 'b' });
});

t.test('if the retry of a pack fails too, the advice is to decide one job at a time', async (t) => {
  const store = await usePackedJobs(t, { ...withoutKeys, outage: null });
  await store.add(...elements('ab'));
  await store.work(response(500));
  t.notMatch(await advice(store), /one job may be the cause/);
  await store.send('/admin/dead-letter/redrive', { filter: { state: 'held' } });
  t.strictSame(await store.names(response(500)), ['ab']);
  t.match(await advice(store), /one job may be the cause.*Check at the API whether the call for/);
});

t.test('a job with one attempt is not sent again after a lost response', async (t) => {
  const store = await usePackedJobs(t, { retry: { max_attempts: 1 } }, { repeatable: true });
  await store.add(...elements('ab'));
  t.strictSame(await store.drain(lost), ['ab']);
});

t.test('a refused record that keeps changing goes alone, until it succeeds', async (t) => {
  const store = await usePackedJobs(t, withoutKeys, { max_items: 100 });
  const value = (record: string, nth: number) => element(`${record}${nth},`, { ordering_key: record, supersede: true });
  const waiting = [];
  for (let nth = 0; nth < 16; nth++) {
    await store.add(value('bad', nth), ...[...'pqr'].map((name) => value(name + nth, nth)));
    await store.work(refusing('bad', response(400)), 1);
    waiting.push((await store.database.query('select from sluice.ready_jobs')).length);
  }
  t.ok(Math.max(...waiting.slice(-6)) <= 4, `jobs that wait after each call: ${waiting}`);
  await store.add(value('bad', 16));
  await store.drain(accepting);
  await store.add(value('bad', 17), value('s', 17));
  t.strictSame(await store.names(), ['bad17,s17,']);
});

t.test('the advice after a refusal leads to no retry of applied jobs under a new key', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(...elements('ab'));
  await store.work(lost);
  await store.later();
  await store.add(...elements('cd'));
  await store.drain(response(400));
  t.strictSame(await store.states(), { held: 'abcd' });
  t.notMatch(await advice(store), /split_on|statuses/, 'the lost call may have applied the pack');
  t.match((await store.job('c', '/explain')).pack, /split_on.*decide these jobs first.*statuses/);
});

t.test('jobs that are held after a refusal go alone when a person retries them', async (t) => {
  const store = await usePackedJobs(t, withoutKeys);
  await store.add(...elements('abc'));
  await store.work(response(409));
  t.match(await advice(store), /add 409 to split_on/);
  t.match((await store.get('/admin/dead-letter/groups')).body.items[0].message, /split_on/);
  await store.send('/admin/dead-letter/redrive', { filter: { state: 'held' } });
  t.strictSame(await store.drain(refusing('b', response(409))), ['a', 'b', 'c']);
});

for (const [headers, calls] of [
  [{ 'retry-after': '3' }, ['abcd', 'abcd', 'ab']],
  [{}, ['abcd', 'abcd', 'abcd', 'abcd', 'abcd', 'ab']],
] as const) {
  t.test(`the probe after a throttle is a full pack, and halves in time: ${JSON.stringify(headers)}`, async (t) => {
    const store = await usePackedJobs(t, withoutKeys);
    await store.add(...elements('abcdefgh'));
    for (const names of calls) {
      t.strictSame(await store.names(response(429, {}, headers), 1), [names]);
      await store.later();
    }
  });
}

t.test('results in another order than their echoes are in doubt', async (t) => {
  const results = [{ list: '/results', echoes: ['/id'], then: 'success' }];
  const store = await usePackedJobs(t, withoutKeys, { results });
  await store.add(...elements('ab'));
  await store.work(response(200, { results: [{ id: 'b' }, { id: 'a' }] }));
  await store.add(...elements('cde'));
  await store.work(response(200, { results: [{ id: 'c' }, { id: 'D' }, {}] }));
  t.strictSame(await store.states(), { held: 'ab', succeeded: 'cde' });
});

t.test('an element that says "split" goes again, and fails only if it is alone', async (t) => {
  const results = [{ list: '', then: 'success', rules: [{ body: { '/twice': true }, then: 'split' }] }];
  const store = await usePackedJobs(t, withoutKeys, { results });
  await store.add(...elements('abcd'));
  const respond = ({ names }) =>
    response(
      200,
      [...names].map((id) => ({ twice: id === 'd' || (id !== 'c' && names.includes('ab')) })),
    );
  t.strictSame(await store.drain(respond), ['abcd', 'ab', 'd', 'a', 'b']);
  t.strictSame(await store.states(), { succeeded: 'abc', failed: 'd' });
});

t.test('lists with very many elements or keys are not read', async (t) => {
  const store = await usePackedJobs(t, withoutKeys, { results: [{ list: '', key: '/*', then: 'success' }] });
  await store.add(...elements('ab'));
  await store.work(response(200, [['a', 'b'], ...Array(60_000).fill(0)]));
  await store.add(...elements('cd'));
  await store.work(response(200, [['c', 'd'], ...Array(3).fill(Array(20_000).fill(0))]));
  t.strictSame(await store.states(), { held: 'abcd' });
});

t.test('a list can name jobs by another value, and an item without the key can go alone', async (t) => {
  const results = [{ list: '', key: '', request_key: '/record', then: 'success' }];
  const store = await usePackedJobs(t, withoutKeys, { results, without_key: 'alone' });
  const inputs = [{ id: 1, record: 2 }, { id: 2, record: 3 }, { record: 4 }];
  await store.add(...inputs.map((input, at) => element('abc'[at]!, { body: { inputs: [input] } })));
  t.strictSame(await store.names(response(200, [2])), ['ab', 'c']);
  t.strictSame(await store.states(), { succeeded: 'ac', held: 'b' });
});

t.test('a job that was cancelled before its lookup is held again if the lookup is gone', async (t) => {
  const lookups = [{ method: 'POST', path: '/bulk/*', key: '/inputs/0/id', get: '/find/{key}' }];
  const store = await usePackedJobs(t, { ...withoutKeys, lookups });
  await store.add(...elements('ab'));
  await store.work(lost);
  for (const name of 'ab') await store.act(name, 'cancel');
  await store.define({ lookups: undefined });
  await store.act('a', 'retry');
  t.strictSame([await store.names(), await store.states()], [[], { held: 'a', cancelled: 'b' }]);
});
