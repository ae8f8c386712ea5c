/** An API with idempotency keys: a 409 while the first call still runs, and errors that it has stored. */
import t from 'tap';
import { passTime } from '../../../../../support/counted-clock.ts';
import { update } from '../../../../../support/ordered-jobs.ts';
import { elements, lost, response, usePackedJobs } from '../../../../../support/packed-jobs.ts';

const stored = (status, headers = {}) => response(status, {}, { 'idempotent-replayed': 'true', ...headers });
const retry = { base_ms: 1, cap_ms: 1, for_s: 86_400 };

async function setup(t, upstream = {}, items = [{ idempotency_key: 'a' }], entry = {}) {
  const store = await usePackedJobs(t, { idempotency_header: 'Idempotency-Key', retry, ...upstream }, entry);
  await store.add(...items);
  /** The calls that are due after so many seconds get this response. */
  const after = async (seconds, respond) => {
    await passTime(store, seconds * 1000);
    return store.names(respond);
  };
  return { ...store, after };
}

t.test('a job waits at a 409 only if a gateway may have sent its earlier 5xx', async (t) => {
  const cases = {
    'a 504': [{}, response(504), 'scheduled'],
    'a plain 503': [{}, response(503), 'scheduled'],
    'the 503 of Varnish': [{}, response(503, {}, { server: 'Varnish', 'retry-after': '1' }), 'scheduled'],
    'a 500 under a retry rule': [{ rules: [{ status: 500, then: 'retry' }] }, response(500), 'scheduled'],
    'a key that expires in the pause': [{ key_ttl_s: 2 }, response(504), 'held'],
    'such a key after a plain 503': [{ key_ttl_s: 2 }, response(503), 'held'],
    'the 503 of the API': [{}, response(503, {}, { 'retry-after': '1' }), 'failed'],
    'a 502 that means unavailable': [{ rules: [{ status: 502, then: 'unavailable' }] }, response(502), 'failed'],
    'a 408': [{}, response(408), 'scheduled'],
    'a 425': [{}, response(425), 'failed'],
    'a rule for the 409': [{ rules: [{ status: 409, then: 'fail' }] }, response(504), 'failed'],
    'no idempotency header': [{ idempotency_header: null, on_unknown: 'resend' }, response(504), 'failed'],
  };
  for (const [name, [upstream, first, state]] of Object.entries(cases)) {
    await t.test(name, async (t) => {
      const { after, states } = await setup(t, upstream);
      await after(0, first);
      t.same(await after(1.5, response(409)), ['a']);
      t.same(await states(), { [state]: 'a' });
    });
  }
});

for (const [for_s, pauses] of [
  [0, [1, 2, 4, 8, 16, 28]],
  [100, [1, 2, 4, 8, 16, 32, 36]],
  [86_400, [1, 2, 4, 8, 16, 32, 64, 128, 256, 88]],
]) {
  t.test(`with for_s ${for_s}, the pauses at a 409 double until the wait is over`, async (t) => {
    const { after, states } = await setup(t, { retry: { ...retry, for_s, max_attempts: 2 } });
    await after(0, response(504));
    await after(1, response(409));
    for (const seconds of pauses) {
      t.same([await after(seconds - 0.5, response(409)), await after(0.5, response(409))], [[], ['a']], `${seconds} s`);
    }
    t.same(await states(), { failed: 'a' });
  });
}

t.test('a longer Retry-After of the 409 wins, and the result of the first call ends the job', async (t) => {
  const { after, states } = await setup(t);
  await after(0, response(504));
  await after(1, response(409, {}, { 'retry-after': '20' }));
  t.same([await after(19, response(201)), await after(1, response(201))], [[], ['a']]);
  t.same(await states(), { succeeded: 'a' });
});

t.test('the calls of the wait take turns under a small daily limit, and not under a large one', async (t) => {
  const calls = new Map();
  for (const limit of [20, 20_000]) {
    const store = await setup(t);
    await store.putLimit('daily', { limit, per: 86_400, upstreams: ['api'] });
    await store.after(0, response(504));
    for (let step = 0; step < 10; step++) await store.after(48, response(409));
    calls.set(limit, (await store.job('a')).attempts.length);
  }
  t.ok(calls.get(20) < calls.get(20_000), [...calls].join(' '));
});

for (const [status, supersede] of [
  [504, false],
  [504, true],
  [524, true],
] as const) {
  t.test(`the next value waits for a call behind a ${status}, with supersede ${supersede}`, async (t) => {
    const { after, add } = await setup(t, {}, [update('a1', { supersede })]);
    await after(0, response(status));
    await add(update('a2', { supersede }));
    const calls = [await after(1, response(409)), await after(1, response(200)), await after(0, response(200))];
    t.same(calls, [['a1'], ['a1'], ['a2']]);
  });
}

t.test('a job that waits at a 409 is superseded once the API replays its error', async (t) => {
  const { after, add } = await setup(t, { rules: [{ status: '5xx', then: 'retry' }] }, [
    update('a1', { supersede: true }),
  ]);
  await after(0, response(502));
  await after(1, response(409));
  await add(update('a2', { supersede: true }));
  t.same([await after(1, stored(500)), await after(1, response(200))], [['a1'], ['a2']]);
});

t.test('a repeatable pack keeps its key while it waits at a 409', async (t) => {
  const store = await setup(t, { retry: { ...retry, max_attempts: 2 } }, elements('ab'), { repeatable: true });
  const keys = [];
  for (const respond of [response(504), response(409), response(409), undefined]) {
    await passTime(store, 2_000);
    keys.push(...(await store.work(respond)).map(({ key }) => key));
  }
  t.same(keys, Array(4).fill(keys[0]));
  t.same(await store.states(), { succeeded: 'ab' });
});

t.test('only a known header with a known value marks a stored error', async (t) => {
  const marks = {
    a: { 'idempotent-replayed': 'True' },
    b: { 'x-idempotency-replayed': 'true' },
    c: { 'chargebee-idempotency-replayed': 'true' },
    d: { 'idempotency-status': 'Repeated' },
    e: { 'idempotency-relayed': 'e' },
    w: { 'x-idempotency-replayed': 'false' },
    x: { 'idempotency-status': 'Original' },
    y: { 'repeatability-result': 'accepted' },
    z: { 'idempotency-key': 'z' },
  };
  const { after, states } = await setup(
    t,
    {},
    Object.keys(marks).map((idempotency_key) => ({ idempotency_key })),
  );
  await after(0, ({ names }) => response(500, {}, marks[names]));
  t.same(await states(), { failed: 'abcde', scheduled: 'wxyz' });
});

t.test('stored errors fail their jobs, and close nothing', async (t) => {
  const names = 'abcdefghijklmno';
  const { after, states, database } = await setup(
    t,
    {},
    [...names].map((idempotency_key) => ({ idempotency_key })),
  );
  const special = { a: stored(429, { 'retry-after': '60' }), b: stored(503), c: stored(429) };
  await after(0, ({ names }) => special[names] ?? stored(500));
  t.same(await states(), { failed: names });
  t.same(await database.query('select name from sluice.targets'), []);
});

t.test('a probe that gets a stored error frees its place, and does not widen the ramp', async (t) => {
  const { after, add } = await setup(t);
  await after(0, response(429, {}, { 'retry-after': '1' }));
  await add({ idempotency_key: 'b' }, { idempotency_key: 'c' });
  t.same([(await after(10, stored(500))).length, (await after(10, stored(500))).length], [1, 1]);
});

t.test('a stored error holds a pack, or splits it if it is repeatable', async (t) => {
  for (const status of [429, 502]) {
    for (const repeatable of [false, true]) {
      await t.test(`${status}, repeatable ${repeatable}`, async (t) => {
        const { after, states } = await setup(t, {}, elements('abcd'), { repeatable });
        await after(0, lost);
        await after(1, stored(status));
        t.same(await after(1), repeatable ? ['ab', 'cd'] : []);
        t.same(await states(), { [repeatable ? 'succeeded' : 'held']: 'abcd' });
      });
    }
  }
});

t.test('after a stored error, a proven absence does not repeat the call', async (t) => {
  const lookups = [{ method: 'POST', path: '/orders', key: '/ref', get: '/orders/{key}', absent_after_s: 1 }];
  const item = { idempotency_key: 'a', path: '/orders', body: { ref: 'a' } };
  const { after, states } = await setup(t, { on_unknown: 'hold', lookups }, [item]);
  await after(0, stored(500));
  t.same(await after(2, response(404)), ['a']);
  t.same(await states(), { failed: 'a' });
});

t.test('a job whose pack is held after a stored refusal can take a fresh key', async (t) => {
  const { after, states, send, ids } = await setup(t, {}, elements('ab'));
  await after(0, lost);
  await after(1, stored(422));
  t.same(await states(), { held: 'ab' });
  await send(`/v1/jobs/${ids.get('a')}/retry`, { fresh_key: true });
  t.same(await after(1), ['a']);
});

t.test('a 5xx that a rule declares a refusal begins no wait at a later 409', async (t) => {
  const { after, act, job } = await setup(t, { rules: [{ status: 500, then: 'fail' }] });
  await after(0, response(500));
  await act('a', 'retry');
  await after(1, response(409));
  t.has(await job('a'), { state: 'failed', in_doubt: false });
});
