/** When the poll of an operation leaves, and what its response may decide. */
import t from 'tap';
import { accepted, document, follow, following, task, useOperations } from '../../../../support/operations.ts';
import { elements, response } from '../../../../support/packed-jobs.ts';

const retrying = following({ rules: [{ body: { '/status': 'busy' }, then: 'retry' }, ...follow.rules] });

t.test('due polls go before older calls of their priority, but after a higher one', async (t) => {
  const store = await useOperations(t);
  await store.add(document('a'), document('b'));
  for (const name of 'ab') await store.act(name, 'cancel');
  await store.begin(document('c'), document('d'));
  for (const name of 'ab') await store.act(name, 'retry');
  await store.add(document('e', { priority: 1 }));
  await store.later();
  const order = [];
  for (let nth = 0; nth < 5; nth += 1) order.push(...(await store.names(task('done'), 1)));
  t.same(order, [...'ecdab']);
});

t.test('an operation that ends with retry spends an attempt, and leaves no doubt', async (t) => {
  const { begin, after, job } = await useOperations(t, { ...retrying, retry: { max_attempts: 2 } });
  await begin(document('a'));
  t.equal(await after(2, task('busy')), 'GET a');
  t.hasStrict(await job('a'), { state: 'scheduled', reason: null, attempts_used: 1, in_doubt: false });
  t.same([await after(5, accepted), await after(2, task('busy'))], ['POST a', 'GET a']);
  t.hasStrict(await job('a'), { state: 'failed', reason: 'attempts_exhausted', in_doubt: false });
});

for (const idempotency_header of [null, 'Key']) {
  t.test(`after retry, a pack goes again whole, with the header ${idempotency_header}`, async (t) => {
    const { begin, after, job } = await useOperations(t, { ...retrying, idempotency_header }, { split_on: [422] });
    await begin(...elements('abcd'));
    await after(2, task('busy'));
    t.hasStrict(await job('a'), { state: 'scheduled', attempts_used: 1, in_doubt: false });
    t.equal(await after(5, accepted), 'POST abcd');
  });
}

t.test('a maintenance page decides nothing', async (t) => {
  const { begin, after, states } = await useOperations(t, following({ rules: [{ status: 200, then: 'success' }] }));
  await begin(document('a'));
  await after(2, response(200, '<html><title>Down for maintenance</title></html>', { 'content-type': 'text/html' }));
  t.same(await states(), { scheduled: 'a' });
});

t.test('in a FIFO queue, the lists read the deciding response', async (t) => {
  const { begin, after, job, putQueue } = await useOperations(t);
  await putQueue('default', { ordering: 'fifo' });
  await begin(...elements('a'));
  await after(2, task('done', { errors: [{ id: 'a', message: 'no such list' }] }));
  t.hasStrict(await job('a'), { state: 'failed', in_doubt: false, response: { message: 'no such list' } });
});

for (const [hasOperation, size] of [
  [true, 4],
  [false, 2],
]) {
  t.test(`a throttled probe ${hasOperation ? 'stays full beside an open operation' : 'halves'}`, async (t) => {
    const { add, begin, after } = await useOperations(t, following({ every_s: 3600 }));
    if (hasOperation) await begin(document('z'));
    await add(...elements('abcd'));
    const throttle = response(429, {}, { 'retry-after': '1' });
    for (const seconds of [0, 2]) await after(seconds, throttle);
    t.equal(await after(2, throttle), `POST ${'abcd'.slice(0, size)}`);
  });
}
