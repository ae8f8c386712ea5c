/** Parallel creates collide, and get a 409 with Retry-After. */
import t, { type Test } from 'tap';
import { passTime } from '../../../../support/counted-clock.ts';
import type { Item } from '../../../../support/intake.ts';
import { elements, lost, type Respond, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

const collision = response(409, {}, { 'retry-after': '30' });
const keys = { idempotency_header: 'Idempotency-Key' };

async function setup(t: Test, upstream: object = {}, items: Item[] = [{ idempotency_key: 'a' }]) {
  const store = await usePackedJobs(t, upstream);
  await store.add(...items);
  /** The calls that are due after so many seconds get this response. */
  const after = async (seconds: number, respond: Respond) => {
    await passTime(store, seconds * 1000);
    return store.names(respond);
  };
  return { ...store, after };
}

t.test('only the job and its ordering key wait', async (t) => {
  const ordered = [...'ab'].map((name) => ({ idempotency_key: name, ordering_key: 'k' }));
  const { after, add, states } = await setup(t, {}, ordered);
  await after(0, collision);
  await add({ idempotency_key: 'c' });
  t.same(await after(0, response(201)), ['c']);
  t.same([await after(20, response(201)), await after(20, response(201))], [[], ['a']]);
  await after(0, response(201));
  t.same(await states(), { succeeded: 'abc' });
});

t.test('a 409 that stays fails its job after five repeats, without doubt', async (t) => {
  const { drain, job } = await setup(t);
  t.equal((await drain(collision)).length, 6);
  t.has(await job('a'), { state: 'failed', reason: 'rejected_by_upstream' });
  t.same(new Set((await job('a')).attempts.map(({ outcome }) => outcome)), new Set(['rejected']));
});

t.test('other 409s fail at once', async (t) => {
  const quota = { 'x-ratelimit-limit': '100', 'x-ratelimit-remaining': '5', 'x-ratelimit-reset': '30' };
  const cases: Record<string, [object, Respond]> = {
    'no Retry-After': [{}, response(409)],
    'a long wait': [{}, response(409, {}, { 'retry-after': '61' })],
    'the reset of a quota': [{}, response(409, {}, { 'retry-after': '30', ...quota })],
    'a stored error': [keys, response(409, {}, { 'retry-after': '30', 'idempotent-replayed': 'true' })],
    'a rule': [{ rules: [{ status: 409, then: 'fail' }] }, collision],
    'stated statuses': [{ retry_statuses: [500] }, collision],
    'one attempt': [{ retry: { max_attempts: 1 } }, collision],
  };
  const { define, add, drain, job } = await setup(t, {}, [{ idempotency_key: 'first' }]);
  await drain(response(201));
  for (const [name, [upstream, respond]] of Object.entries(cases)) {
    const key = name.replaceAll(' ', '-');
    await define(upstream);
    await add({ idempotency_key: key });
    t.same(await drain(respond), [key], name);
    t.has(await job(key), { state: 'failed', reason: 'rejected_by_upstream' });
  }
});

t.test('after a lost response, a 409 that stays still holds the job', async (t) => {
  const { after, states } = await setup(t, keys);
  await after(0, lost);
  for (let call = 0; call < 8; call++) t.same(await after(40, collision), ['a']);
  await after(300, collision);
  t.same(await states(), { held: 'a' });
});

t.test('a pack of creates may be partly stored, so only a pack of one goes again', async (t) => {
  const { after, add, states } = await setup(t, {}, elements('ab'));
  t.same(await after(0, collision), ['ab']);
  await add(...elements('c'));
  t.same(await after(0, collision), ['c']);
  t.same(await states(), { held: 'ab', scheduled: 'c' });
});
