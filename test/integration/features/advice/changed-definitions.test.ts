/** Advice follows the present definition, and advises no request that cannot change anything. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, order } from '../../../support/looked-up-jobs.ts';
import { element, entry, response } from '../../../support/packed-jobs.ts';

const retry = { status: 500, then: 'retry' };
const hold = { status: 500, then: 'hold' };

for (const [change, rules, step] of [
  ['another retry rule takes its place', [{ status: 409, then: 'retry' }, hold], 'search'],
  ['it is narrowed by a text', [{ ...retry, contains: 'deadlock' }], 'search'],
  ['it is narrowed to another method', [{ ...retry, method: 'PUT' }], 'search'],
  ['a hold may come first', [{ contains: 'partial', then: 'hold' }, retry], 'search'],
  ['it only moves', [{ status: 409, then: 'hold' }, { ...hold, method: 'PUT' }, retry], 'retry'],
  ['it is widened', [{ status: ['5xx'], method: ['POST', 'PUT'], then: 'retry' }], 'retry'],
] as const) {
  t.test(`a 500 that a rule has declared harmless gets the step ${step} if ${change}`, async (t) => {
    const s = await useAdvisedJobs(t, { rules: [retry] });
    await s.add(order('a'));
    await s.work(response(500));
    await s.define({ rules });
    t.equal((await s.job('a', '/explain')).step, step);
    t.equal((await s.trySafeRetry()).redriven, step === 'retry' ? 1 : 0);
  });
}

t.test('a rule with a condition on the body is a proof while the definition is the same', async (t) => {
  const s = await useAdvisedJobs(t, { rules: [{ ...retry, contains: 'deadlock' }] });
  await s.add(order('a'));
  await s.work(response(500, { error: 'deadlock' }));
  t.strictSame(await s.advised('a'), ['cause_fixed: retry a']);
});

t.test('a group gets no retry if one of its jobs has lost its repeatable entry', async (t) => {
  const s = await useAdvisedJobs(t, { packs: [{ ...entry, repeatable: true }] });
  await s.lose(element('contact'), element('order', { path: '/bulk/orders' }));
  t.strictSame(await s.advised('contact'), ['cause_fixed: retry all']);
  await s.define({ packs: [{ ...entry, path: '/bulk/contacts', repeatable: true }, entry] });
  t.strictSame(await s.advised('contact'), [
    'record_exists: receipts order',
    'record_absent: retry order',
    'cause_fixed: retry contact',
  ]);
});

for (const [obstacle, arrange] of Object.entries({
  'its queue is deleted': (s) => s.inject('DELETE', '/admin/queues/line'),
  async 'another job has its key'(s) {
    await s.database.query('delete from sluice.idempotency_keys');
    await s.submit([order('a')]);
    await s.work(created);
  },
})) {
  t.test(`no judgement is advised for a suspect that cannot be held, because ${obstacle}`, async (t) => {
    const s = await useAdvisedJobs(t);
    await s.putQueue('line', {});
    await s.add(order('a', { queue: 'line' }));
    await s.work(response(200, { error: { code: 'badtoken' } }));
    const [{ rule }] = (await s.poll('a', '/failures')).suspects;
    await s.define({ rules: [rule] });
    t.strictSame(await s.advised('a'), ['null: judge all']);
    await arrange(s);
    t.strictSame(await s.advised('a'), []);
    t.match((await s.poll('a', '/failures')).suspects[0].advice, /check their records/);
  });
}
