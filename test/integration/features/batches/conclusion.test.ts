/** The `conclusion` of a poll says what its caller does next, and its advice warns while jobs still try. */
import { randomUUID } from 'node:crypto';
import t, { type Test } from 'tap';
import { getBatch } from '../../../../src/features/batches/get-batch.ts';
import { beginStream, closeSilentStreams, releaseStream } from '../../../../src/features/submit/store/batch-streams.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created, listing, lookup, order } from '../../../support/looked-up-jobs.ts';
import { response } from '../../../support/packed-jobs.ts';
import { strictly } from '../../../support/patterns.ts';
import { countStatements } from '../../../support/statement-counts.ts';

async function setup(t: Test, upstream = {}) {
  const store = await useAdvisedJobs(t, upstream);
  const read = async (id: string) => (await store.get(`/v1/batches/${id}`)).body;
  return {
    ...store,
    read,
    conclusion: async (name: string) => (await store.poll(name)).conclusion,
    batch: async (...items: object[]) =>
      (await store.send('/v1/batches', { defaults: { upstream: 'api' }, items })).batch_id,
    cancel: async (id: string) => (await store.send(`/v1/batches/${id}/cancel`, {})).conclusion,
  };
}

t.test('a healthy batch concludes without a statement of its own', async (t) => {
  const s = await setup(t);
  const id = await s.batch(order('a'));
  const statements = async () => {
    const counted = countStatements(s.database);
    await getBatch(counted, 'default', id);
    return counted.count();
  };
  t.equal((await s.read(id)).conclusion, null);
  t.equal(await statements(), 5, 'the count, the details, and three for the estimate');
  await s.work(created);
  t.equal((await s.read(id)).conclusion, 'success');
  t.equal(await statements(), 2);
});

t.test('a failed job requires an action, also behind a duplicate, until it is dismissed', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  await s.work(response(422));
  const again = await s.batch(order('a'), order('b'));
  t.match(await s.read(again), strictly({ advice: /failed with 422/ }));
  t.equal((await s.read(again)).conclusion, null);
  await s.work(created);
  const both = async () => [await s.conclusion('a'), (await s.read(again)).conclusion];
  t.strictSame(await both(), ['action_required', 'action_required']);
  await s.act('a', 'dismiss');
  t.strictSame(await both(), ['failure', 'failure']);
});

t.test('a rejected item is a failure once no step is open', async (t) => {
  const s = await setup(t);
  await s.lose(order('a'), order('b', { upstream: 'unknown' }));
  t.equal(await s.conclusion('a'), 'action_required');
  await s.follow('a', 'record_exists');
  t.equal(await s.conclusion('a'), 'failure');
});

t.test('a replaced job concludes as its last replacement does', async (t) => {
  const s = await setup(t);
  await s.add(order('a'), order('b'));
  await s.work(response(422));
  for (const name of 'ab') await s.add(order(`${name}2`, { replaces: name }));
  t.equal(await s.conclusion('a'), null);
  await s.define({ paused: true });
  t.strictSame([await s.conclusion('a'), await s.conclusion('a2')], ['action_required', 'action_required']);
  await s.define({ paused: false });
  await s.work(response(422));
  await s.act('a2', 'dismiss');
  t.match(
    await s.poll('a'),
    strictly({ conclusion: 'action_required', advice: new RegExp(`${(await s.job('b2')).batch_id} has`) }),
  );
  await s.act('b2', 'dismiss');
  t.equal(await s.conclusion('a'), 'failure');
  await s.add(order('a3', { replaces: 'a2' }), order('b3', { replaces: 'b2' }));
  await s.work(created);
  t.equal(await s.conclusion('a'), 'success');
});

for (const size of [2, 1_001]) {
  t.test(`${size} cancelled jobs are a failure, unless another is in doubt`, async (t) => {
    const s = await setup(t, { retry: {} });
    const items = (prefix: string) =>
      Array.from({ length: size }, (_, n) => order(`${prefix}${n}`, { run_at: '2099-01-01T00:00:00Z' }));
    t.equal(await s.cancel(await s.batch(...items('a'))), 'failure');
    await s.define({ lookups: [lookup] });
    await s.lose(...items('b'), order('lost'));
    await s.define({ lookups: [] });
    t.equal(await s.cancel((await s.job('lost')).batch_id), 'action_required');
  });
}

t.test('a cancelled batch has no conclusion while the jobs of its duplicates go on', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  const id = await s.batch(order('a'));
  t.equal(await s.cancel(id), null);
  await s.define({ paused: true });
  t.equal((await s.read(id)).conclusion, 'action_required');
  await s.define({ paused: false });
  await s.work(created);
  t.equal((await s.read(id)).conclusion, 'success');
});

t.test('a cancelled batch succeeds once its advised retry has sent all jobs', async (t) => {
  const s = await setup(t);
  await s.add(order('a'), order('b'));
  t.equal(await s.cancel((await s.job('a')).batch_id), 'failure');
  await s.follow('a', 'still_wanted');
  await s.work(created);
  t.hasStrict(await s.poll('a'), { status: 'cancelled', conclusion: 'success', advice: undefined });
});

t.test('a batch that was cancelled before the end of its stream says why it is a failure', async (t) => {
  const s = await setup(t);
  const holder = randomUUID();
  const stream = { tenant: 'default', correlationId: null, requestKey: null, holder, holdSeconds: 3_600 };
  const { batchId } = await beginStream(s.database, stream);
  await releaseStream(s.database, batchId, holder);
  t.equal(await s.cancel(batchId), 'failure');
  t.match((await s.read(batchId)).condition.cause, /before its stream had ended/);
  await closeSilentStreams(s.database, { silentSeconds: 0, max: 10 });
  t.match(await s.read(batchId), strictly({ conclusion: 'failure', advice: /Sluice has closed it/ }));
});

t.test('a suspect success requires its rule, and then the judgement', async (t) => {
  const s = await setup(t);
  await s.add(order('a'));
  await s.work(response(200, { ok: false, error: 'no such channel' }));
  t.equal(await s.conclusion('a'), 'action_required');
  const [{ rule }] = (await s.poll('a', '/failures')).suspects;
  await s.define({ rules: [{ ...rule, then: 'success' }] });
  t.equal(await s.conclusion('a'), 'action_required');
  await s.follow('a', null);
  t.equal(await s.conclusion('a'), 'success');
});

t.test('a broken stream succeeds after a requested close, but not after an automatic one', async (t) => {
  const s = await setup(t);
  const breakStream = async (key: string | null) => {
    const holder = randomUUID();
    const requestKey = key === null ? null : { key, fingerprint: 'ab'.repeat(32) };
    const stream = { tenant: 'default', correlationId: null, requestKey, holder, holdSeconds: 3_600 };
    const { batchId } = await beginStream(s.database, stream);
    t.hasStrict(await s.read(batchId), { conclusion: null, advice: undefined });
    await releaseStream(s.database, batchId, holder);
    return s.read(batchId);
  };
  t.match(await breakStream(null), strictly({ conclusion: 'failure', advice: /as a new batch/ }));
  const [closed, silent] = [await breakStream('closed'), await breakStream('silent')];
  t.match(
    closed,
    strictly({
      conclusion: 'action_required',
      advice: /same Idempotency-Key/,
      advised_requests: [{ when: 'not_wanted' }],
    }),
  );
  await s.send(closed.advised_requests[0].path, {});
  await closeSilentStreams(s.database, { silentSeconds: 0, max: 10 });
  t.equal((await s.read(closed.batch_id)).conclusion, 'success');
  t.match(
    await s.read(silent.batch_id),
    strictly({
      status: 'completed',
      conclusion: 'failure',
      advice: /Sluice has closed it.*new Idempotency-Key/,
    }),
  );
});

for (const [status, calls] of [
  [500, 3],
  [504, 2],
]) {
  t.test(`the poll warns of doubles after ${calls} calls with a ${status}`, async (t) => {
    const s = await setup(t, { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 10 } });
    await s.add(order('a'));
    await s.repeat(calls - 1, response(status));
    t.equal((await s.poll('a')).advice, undefined);
    await s.repeat(1, response(status));
    for (const poll of [await s.poll('a'), await s.read(await s.batch(order('a')))]) {
      t.match(poll.advice, new RegExp(`take effect again.*"status":${status},"then":"hold"`));
      t.equal(poll.conclusion, null);
    }
  });
}

t.test('jobs that only await their turn do not hide the warning of doubles for another job', async (t) => {
  const s = await setup(t, { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 10 }, outage: null });
  // As many as the poll's sample of jobs with failed calls.
  const waiting = Array.from({ length: 50 }, (_, nth) => order(`a${nth}`));
  await s.add(...waiting);
  for (let calls = 0; calls < 3; calls += 1) await s.after(20, response(504), 50);
  const id = await s.batch(...waiting, order('b', { priority: 1 }));
  for (let calls = 0; calls < 2; calls += 1) await s.after(120, response(504), 1);
  t.match(
    (await s.read(id)).advice,
    /take effect again if the API ignores the key, so search now.*Check at the API whether the call for "b"/,
  );
});

t.test('the poll names the status of a lookup that fails', async (t) => {
  const s = await setup(t, { lookups: [lookup], retry: {} });
  await s.lose(order('a'));
  t.equal((await s.poll('a')).advice, undefined);
  for (const status of [403, 500]) {
    await s.repeat(1, response(status));
    t.match((await s.poll('a')).advice, new RegExp(`lookup .* has got a ${status}`));
  }
  await s.repeat(1, listing('a'));
  t.equal(await s.conclusion('a'), 'success');
});

t.test('a dismissed job that is still held comes before a replaced one, whose batch waits behind it', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.inject('PUT', '/admin/queues/line', { ordering: 'fifo' });
  await s.lose(order('held', { queue: 'line' }), order('old', { queue: 'line' }));
  await s.send(`/v1/jobs/${s.ids.get('held')}/dismiss`);
  await s.act('old', 'cancel');
  await s.add(order('new', { queue: 'line', replaces: 'old' }));
  t.match((await s.poll('new')).advice, /A held job of another batch is in the way/);
  t.strictSame(await s.advised('held'), ['not_wanted: cancel held']);
});

t.test('a search whose retry has failed does not hide the search for another job', async (t) => {
  const s = await useAdvisedJobs(t);
  await s.lose(order('a'), order('b'));
  await s.follow('a', 'record_absent');
  await s.after(0, response(422));
  t.strictSame(await s.advised('a'), ['record_exists: receipts b', 'record_absent: retry b']);
});
