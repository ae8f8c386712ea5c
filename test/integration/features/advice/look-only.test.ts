/** A retry with `look_only` sends a call only after a proven absence. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, listing, lookup, order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';

t.test('one request decides held jobs, and leaves the undecided ones to a person', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'), order('b'), order('c'), order('d', { body: {} }));
  await s.define({ lookups: [lookup] });
  t.strictSame(await s.advised('a'), ['null: retry all look_only']);
  t.has(await s.follow('a', null), { retried: 3, skipped: 1 });
  const found = { a: listing('a'), b: listing(), c: listing('another') };
  const requests = await s.repeat(11, ({ method, names }) => (method === 'GET' ? found[names] : created));
  t.equal(requests.filter((each) => each.startsWith('POST')).length, 1);
  t.strictSame(await s.states(), { succeeded: 'ab', held: 'cd' });
  await s.define({ lookups: [lookup], timeout_ms: 5_000 });
  for (const name of 'cd') t.equal((await s.job(name, '/explain')).step, 'search');
  await s.define({ lookups: [{ ...lookup, get: '/orders?reference={key}' }] });
  t.equal((await s.job('c', '/explain')).step, 'look_only', 'a corrected entry searches again');
});

t.test('an earlier plain retry does not let the call go', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'));
  await s.define({ lookups: [lookup] });
  await s.act('a', 'retry');
  await s.act('a', 'cancel');
  t.has(await s.send('/v1/jobs/retry', { filter: { state: 'cancelled' }, look_only: true }), { changed: 1 });
  t.strictSame([...new Set(await s.repeat(11, listing('another')))], ['GET /orders?ref=a']);
  t.strictSame(await s.states(), { held: 'a' });
});

t.test('it refuses a job that any search would send, and one without a doubt', async (t) => {
  const s = await useAdvisedJobs(t, { lookups: [{ ...lookup, absent_after_s: undefined }] });
  await s.add(order('503'), order('422'));
  await s.work(({ names }) => response(Number(names)));
  t.has(await s.act('503', 'cancel'), { in_doubt: true });
  for (const id of s.ids.values()) t.has(await s.send(`/v1/jobs/${id}/retry`, { look_only: true }), { status: 409 });
});

t.test(
  'if an API spends a key before its work, and refuses each repeat, an absence leads to a fresh key',
  async (t) => {
    const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', lookups: [lookup], retry: {} });
    await s.add(order('a'), order('b'));
    const spent = (await s.work(response(504))).map(({ key }) => key);
    const records = ['a'];
    const api = ({ method, names, key }) => {
      if (method === 'GET') return listing(...records.filter((each) => each === names));
      if (spent.includes(key)) return response(400, { code: 159, error: 'Duplicate request' });
      records.push(names);
      return created;
    };
    const steps = [];
    for (const when of [null, 'cause_fixed']) {
      await s.repeat(2, api);
      steps.push(await s.advised('a'));
      await s.follow('a', when);
    }
    await s.repeat(1, api);
    t.strictSame(steps, [['null: retry all look_only'], ['cause_fixed: retry b fresh_key']]);
    t.strictSame([records, await s.advised('a')], [['a', 'b'], undefined]);
  },
);

t.test('its fresh key does not count as a key that the API knows', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', lookups: [lookup] });
  await s.add(order('a'));
  await s.work(response(504));
  await s.send(`/v1/jobs/${s.ids.get('a')}/retry`, { look_only: true, fresh_key: true });
  const { batch_id } = await s.act('a', 'cancel');
  t.has(await s.send(`/v1/batches/${batch_id}/retry`), { retried: 0, in_doubt: 1 });
});
