/** The retry of a job in doubt searches for its record before it sends the call. */
import t from 'tap';
import { databaseNowMs, passTime } from '../../../../../support/counted-clock.ts';
import {
  created,
  findsAll,
  listing,
  lookup,
  order,
  useLookedUpJobs as setup,
} from '../../../../../support/looked-up-jobs.ts';
import { elements, lost, response } from '../../../../../support/packed-jobs.ts';

const keyed = { idempotency_header: 'Idempotency-Key' };
const gets = (names: string) => [...names].map((name) => `GET /orders?ref=${name}`);

t.test('held jobs are cancelled by filter, and their retry sends only the missing ones', async (t) => {
  const { lose, define, send, after, states } = await setup(t, { lookups: [], outage: null });
  await lose(order('a'), order('b'), order('c'), order('d', { body: {} }));
  await define({ lookups: [lookup] });
  await send('/v1/jobs/cancel', { filter: { upstream: 'api' } });
  t.has(await send('/v1/jobs/retry', { filter: { state: 'cancelled', in_doubt: true } }), { changed: 4 });
  const found = { a: listing('a'), b: listing(), c: listing('other') };
  t.same(await after(100, ({ names }) => found[names]), gets('abc'));
  await after(0, created);
  t.same(await states(), { succeeded: 'abcd' }, 'a person has asked for c and d');
});

t.test('a job that was cancelled before its lookup is never sent without evidence', async (t) => {
  const { lose, act, repeat, states } = await setup(t);
  await lose(order('a'));
  await act('a', 'cancel');
  await act('a', 'retry');
  t.same(await repeat(11, listing('other')), gets('a'.repeat(10)));
  t.same(await states(), { held: 'a' });
});

t.test('failed, dismissed and expired jobs look first if they are in doubt, also under a fresh key', async (t) => {
  const store = await setup(t, { ...keyed, retry: { max_attempts: 1 }, outage: null });
  const { add, after, send, ids, states, database } = store;
  const expires_at = new Date((await databaseNowMs(store)) + 100).toISOString();
  await add(order('a'), order('b'), order('c'), order('d'), order('e', { expires_at, max_attempts: 2 }));
  await after(0, ({ names }) => (names === 'a' ? lost : response(names === 'd' ? 422 : 500)));
  await after(10, created);
  t.same(await states(), { failed: 'abcd', expired: 'e' });
  await send(`/v1/jobs/${ids.get('b')}/dismiss`);
  for (const [name, id] of ids) await send(`/v1/jobs/${id}/retry`, { fresh_key: name === 'c' });
  t.same(await after(0, findsAll), [...gets('abce'), 'POST /orders']);
  t.same(await database.query('select job_id from sluice.repeated_jobs'), []);
});

t.test('a retry does not renew the key of a lost call', async (t) => {
  const { lose, act, repeat, states, database } = await setup(t, { ...keyed, key_ttl_s: 100 });
  await lose(order('a'));
  await act('a', 'cancel');
  await passTime({ database }, 200_000);
  await act('a', 'retry');
  t.notOk((await repeat(12, listing('other'))).includes('POST /orders'));
  t.same(await states(), { held: 'a' });
});

t.test('a replacement looks for the record of the job that it replaces', async (t) => {
  const { lose, add, act, after, job, states } = await setup(t);
  await lose(order('a'), order('b'));
  await add(order('a', { idempotency_key: 'A', replaces: 'a' }), order('b', { idempotency_key: 'B', replaces: 'b' }));
  for (const name of 'AB') await act(name, 'retry');
  t.same(await after(1, ({ names }) => (names === 'A' ? listing('a') : listing())), gets('ab'));
  t.match(JSON.stringify(await job('B', '/explain')), /it waits for a lookup/);
  t.same(await after(100, listing()), gets('b'), 'the first absence came too early');
  t.same(await after(0, created), ['POST /orders']);
  t.same(await states(), { cancelled: 'ab', succeeded: 'AB' });
});

for (const fields of [{}, keyed]) {
  t.test(`a cancelled job of a pack looks first, and is not sent without evidence`, async (t) => {
    const lookups = [{ ...lookup, path: '/bulk/*', key: '/inputs/0/id', record_key: '/ref' }];
    const { lose, define, act, repeat, states } = await setup(t, { ...fields, lookups: [] });
    await lose(...elements('abc'));
    await define({ lookups });
    for (const name of 'abc') await act(name, 'cancel');
    for (const name of 'ab') await act(name, 'retry');
    t.same(new Set(await repeat(13, listing('a'))), new Set(gets('ab')));
    t.same(await states(), { succeeded: 'a', held: 'b', cancelled: 'c' });
  });
}

for (const query of ['', '?v=2']) {
  t.test(`a slash at the end of base_url${query} is no change of the address`, async (t) => {
    const base_url = (end: string) => `https://api.example.test/v1${end}${query}`;
    const { lose, define, after, states, app } = await setup(t, { accounts: 'optional', base_url: base_url('') });
    const putAccount = async (end: string) => {
      const payload = { base_url: base_url(end) };
      const put = await app.app.inject({ method: 'PUT', url: '/admin/upstreams/api/accounts/shop', payload });
      t.ok(put.statusCode < 300, put.body);
    };
    await putAccount('');
    await lose(order('a'), order('b', { partition_key: 'shop' }));
    await define({ base_url: base_url('/') });
    await putAccount('/');
    await after(10, findsAll);
    t.same(await states(), { succeeded: 'ab' });
  });
}

for (const [name, addresses, looks] of [
  ['is another', ['new'], false],
  ['was changed back', ['new', 'third', 'api'], true],
]) {
  t.test(`if base_url ${name}, a retry makes ${looks ? 'its' : 'no'} lookup`, async (t) => {
    const { lose, define, act, after, states, app } = await setup(t, { accounts: 'optional', outage: null });
    const putAccount = (payload) =>
      app.app.inject({ method: 'PUT', url: '/admin/upstreams/api/accounts/shop', payload });
    await putAccount({ base_url: 'https://api.example.test/shop' });
    await lose(order('a'), order('b', { partition_key: 'shop' }));
    for (const host of addresses) {
      await define({ base_url: `https://${host}.example.test` });
      await putAccount({ base_url: `https://${host}.example.test/shop` });
    }
    t.same(await states(), { held: 'ab' });
    for (const each of 'ab') await act(each, 'retry');
    const methods = (await after(1, findsAll)).map((request) => request.split(' ')[0]);
    t.same(methods, looks ? ['GET', 'GET'] : ['POST', 'POST']);
  });
}

t.test(
  'after a change of the idempotency header, a retry looks first, also at the address of an account',
  async (t) => {
    const { lose, define, act, after, app } = await setup(t, { accounts: 'optional', ...keyed, outage: null });
    const payload = { base_url: 'https://shop.example.test/' };
    await app.app.inject({ method: 'PUT', url: '/admin/upstreams/api/accounts/shop', payload });
    await lose(order('a'), order('b', { partition_key: 'shop' }));
    await define({ idempotency_header: null });
    for (const name of 'ab') await act(name, 'retry');
    t.same((await after(1, findsAll)).sort(), gets('ab'));
  },
);
