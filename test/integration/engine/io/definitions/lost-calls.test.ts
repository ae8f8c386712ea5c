/** A resume after a restore asks before it repeats a call that could take effect twice. */
import t, { type Test } from 'tap';
import { assumeLostCalls, noticeRestore } from '../../../../../src/engine/io/definitions/restored.ts';
import { callbackKeyPrefix } from '../../../../../src/engine/model/jobs/callback.ts';
import { passTime } from '../../../../support/counted-clock.ts';
import { assertInvariants } from '../../../../support/invariants.ts';
import { created, listing, lookup, order, useLookedUpJobs } from '../../../../support/looked-up-jobs.ts';
import { accepting, elements, lost, response } from '../../../../support/packed-jobs.ts';
import { strictly } from '../../../../support/patterns.ts';
import { withKeys } from '../../../../support/with-keys.ts';

const orders = (refs: string, fields = {}) => [...refs].map((ref) => order(ref, fields));
const noLookups = { lookups: undefined };

async function setup(t: Test, upstream = {}) {
  const store = await useLookedUpJobs(t, upstream);
  return {
    ...store,
    restore: () => noticeRestore(store.database, true),
    resume: (unfinished?: string) => store.request('POST', '/admin/resume', unfinished && { unfinished }),
    async check() {
      await noticeRestore(store.database, true);
      t.equal((await store.request('POST', '/admin/resume', { unfinished: 'check' })).status, 200);
      await assertInvariants(store.connectionString);
    },
    retryHeld: () => store.send('/v1/jobs/retry', { filter: { state: 'held' } }),
  };
}

t.test('a resume needs a choice if a job could take effect twice, and `send` repeats as it is', async (t) => {
  const s = await setup(t);
  await s.putUpstream('careful', { base_url: 'https://careful.example.test', on_unknown: 'hold' });
  await s.add(...orders('ab', { ordering_key: 'one' }), { idempotency_key: 'c', upstream: 'careful', method: 'GET' });
  t.equal((await s.resume()).status, 200, 'without a pause, there is nothing to choose');
  await s.restore();
  const { status, body } = await s.resume();
  t.equal(status, 409);
  t.match(body.detail, /^3 unfinished jobs .* 2 at "api", 1 at "careful".*"check".*"send"/);
  t.same(await s.names(created), [], 'the pause stays');
  t.equal((await s.resume('send')).status, 200);
  t.same((await s.drain(created)).sort(), ['a', 'b', 'c']);
  t.equal(await s.count('attempts'), 3);
});

t.test('jobs that are safe to repeat, or not due, need no choice and get no check', async (t) => {
  const s = await setup(t, { resend_paths: ['/search'] });
  await s.add(
    { idempotency_key: 'a', method: 'GET' },
    { idempotency_key: 'b', method: 'PUT', body: {} },
    { idempotency_key: 'c', path: '/search', body: {} },
    order('d', { run_at: new Date(Date.now() + 86_400_000).toISOString() }),
  );
  await s.restore();
  t.equal((await s.resume()).status, 200);
  await s.check();
  t.equal(await s.count('attempts'), 0);
});

t.test('a callback and a job that follows an operation need no choice, but a PUT in a pack does', async (t) => {
  const s = await setup(t, noLookups);
  await s.add(...orders('ab'));
  await s.restore();
  const change = (name, set) => s.database.query(`update sluice.jobs set ${set} where id = $1`, [s.ids.get(name)]);
  await change('a', `operation = '{}'`);
  t.match((await s.resume()).body.detail, /^1 unfinished job /);
  await change('b', `key_source = 'derived', idempotency_key = '${callbackKeyPrefix}b'`);
  await s.database.query(`update sluice.idempotency_keys set key = $1 where key = 'b'`, [`${callbackKeyPrefix}b`]);
  t.equal((await s.resume()).status, 200);

  await s.define({}, { method: 'PUT' });
  await s.add(...elements('c', { method: 'PUT' }));
  await s.restore();
  t.equal((await s.resume()).status, 409);
});

t.test('a check finds the records that exist, also of jobs from the pause, and sends only the others', async (t) => {
  const s = await setup(t);
  await s.add(...orders('ab', { ordering_key: 'one' }));
  await s.restore();
  await s.add(...orders('cd', { ordering_key: 'one' }));
  await s.check();
  const atApi = ['a', 'c'];
  const requests = await s.repeat(8, ({ names, method }) =>
    method === 'POST' ? created : listing(...atApi.filter((ref) => ref === names)),
  );
  t.same(
    requests.map((request) => request.replace('/orders', '')),
    ['GET ?ref=a', 'GET ?ref=b', 'POST ', 'GET ?ref=c', 'GET ?ref=d', 'POST '],
  );
  t.same(await s.states(), { succeeded: 'abcd' });
});

t.test('a record with other values confirms no call that was only assumed, and a retry sends that call', async (t) => {
  const s = await setup(t);
  await s.add(order('a', { body: { ref: 'a', price: 12 } }));
  await s.check();
  const older = response(200, { orders: [{ ref: 'a', price: 10 }] });
  t.same(await s.repeat(1, () => older), ['GET /orders?ref=a']);
  t.same(await s.states(), { held: 'a' });
  await s.retryHeld();
  await passTime(s, 3_600_000);
  t.same(await s.repeat(2, ({ method }) => (method === 'POST' ? created : older)), [
    'GET /orders?ref=a',
    'POST /orders',
  ]);
  t.same(await s.states(), { succeeded: 'a' });
});

for (const [sent, stored, state, key] of [
  [{ price: 12.5, email: 'Ada@example.com' }, { id: 7, price: '12.50', email: 'ada@example.com' }, 'succeeded'],
  [{ due: '2026-03-02T10:00:00+01:00', note: '' }, { due: '2026-03-02T09:00:00Z', note: null }, 'succeeded'],
  [{ customer: 7, password: 'x', lines: [{ n: 1 }] }, { customer: { id: 7 }, lines: [{ id: 2, n: 1 }] }, 'succeeded'],
  [{ fields: { plan: 'pro' } }, { fields: { plan: 'free' } }, 'held'],
  [{ plan: 'pro' }, { plan: 'free' }, 'held', '/metadata/ref'],
  [{ phone: '123' }, { phone: null }, 'held'],
  [{ phone: null }, { phone: '123' }, 'held'],
  [{ tags: ['y'] }, { tags: ['x'] }, 'held'],
  [{ tags: ['x'] }, { tags: ['x', 'y'] }, 'held'],
  [{ zip: '1234' }, { zip: '01234' }, 'held'],
  [{ price: 0 }, { price: { amount: 5 } }, 'held'],
  [{ price: 19.99 }, { price: JSON.rawJSON('19.989999999999998') }, 'succeeded'],
  [{ owner: JSON.rawJSON('9007199254740993') }, { owner: JSON.rawJSON('9007199254740992') }, 'held'],
  [{ owner: JSON.rawJSON('9007199254740993') }, { owner: '9007199254740993' }, 'succeeded'],
] as const) {
  t.test(
    `an assumed call with ${JSON.stringify(sent)} is ${state} at a record with ${JSON.stringify(stored)}`,
    async (t) => {
      const s = await setup(t, { lookups: [{ ...lookup, key: key ?? '/ref' }] });
      const reference = { ref: 'a', metadata: { ref: 'a' } };
      await s.add(order('a', { body: { ...reference, ...sent } }));
      await s.check();
      await s.repeat(1, () => response(200, { orders: [{ ...reference, ...stored }] }));
      t.same(await s.states(), { [state]: 'a' });
    },
  );
}

for (const [key, record_key, body, record] of [
  [
    '/order/ref',
    '/ref',
    { source: 'import', order: { ref: 'a', price: 12, source: 'web' } },
    (price) => ({ ref: 'a', price, source: 'web' }),
  ],
  ['/ref', '/metadata/ref', { ref: 'a', price: 12 }, (price) => ({ metadata: { ref: 'a' }, price })],
  [
    '/ref',
    '/data/ref',
    { ref: 'a', price: 12, type: 'sale' },
    (price) => ({ type: 'orders', data: { ref: 'a', price, type: 'sale' } }),
  ],
  [
    '/order/meta/ref',
    '/meta/ref',
    { order: { meta: { ref: 'a' }, price: 12 } },
    (price) => ({ meta: { ref: 'a' }, price }),
  ],
] as const) {
  t.test(
    `an assumed call with its reference at ${key} is compared with a record that has it at ${record_key}`,
    async (t) => {
      for (const [price, state] of [
        [10, 'held'],
        [12, 'succeeded'],
      ] as const) {
        const s = await setup(t, { lookups: [{ ...lookup, key, record_key }] });
        await s.add(order('a', { body }));
        await s.check();
        await s.repeat(1, () => response(200, { orders: [record(price)] }));
        t.same(await s.states(), { [state]: 'a' });
      }
    },
  );
}

const inAnHour = () => ({ expires_at: new Date(Date.now() + 3_600_000).toISOString() });

t.test('a job that expires after the check ends in doubt, and lets the next job of its key go', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.add(order('a', { ordering_key: 'one', ...inAnHour() }), order('b', { ordering_key: 'one' }));
  await s.check();
  await passTime(s, 7_200_000);
  t.same(await s.drain(created), ['b']);
  t.match(await s.job('a'), strictly({ state: 'expired', in_doubt: true }));
});

t.test('a job with a real lost call is still held at its deadline after a check', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.add(order('a', inAnHour()));
  await s.names(lost);
  await s.check();
  await passTime(s, 7_200_000);
  t.same(await s.drain(created), []);
  t.same(await s.states(), { held: 'a' });
});

t.test('jobs whose deadline has passed during the pause spend no quota on lookups', async (t) => {
  const s = await setup(t);
  await s.add(...orders('ab', inAnHour()));
  await s.restore();
  await passTime(s, 7_200_000);
  await s.check();
  t.same(await s.after(0, listing()), []);
  t.same(await s.states(), { expired: 'ab' });
});

t.test('a job that has got a 500 under its key expires after a check, as it does without one', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.add(order('a', inAnHour()));
  await s.names(response(500, {}));
  await s.check();
  await passTime(s, 7_200_000);
  t.same(await s.drain(created), []);
  t.same(await s.states(), { expired: 'a' });
});

t.test(
  'a job whose deadline has passed during the pause expires in doubt, and no retry of held jobs sends it',
  async (t) => {
    const s = await setup(t, noLookups);
    await s.add(order('a', inAnHour()));
    await s.restore();
    await passTime(s, 7_200_000);
    await s.check();
    t.same(await s.drain(created), []);
    t.equal((await s.retryHeld()).changed, 0);
    t.match(await s.job('a'), strictly({ state: 'expired', in_doubt: true }));
  },
);

t.test('an absence proves nothing until `absent_after_s` have passed since the resume', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  await passTime(s, 3_600_000);
  await s.check();
  t.same(await s.after(0, listing()), ['GET /orders?ref=a']);
  t.same(await s.after(30, listing()), ['GET /orders?ref=a']);
});

t.test('without a lookup, each job is held at once, and one retry sends them in order', async (t) => {
  const s = await setup(t, noLookups);
  await s.add(...orders('abc', { ordering_key: 'one' }));
  await s.check();
  t.same(await s.states(), { held: 'abc' });
  t.match(await s.job('b'), strictly({ reason: 'outcome_unknown', in_doubt: true }));
  t.same(await s.names(created), []);
  t.equal((await s.retryHeld()).changed, 3);
  t.same(await s.names(lost), ['a']);
  t.equal((await s.act('a', 'retry')).state, 'ready', 'the jobs behind it have not overtaken it');
  t.same(await s.drain(created), ['a', 'b', 'c']);
});

t.test('a later job that is cancelled after the check has overtaken nothing', async (t) => {
  const s = await setup(t, noLookups);
  await s.add(...orders('abc', { ordering_key: 'one' }));
  await s.check();
  await s.act('c', 'cancel');
  await s.retryHeld();
  t.same(await s.drain(created), ['a', 'b']);
});

t.test('a job that is cancelled or replaced during the pause is in doubt', async (t) => {
  const s = await setup(t);
  await s.add(...orders('ab'));
  await s.restore();
  await s.act('a', 'cancel');
  await s.add(order('c', { replaces: 'b' }));
  await s.check();
  t.equal((await s.job('a')).in_doubt, true);
  t.same(await s.states(), { cancelled: 'ab', held: 'c' });
});

t.test('a lookup can be added later, also to an upstream that is newer than each call', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  await s.work(created);
  await passTime(s, 1_000);
  const other = { base_url: 'https://other.example.test', idempotency_header: null };
  await s.putUpstream('other', other);
  await s.add(order('b', { upstream: 'other' }));
  await s.check();
  await s.putUpstream('other', { ...other, lookups: [lookup] });
  await s.send('/v1/jobs/retry', { filter: { state: 'held' }, look_only: true });
  t.same(await s.after(100, listing('b')), ['GET /orders?ref=b']);
});

t.test('a retry during the pause does not make an old key young', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.add(order('a'));
  await s.work(response(422));
  await passTime(s, 3 * 86_400_000);
  await s.restore();
  await s.act('a', 'retry');
  await s.check();
  t.same(await s.states(), { held: 'a' });
});

t.test('a job that a retry blocks again during the check is checked too', async (t) => {
  const s = await setup(t, noLookups);
  await s.add(...orders('ab', { ordering_key: 'one' }));
  await s.work(response(422));
  await s.restore();
  const query = async (text, values) => {
    if (text.includes('sluice.ready_jobs')) await s.act('a', 'retry');
    return s.database.query(text, values);
  };
  await assumeLostCalls({ query }, true);
  t.same(await s.states(), { held: 'ab' });
});

t.test('a FIFO queue keeps its order through lookups', async (t) => {
  const s = await setup(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.add(...orders('abcd', { queue: 'line' }));
  await s.check();
  const posted = [];
  await s.repeat(12, ({ names, method }) => {
    if (method === 'POST') posted.push(names);
    return method === 'POST' ? created : listing(...(names === 'a' ? ['a'] : []));
  });
  t.same(posted, ['b', 'c', 'd']);
});

t.test('a key lets a job go only while the API remembers the keys of the backup’s time', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await passTime(s, 2 * 86_400_000);
  await s.add(order('a'));
  await s.work(created);
  await passTime(s, 86_000_000);
  await s.add(order('b'));
  await s.check();
  t.same(await s.states(), { succeeded: 'a', ready: 'b' });
  await passTime(s, 1_000_000);
  await s.add(order('c'));
  await s.check();
  t.same(await s.states(), { succeeded: 'a', held: 'bc' });
});

t.test('a key does not cover a pack, and one retry sends the held jobs in packs', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.add(...elements('ab'));
  await s.work(lost);
  await s.add(...elements('cd'));
  await s.check();
  t.same(await s.states(), { held: 'abcd' });
  await s.retryHeld();
  t.same(await s.drain(accepting), ['abcd']);
});

t.test('a job that a worker of the backup had claimed, but not started, is checked too', async (t) => {
  const s = await setup(t, noLookups);
  await s.add(...orders('ab'));
  await s.claim();
  await s.database.query('insert into sluice.claims_ahead (id, worker_id) values ($1, $1)', [s.workerId]);
  await s.database.query('update sluice.running_jobs set claim_ahead = worker_id');
  await s.restore();
  t.equal((await s.resume()).status, 409);
  await s.check();
  t.same(await s.states(), { held: 'ab' });
});

t.test('a check goes through many steps, can be repeated, and counts in no audit', async (t) => {
  const s = await setup(t, { ...withKeys, ...noLookups });
  await s.putLimit('quota', { limit: 10, per: 60, upstreams: ['api'] });
  for (const batch of 'abc') {
    await s.submit(Array.from({ length: 700 }, (_, at) => order(batch + at, batch > 'a' && { ordering_key: 'one' })));
  }
  await s.check();
  await s.check();
  t.equal(await s.count('attempts'), 2_100);
  t.equal(await s.count('ready_jobs'), 701);
  t.equal((await s.get('/admin/rate-windows/quota/audit')).body.max_starts, 0);
});
