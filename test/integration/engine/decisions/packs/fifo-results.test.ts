/** In a FIFO queue, each job goes alone, but the lists in the response still judge it. */
import t from 'tap';
import { elements, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

async function setup(t, upstream = {}) {
  const store = await usePackedJobs(t, upstream);
  await store.putQueue('line', { ordering: 'fifo' });
  return { ...store, enqueue: (names) => store.add(...elements(names, { queue: 'line' })) };
}

const refusal = (id, message = 'no such owner') => ({ results: [], errors: [{ id, message }] });

t.test('a refused element fails its job, which keeps its key and the whole response', async (t) => {
  const { enqueue, work, states, get, job, send } = await setup(t);
  await enqueue('abcd');
  const bodies = { a: { results: [{ id: 'a' }] }, b: refusal('b'), c: { results: [] }, d: refusal('other') };
  for (const name of 'abcd') t.equal((await work(response(200, bodies[name])))[0].key, name);
  t.same(await states(), { succeeded: 'acd', failed: 'b' });
  const results = (await get('/v1/results')).body.items;
  t.strictSame(Object.fromEntries(results.map(({ idempotency_key, body }) => [idempotency_key, body])), bodies);
  t.equal(results[1].message, 'no such owner');
  const judged = await send(`/v1/batches/${(await job('b')).batch_id}/judge`);
  t.equal(judged.status, undefined, JSON.stringify(judged));
  t.equal((await job('b')).state, 'failed', 'a new judgement does not read its status as a success');
});

t.test('an element can be repeated or throttled, and two different results hold the job', async (t) => {
  const { enqueue, work, later, job } = await setup(t, { idempotency_header: null });
  await enqueue('a');
  for (const message of ['locked', 'slow down']) {
    await work(response(200, refusal('a', message)));
    t.has(await job('a'), { attempts_used: 1, in_doubt: false, state: message === 'locked' ? 'scheduled' : 'ready' });
    await later();
  }
  await work(response(200, { ...refusal('a'), results: [{ id: 'a' }] }));
  t.has(await job('a'), { state: 'held', in_doubt: true });
});

t.test('the lists are read also if the upstream keeps no answers', async (t) => {
  const { enqueue, work, job } = await setup(t, { answers: { keep: 'none' } });
  await enqueue('a');
  await work(({ names }, { keepBytes }) => response(200, JSON.stringify(refusal(names)).slice(0, keepBytes)));
  t.equal((await job('a')).state, 'failed');
});
