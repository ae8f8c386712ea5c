/** Advice sends a call again only with proof, and keeps the order or says that it cannot. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, lookup, order } from '../../../support/looked-up-jobs.ts';
import { element, entry, response } from '../../../support/packed-jobs.ts';
import { containing } from '../../../support/patterns.ts';

const keyed = { idempotency_header: 'Idempotency-Key' };
const inLine = (name: string, fields = {}) => order(name, { queue: 'line', ...fields });

t.test('a 201 that the definition omits is judged again, and never retried', async (t) => {
  const s = await useAdvisedJobs(t, { ...keyed, success_statuses: [200] });
  await s.add(order('a'), order('b'));
  await s.work(created);
  t.equal((await s.trySafeRetry()).redriven, 0);
  t.strictSame(await s.advised('a'), ['cause_fixed: judge all']);
  await s.act('b', 'retry');
  await s.work(response(422));
  t.equal((await s.job('b', '/explain')).step, 'search', 'a later refusal proves nothing about the first call');
  await s.define({ success_statuses: [200, 201] });
  t.has(await s.follow('a', null), { succeeded: 1 });
});

t.test('a deleted upstream proves nothing, and neither does a new one with its name', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'));
  await s.send(`/v1/batches/${(await s.job('a')).batch_id}/cancel`);
  t.equal((await s.inject('DELETE', '/admin/upstreams/api')).statusCode, 204);
  t.equal((await s.job('a', '/explain')).step, 'search');
  await s.define(keyed);
  t.strictSame(await s.advised('a'), [
    'record_exists: receipts a',
    'record_absent_and_still_wanted: retry a',
    'not_wanted: dismiss a',
  ]);
});

t.test('a FIFO lane is retried from its oldest failure, and a retry after a later success asks', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.add(inLine('a'));
  await s.add(inLine('b'));
  for (const status of [403, 503]) await s.after(60, response(status));
  await s.add(inLine('other', { partition_key: 'other' }));
  await s.after(60, created);
  t.strictSame(await s.advised('b'), ['cause_fixed: retry a', 'not_wanted: dismiss a']);
  await s.act('b', 'retry');
  t.strictSame(await s.after(60, created), ['POST /orders']);
  t.strictSame(await s.advised('a'), ['still_wanted: retry a', 'not_wanted: dismiss a']);
  const { problems } = (await s.get('/admin/overview')).body;
  t.match(problems.find(({ kind }) => kind === 'failed').advice, /a retry overwrites the later value/);
});

t.test('safe_to_retry skips the jobs behind a failure that stays, and says why', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.putQueue('line', { ordering: 'fifo' });
  await s.lose(inLine('doubt'), inLine('later'));
  await s.act('doubt', 'cancel');
  await s.after(60, response(404));
  await s.add(...[...'abc'].map((name) => order(name, { ordering_key: 'record' })));
  for (const status of [422, 404, 404]) await s.work(response(status));
  const result = await s.trySafeRetry({ status: 404 });
  t.has(result, { redriven: 0, skipped: 3 });
  t.match(result.warnings?.[0], /change the order/);
  for (const name of ['doubt', 'a']) await s.send(`/v1/jobs/${s.ids.get(name)}/dismiss`);
  t.has(await s.trySafeRetry({ status: 404 }), { redriven: 3, skipped: 0 });
});

t.test('suspects get their rule, and then the judgement', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.add(order('a'));
  await s.work(response(200, { error: { code: 'badtoken', info: 'Invalid token' } }));
  const [{ rule, advice }] = (await s.poll('a', '/failures')).suspects;
  t.match(advice, containing(JSON.stringify(rule.body)));
  t.strictSame(await s.advised('a'), []);
  await s.define({ rules: [rule] });
  t.match((await s.poll('a', '/failures')).suspects[0].advised_requests[0].path, /judge$/);
  t.has(await s.follow('a', null), { held: 1 });
});

t.test('repeats after a doubt are counted, and three 500s ask for the search', async (t) => {
  const s = await useAdvisedJobs(t, { ...keyed, retry: { max_attempts: 9 } });
  await s.add(order('500'), order('504'), order('408'));
  await s.work(({ names }) => response(Number(names)));
  const warnings = [];
  for (let calls = 2; calls <= 3; calls++) {
    await s.after(60, ({ names }) => (names === '500' ? response(500) : created));
    const [{ advice }] = (await s.poll('500', '/failures')).failing;
    warnings.push(advice.includes('{"method":"POST","status":500,"then":"hold"}'));
  }
  t.strictSame(warnings, [false, true]);
  t.equal((await s.poll('500')).repeated, 3);
});

t.test('a withdrawn declaration proves nothing', async (t) => {
  const s = await useAdvisedJobs(t, {
    rules: [{ status: 500, then: 'retry' }],
    packs: [{ ...entry, repeatable: true }],
  });
  await s.lose(element('packed'));
  await s.add(order('ruled'));
  await s.after(60, response(500));
  t.equal((await s.trySafeRetry()).redriven, 2);
  await s.define({ rules: [{ status: 500, then: 'hold' }], packs: [entry] });
  t.equal((await s.trySafeRetry()).redriven, 0);
});

t.test('a judgement leads on: to the lookup, or to the end of an overtaken job', async (t) => {
  const s = await useAdvisedJobs(t, { lookups: [lookup] });
  await s.add(...[...'ab'].map((name) => order(name, { ordering_key: 'record' })), order('c'));
  await s.work(response(200, { ok: false }));
  await s.work(created);
  await s.define({ rules: [{ body: { '/ok': false }, then: 'fail' }] });
  for (const step of ['judge all', 'cancel a', 'retry c look_only']) {
    t.strictSame(await s.advised('a'), [`null: ${step}`]);
    await s.follow('a', null);
  }
});

t.test('a held call that a person has decided does not count as repeated', async (t) => {
  const s = await useAdvisedJobs(t, { idempotency_header: null });
  await s.add(order('a'));
  await s.work(response(504));
  await s.follow('a', 'record_absent');
  await s.after(60, created);
  t.has(await s.poll('a'), { conclusion: 'success', repeated: 0 });
});
