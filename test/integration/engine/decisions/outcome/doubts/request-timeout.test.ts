import t from 'tap';
import { element, elements, entry, response, usePackedJobs } from '../../../../../support/packed-jobs.ts';

const withoutKeys = { idempotency_header: null };
const lookups = [{ method: 'POST', path: '/bulk/*', key: '/inputs/0/id', get: '/search?id={key}', list: '/found' }];
const once = { retry: { max_attempts: 1, for_s: 0 } };

/** What a job shows after three rounds of this status, and after a retry of its batch. */
async function storyOf(t, upstream: object, status: number) {
  const store = await usePackedJobs(t, { packs: [], ...upstream });
  await store.add(...elements('ab'));
  const calls = [];
  for (let round = 0; round < 3; round++) {
    const sent = await store.work(({ method, names }) =>
      method === 'GET' ? response(200, { found: [{ inputs: [{ id: names }] }] }) : response(status),
    );
    calls.push(...sent.map(({ method, names }) => method + names).sort());
    await store.later();
  }
  const { state, in_doubt } = await store.job('a');
  const { step } = await store.job('a', '/explain');
  const { changed } = await store.send('/v1/jobs/retry', { filter: { upstream: 'api' } });
  return { calls, state, in_doubt, step, changed };
}

for (const [name, upstream, state] of [
  ['no keys', withoutKeys, 'held'],
  ['a lookup', { ...withoutKeys, lookups }, 'succeeded'],
  ['"on_unknown": "hold"', { on_unknown: 'hold' }, 'held'],
  ['keys', once, 'failed'],
  ['keys, and no retry for the status', { retry_statuses: [503] }, 'failed'],
  ['no keys, and no retry for the status', { ...withoutKeys, retry_statuses: [503] }, 'held'],
  ['a pack without keys', { ...withoutKeys, packs: [entry] }, 'held'],
  ['a pack with keys', { ...once, packs: [entry] }, 'held'],
] as const) {
  t.test(`a 408 leaves the doubt of a 504: ${name}`, async (t) => {
    const story = await storyOf(t, upstream, 408);
    t.has(story, { state, in_doubt: state !== 'succeeded' });
    t.strictSame(story, await storyOf(t, upstream, 504));
  });
}

t.test('a rule retries the 408 of a proxy, which then leaves no doubt', async (t) => {
  const rules = [{ status: 408, then: 'retry' }];
  const store = await usePackedJobs(t, { ...withoutKeys, packs: [], rules, retry: { max_attempts: 2, for_s: 0 } });
  await store.add(element('a'));
  t.strictSame(await store.drain(response(408)), ['a', 'a']);
  t.has(await store.job('a'), { state: 'failed', in_doubt: false });
  t.has(await store.send('/admin/dead-letter/redrive', { filter: { safe_to_retry: true } }), { redriven: 1 });
});
