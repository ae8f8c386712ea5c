/** The advice around a search by hand: its time, its tenant, a retry that fails, and the jobs that need no search. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { databaseNowMs, passTime } from '../../../support/counted-clock.ts';
import { created, lookup, order } from '../../../support/looked-up-jobs.ts';
import { following } from '../../../support/operations.ts';
import { lost, response } from '../../../support/packed-jobs.ts';

const expired = response(403, { message: 'token expired' });
const search = ['record_exists: receipts a', 'record_absent_and_cause_fixed: retry a'];

/** The first response to `a` is lost. Its retry and all other calls are refused. */
async function setup(t, ...items) {
  const s = await useAdvisedJobs(t);
  await s.add(...items);
  await s.work(({ names }) => (names === 'a' ? lost : expired));
  await s.follow('a', 'record_absent');
  await s.drain(expired);
  return s;
}

t.test('a failed retry is quoted, asks for a fix, and does not hide the step of the other jobs', async (t) => {
  const s = await setup(t, order('a'), order('b'), order('c'));
  t.match((await s.poll('a')).advice, /403: "token expired"\. The last retry has failed too/);
  t.strictSame(await s.advised('a'), [...search, 'cause_fixed: retry all']);
  await s.follow('a', 'cause_fixed');
  t.strictSame(await s.drain(created), ['b', 'c']);
  await s.follow('a', 'record_absent_and_cause_fixed');
  t.strictSame(await s.drain(created), ['a']);
  t.equal(await s.advised('a'), undefined);
});

t.test('a job behind the one in doubt waits for its search', async (t) => {
  const inKey = (name: string, ordering_key: string) => order(name, { ordering_key });
  const s = await setup(t, inKey('a', 'x'), inKey('b', 'x'), inKey('c', 'y'), inKey('d', 'y'));
  for (const name of ['c', 'd']) {
    await s.follow('a', 'cause_fixed');
    t.strictSame(await s.drain(created), [name]);
  }
  t.strictSame(await s.advised('a'), search);
});

t.test('a job that is held again asks for a fix too', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'));
  await s.follow('a', 'record_absent');
  await s.after(60, lost);
  t.strictSame(await s.advised('a'), search);
  t.match((await s.poll('a')).advice, /without a response: "reset"\. The last retry has failed too/);
});

t.test('a retry that a deleted upstream refuses asks for a fix too', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key' });
  await s.add(order('a'));
  await s.work(response(500));
  await s.inject('DELETE', '/admin/upstreams/api');
  const { method, path, body } = (await s.poll('a')).advised_requests[1];
  t.ok((await s.inject(method, path, body)).statusCode >= 400, 'the retry is refused');
  t.strictSame(await s.advised('a'), search);
});

t.test('a retry can have three conditions', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.lose(order('a', { queue: 'line' }), order('b', { queue: 'line' }));
  await s.follow('a', 'record_absent');
  await s.drain(({ names }) => (names === 'a' ? expired : created));
  t.strictSame(await s.advised('a'), [
    'record_exists: receipts a',
    'record_absent_and_cause_fixed_and_still_wanted: retry a',
    'not_wanted: dismiss a',
  ]);
  t.match((await s.poll('a')).advice, /cause is fixed, and you still want the call, retry/);
});

for (const [name, upstream, seconds] of [
  ['no setting', {}, 600],
  ['absent_after_s', { lookups: [lookup] }, 60],
  ['the lookup of another path', { lookups: [{ ...lookup, path: '/other' }] }, 600],
  ['a longer follow.for_s', { rules: following({ for_s: 900 }).rules }, 900],
] as const) {
  t.test(`with ${name}, a search counts ${seconds} s after a call that may have taken effect`, async (t) => {
    const s = await useAdvisedJobs(t);
    await s.lose(order('first'));
    // No lookup decides an inherited doubt, so the search stays one by hand.
    await s.add(order('a', { replaces: 'first' }));
    const calledMs = await databaseNowMs(s);
    await s.follow('a', 'record_absent');
    await s.after(30, expired);
    await s.define(upstream);
    const {
      advice,
      advised_requests: [found, absent],
    } = await s.poll('a');
    t.equal(Math.round((Date.parse(absent.search_after) - calledMs) / 1000), seconds);
    t.ok(advice.includes(absent.search_after), advice);
    t.equal(found.search_after, undefined);
  });
}

t.test('a replacement has the time of the job that it replaces', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'));
  const { search_after } = (await s.poll('a')).advised_requests[1];
  await passTime(s, 30_000);
  await s.add(order('b', { replaces: 'a' }));
  t.type(search_after, 'string');
  t.equal((await s.poll('b')).advised_requests[1].search_after, search_after);
});

t.test("an operator's receipt and redrive act for the tenant of the advice", async (t) => {
  const s = await useAdvisedJobs(t, { tenants: ['default', 'shop'] });
  const shop = { 'Sluice-Tenant': 'shop' };
  const items = ['a', 'b', 'c'].map((name) => order(name, { upstream: 'api', method: 'POST' }));
  await s.lose(order('a'));
  await s.inject('POST', '/v1/batches', { items }, shop);
  await s.after(60, ({ names }) => (names === 'a' ? lost : expired));
  const groups = async () => (await s.inject('GET', '/admin/dead-letter/groups', undefined, shop)).json().items;
  const before = await groups();
  t.equal(before.length, 2);
  for (const { advised_requests } of before) {
    const [{ method, path, body, headers }] = advised_requests;
    await s.inject(method, path, body, headers);
  }
  t.strictSame(await groups(), []);
  t.strictSame(
    (await s.poll('a')).advised_requests?.map(({ headers }) => headers),
    [{ 'Sluice-Tenant': 'default' }, undefined],
  );
});

for (const calls of [2, 3]) {
  t.test(
    `a job that has failed after ${calls} 500s ${calls === 3 ? 'warns' : 'does not warn'} of doubles`,
    async (t) => {
      const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', retry: { max_attempts: calls } });
      await s.add(order('a'));
      await s.repeat(calls, response(500));
      t.strictSame(await s.advised('a'), ['cause_fixed: retry a']);
      t.equal(
        /take effect again.*"method":"POST","status":500,"then":"hold"/.test((await s.poll('a')).advice),
        calls === 3,
      );
    },
  );
}
