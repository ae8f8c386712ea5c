/** A search for its record ends the doubt about a job, and nothing else lets an unsafe call be sent again. */
import t from 'tap';
import { reap } from '../../../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { passTime } from '../../../../../support/counted-clock.ts';
import {
  created,
  findsAll,
  listing,
  lookup,
  order,
  useLookedUpJobs as setup,
} from '../../../../../support/looked-up-jobs.ts';
import { elements, lost, response } from '../../../../../support/packed-jobs.ts';

t.test('the found record is the answer of the job, short or long', async (t) => {
  const { add, after, job, results, get } = await setup(t);
  await add(order('a'), order('b'));
  await after(0, response(502, 'x'.repeat(30_000)));
  const records = [{ ref: 'a' }, { ref: 'b', text: 'y'.repeat(30_000) }];
  await after(1, response(200, { orders: [{ ref: 'ab' }, ...records] }));
  for (const record of records) {
    const result = (await results()).find(({ idempotency_key }) => idempotency_key === record.ref);
    t.hasStrict(result, { state: 'succeeded', evidence: 'reconciled', status: 200, complete: true, body: record });
    const excerpt = JSON.stringify(record);
    t.hasStrict(await job(record.ref), { attempts_used: 1, response: { status: 200, excerpt } });
    t.ok(JSON.stringify((await get(`/v1/receipts/${record.ref}`)).body).includes(JSON.stringify(excerpt)));
  }
});

t.test('a missing record counts only after absent_after_s since the latest call', async (t) => {
  const { lose, after, states } = await setup(t);
  await lose(order('a'));
  for (const ending of [lost, created]) {
    t.same(await after(58, listing()), ['GET /orders?ref=a']);
    t.same(await after(3, listing()), ['GET /orders?ref=a']);
    t.same(await after(0, ending), ['POST /orders']);
  }
  t.same(await states(), { succeeded: 'a' });
});

t.test('ten unclear results hold the job, and a retry looks once more before it sends', async (t) => {
  const { lose, after, repeat, results, act, states } = await setup(t);
  await lose(order('a'), order('b'));
  t.equal((await repeat(12, listing('other'))).length, 20);
  t.same(await states(), { held: 'ab' });
  t.match((await results())[0].message, /no record in it has the job's reference/);
  await act('a', 'retry');
  await act('b', 'retry');
  await after(0, listing('b'));
  t.same(await after(0, created), ['POST /orders']);
  t.same(await states(), { succeeded: 'ab' });
});

t.test('the lookup of a retry outlasts a passing error, and an unclear result keeps the doubt', async (t) => {
  const { lose, define, after, repeat, act, states } = await setup(t, { lookups: [] });
  await lose(order('a'));
  await define({ lookups: [lookup] });
  await act('a', 'retry');
  await after(1000, response(425));
  t.same(await after(1000, ({ method }) => (method === 'GET' ? listing('other') : response(429))), [
    'GET /orders?ref=a',
  ]);
  t.same(await after(1000, response(409)), ['POST /orders']);
  await repeat(1, findsAll);
  t.same(await states(), { succeeded: 'a' }, 'the conflict was with its own record');
});

t.test('throttles, stops and an outage within for_s hold no job', async (t) => {
  const { lose, add, after, repeat, states } = await setup(t, { retry: { for_s: 86_400 } });
  await lose(order('a'));
  for (const status of [429, 502, 401]) t.equal((await repeat(11, response(status))).length, 11);
  await add(order('b'));
  t.same(await after(0, created), ['POST /orders'], 'a refused lookup stops no call');
  await after(1000, findsAll);
  t.same(await states(), { succeeded: 'ab' });
});

t.test('a lookup that is refused for a day holds its job', async (t) => {
  const { lose, after, repeat, states } = await setup(t);
  await lose(order('a'));
  await after(86_400, response(401));
  await repeat(10, response(401));
  t.same(await states(), { held: 'a' });
});

t.test('a search that works does not end an outage of calls', async (t) => {
  const { add, after, repeat, states } = await setup(t, { outage: { failures: 2 } });
  await add(order('a'), order('b'));
  await after(0, response(502));
  await repeat(2, findsAll);
  t.same(await states(), { succeeded: 'ab' });
  await add(order('c'), order('d'));
  t.same(await after(1, created), ['POST /orders']);
});

t.test('a lookup as the probe of a stop fails no job, and the next call is a try', async (t) => {
  const { lose, add, after, states } = await setup(t, { retry: { base_ms: 1 } });
  await lose(order('a'));
  await after(20, listing());
  await add(order('b'), order('c'), order('d'), order('e'));
  for (let call = 0; call < 3; call++) await after(0, response(401), 1);
  t.same(await after(70, findsAll), ['GET /orders?ref=a']);
  t.same(await after(0, created), ['POST /orders']);
  t.equal((await states()).failed, undefined);
});

t.test('a lookup that keeps failing leaves the probe of a stop to a call', async (t) => {
  const { lose, add, after, repeat, states } = await setup(t);
  await lose(order('a'));
  await add(order('b'), order('c'));
  for (const _ of 'abc') await after(0, response(401), 1);
  await repeat(2, response(401));
  for (const seconds of [1000, 1, 1])
    await after(seconds, ({ method }) => (method === 'GET' ? response(401) : created));
  t.same(await states(), { scheduled: 'a', succeeded: 'bc' });
});

t.test('a retry after a broken seal looks first', async (t) => {
  const lookups = [{ ...lookup, path: '/bulk/*', key: '/inputs/0/id', record_key: '/ref' }];
  const { lose, define, repeat, act, job } = await setup(t, {
    idempotency_header: 'Idempotency-Key',
    lookups: [],
    retry: { max_attempts: 1 },
  });
  await lose(...elements('ab'));
  await define({ lookups });
  t.notMatch((await job('a', '/explain')).waiting_on[0].detail, /lookup/, 'a retry of the whole pack makes none');
  await act('b', 'cancel');
  await act('a', 'retry');
  t.same(await repeat(2, findsAll), ['GET /orders?ref=a']);
});

t.test('the advice promises a lookup only while the address is that of the call', async (t) => {
  const { lose, define, job } = await setup(t, { lookups: [] });
  const advice = async () => (await job('a', '/explain')).waiting_on[0].detail;
  await lose(order('a'));
  await define({ lookups: [lookup] });
  t.match(await advice(), /makes its lookup first/);
  await define({ lookups: [lookup], base_url: 'https://other.example.test' });
  t.notMatch(await advice(), /lookup/);
});

t.test('a lookup costs 1, in the window and in its audit', async (t) => {
  const { putLimit, lose, after, get } = await setup(t);
  await putLimit('daily', { limit: 8, per: 86_400, upstreams: ['api'] });
  await lose(order('a', { cost: 7 }));
  t.same(await after(1, findsAll), ['GET /orders?ref=a']);
  t.equal((await get('/admin/rate-windows/daily/audit')).body.max_starts, 8);
});

t.test('a job is held if a rule says so, or if its lookup or its address is gone', async (t) => {
  const { add, lose, after, define, job, act, states } = await setup(t, { rules: [{ status: 418, then: 'hold' }] });
  await add(order('a'));
  await after(0, response(418));
  await lose(order('b'));
  await define({ lookups: [] });
  t.same(await after(100, created), []);
  t.same(await states(), { held: 'ab' });
  await define();
  await lose(order('c'));
  await define({ base_url: 'https://other.example.test' });
  t.equal((await job('c')).reason, 'upstream_changed');
  await act('c', 'retry');
  t.same(await after(100, created), ['POST /orders']);
});

t.test('with keys, a lookup comes only when the key has expired', async (t) => {
  const { lose, after } = await setup(t, { idempotency_header: 'Idempotency-Key', key_ttl_s: 100 });
  await lose(order('a'));
  t.same(await after(1, lost), ['POST /orders']);
  t.same([...(await after(200, findsAll)), ...(await after(0, findsAll))], ['GET /orders?ref=a']);
});

t.test('a crash during the call or the lookup leads to a lookup', async (t) => {
  const { add, claim, database, after, job } = await setup(t);
  await add(order('a'));
  for (const _ of ['call', 'lookup']) {
    await passTime({ database }, 10_000);
    await claim();
    await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
    t.equal(await reap({ database, clock: systemClock }), 1);
    await database.query(`update sluice.workers set lease_expires_at = 'infinity'`);
  }
  t.same(await after(10, findsAll), ['GET /orders?ref=a']);
  t.equal((await job('a')).attempts.length, 1);
});

for (const [idempotency_header, doubt, packs] of [
  [null, lost, ['ac']],
  ['Idempotency-Key', response(422), ['a', 'c']],
]) {
  t.test(
    `each job of a PUT pack is looked up alone, and the missing ones share a pack unless it was refused (${idempotency_header})`,
    async (t) => {
      const ofPack = {
        ...lookup,
        method: 'PUT',
        path: '/bulk/*',
        key: '/inputs/0/id',
        record_key: '/ref',
        get: '/{1}?ref={key}',
      };
      const { add, after, names, states } = await setup(
        t,
        { idempotency_header, lookups: [ofPack] },
        { method: 'PUT' },
      );
      await add(...elements('abc', { method: 'PUT' }));
      await after(0, doubt);
      const asked = await after(100, ({ names }) => (names === 'b' ? listing('b') : listing()));
      t.same(asked.sort(), ['GET /contacts?ref=a', 'GET /contacts?ref=b', 'GET /contacts?ref=c']);
      t.same(await names(), packs);
      t.same(await states(), { succeeded: 'abc' });
    },
  );
}
