/**
 * A POST gets a 504, so the API may or may not have created its record. A person can then submit a corrected item with `replaces`,
 * retry the job much later, or retry it under a new idempotency key (`fresh_key`). Each of these steps could create a second record.
 * These tests check when Sluice allows the step, and when it holds the job or refuses the request.
 */
import t, { type Test } from 'tap';
import { withRequests } from '../../../support/advice-text.ts';
import { passTime } from '../../../support/counted-clock.ts';
import { entry, lost, response, usePackedJobs } from '../../../support/packed-jobs.ts';

const create = (name: string, fields = {}) => ({ idempotency_key: name, body: { name }, ...fields });
const keyless = { idempotency_header: null };
const retryRule = { rules: [{ status: 504, then: 'retry' }] };
const oneAttempt = { retry: { max_attempts: 1 } };
const storedError = (status: number) => response(status, {}, { 'idempotent-replayed': 'true' });
const hourMs = 3_600_000;

async function setup(t: Test, upstream: object = {}) {
  const store = await usePackedJobs(t, { packs: [], outage: null, ...upstream });
  return {
    ...store,
    /** Gives the waiting jobs these responses, one after the other. */
    async respond(...statuses: number[]) {
      for (const status of statuses) {
        await store.later();
        await store.work(response(status));
      }
    },
    retryFresh: (name: string) => store.send(`/v1/jobs/${store.ids.get(name)}/retry`, { fresh_key: true }),
    advice: async (name: string) =>
      withRequests((await store.get(`/v1/batches/${(await store.job(name)).batch_id}/failures`)).body.items[0]),
  };
}

t.test('a replacement is held if a second call is unsafe, and the list of calls says so beforehand', async (t) => {
  const { add, define, respond, job, act, get } = await setup(t);
  const upsert = { path: '/bulk/contacts', body: { inputs: [{ id: 1 }, { id: 2 }] } };
  const cases: Array<[name: string, upstream: object, item: object, statuses: number[], isHeld: boolean]> = [
    ['waiting', {}, {}, [504], true],
    ['failed', oneAttempt, { method: 'PATCH' }, [500], true],
    ['keyed-rule', retryRule, {}, [504], true],
    ['keyed-resend', { on_unknown: 'resend', retry_statuses: [504] }, {}, [504], true],
    ['running-put', {}, { method: 'PUT' }, [504, 409], true],
    ['running-after-503', {}, {}, [503, 409], true],
    ['turned-away', {}, {}, [503], false],
    ['put', {}, { method: 'PUT' }, [504], false],
    ['rejected', {}, {}, [504, 422], true],
    ['rejected-put', {}, { method: 'PUT' }, [504, 422], false],
    ['supersede', {}, { ordering_key: 'record', supersede: true }, [504], false],
    ['upsert', { packs: [{ ...entry, repeatable: true }] }, upsert, [504], false],
    ['keyless-rule', { ...keyless, ...retryRule }, {}, [504], false],
    ['keyless-resend', { ...keyless, on_unknown: 'resend' }, {}, [504], false],
    ['keyless-listed', { ...keyless, retry_statuses: [504] }, {}, [504], false],
  ];
  for (const [name, upstream, item, statuses, isHeld] of cases) {
    await define(upstream);
    await add(create(name, item));
    await respond(...statuses);
    const [call] = (await get(`/v1/calls?upstream=api&key_prefix=${name}`)).body.items;
    t.equal(call.waits_at_conflict, name.startsWith('running') || undefined, name);
    await add(create(`new-${name}`, { replaces: name }));
    t.strictSame([(await job(`new-${name}`)).state, call.outcome_unknown], [isHeld ? 'held' : 'ready', isHeld], name);
    await act(`new-${name}`, 'cancel');
  }
});

t.test('a retry rule declares only the repeat under the same key safe', async (t) => {
  const store = await setup(t, { ...retryRule, ...oneAttempt, on_unknown: 'hold' });
  const counted = async (more = {}) =>
    (await store.send('/admin/dead-letter/redrive', { all: true, dry_run: true, ...more })).in_doubt;
  await store.add(create('a'));
  await store.respond(504);
  t.equal((await store.job('a')).in_doubt, true);
  t.match(await store.advice('a'), /a retry is safe until .*retry$/);
  t.strictSame([await counted(), await counted({ fresh_key: true })], [undefined, 1]);
  await passTime(store, 1_000);
  await store.app.app.inject({ method: 'PATCH', url: '/admin/upstreams/api', payload: keyless });
  t.equal(await counted(), 1, 'the removal of the header is no evidence');
});

t.test('a 504 that retry_statuses omits leaves a doubt, unlike a 5xx that a rule fails', async (t) => {
  const store = await setup(t, { retry_statuses: [502], rules: [{ status: 500, then: 'fail' }] });
  await store.add(create('500'), create('503'), create('504'));
  await store.work(({ names }) => response(Number(names)));
  for (const name of store.ids.keys()) t.has(await store.job(name), { state: 'failed', in_doubt: name === '504' });
  t.has(await store.retryFresh('504'), { state: 'ready' });
});

t.test('after a 503, a job is in doubt from the 409 on, and can still get a fresh key', async (t) => {
  const { add, respond, job, act, retryFresh } = await setup(t);
  await add(create('a'));
  await respond(503);
  t.equal((await job('a')).in_doubt, false);
  await respond(409);
  t.has(await act('a', 'cancel'), { state: 'cancelled', in_doubt: true });
  t.has(await retryFresh('a'), { state: 'ready' });
});

t.test('a retry within key_ttl_s does not make the key of a POST in doubt young again', async (t) => {
  const store = await setup(t, oneAttempt);
  const { add, respond, act, retryFresh, names, job } = store;
  await add(create('early'), create('late'), create('fresh'), create('put', { method: 'PUT' }));
  await respond(502);
  await add(create('refused'));
  await respond(422);
  await passTime(store, 20 * hourMs);
  for (const name of ['early', 'put', 'refused']) await act(name, 'retry');
  await retryFresh('fresh');
  await passTime(store, 5 * hourMs);
  await act('late', 'retry');
  t.strictSame((await names(response(201))).sort(), ['fresh', 'late', 'put', 'refused']);
  t.has(await job('early'), { state: 'held', reason: 'outcome_unknown' });
  await act('early', 'retry');
  t.strictSame(await names(response(201)), ['early'], 'the retry of a held job is a decision');
});

t.test('the advice leads out of a stored error that a rule holds', async (t) => {
  const { add, work, act, job, send, advice, retryFresh } = await setup(t, { rules: [{ status: 500, then: 'hold' }] });
  await add(create('a'));
  const [first] = await work(response(500));
  t.notMatch(await advice('a'), /fresh_key/);
  t.match((await retryFresh('a')).detail, /its own key.*"replaces"/);
  await act('a', 'retry');
  await work(storedError(500));
  t.match(await advice('a'), /whether the call for .* has taken effect.*receipts.*"fresh_key":true/);
  t.match(JSON.stringify(await job('a', '/explain')), /whether the call for .* has taken effect.*fresh_key/);
  const redriven = await send('/admin/dead-letter/redrive', { all: true, fresh_key: true });
  t.equal(redriven.redriven, 0);
  t.match(redriven.warnings?.[0], /fresh_key.*GET \/v1\/jobs\/[\da-f-]{36}\/explain/);
  await retryFresh('a');
  const [last] = await work(response(201));
  t.not(last!.key, first!.key);
  t.has(await job('a'), { state: 'succeeded' });
});

t.test('after a lost call, a stored error allows a fresh key unless it is a 409', async (t) => {
  const store = await setup(t);
  await store.add(create('500'), create('409'));
  await store.work(lost);
  await store.later();
  await store.work(({ names }) => storedError(Number(names)));
  await store.act('409', 'cancel');
  await passTime(store, 25 * hourMs);
  t.has(await store.retryFresh('409'), { status: 409 });
  await store.retryFresh('500');
  t.strictSame(await store.names(response(201)), ['500']);
});

t.test('a stored error that a rule calls unavailable needs a fresh key, and leaves no doubt', async (t) => {
  const store = await setup(t, { ...oneAttempt, rules: [{ status: 500, then: 'unavailable' }] });
  await store.add(create('a'));
  await store.work(storedError(500));
  t.match(await store.advice('a'), /replays a stored error.*"fresh_key":true/);
  t.has(await store.job('a'), { state: 'failed', in_doubt: false });
});

t.test('a lost call under an old key forbids another fresh key, and both ways out work', async (t) => {
  const store = await setup(t, { retry: { max_attempts: 2 }, rules: [{ status: 502, then: 'unavailable' }] });
  await store.add(create('a'), create('b'));
  await store.work(lost);
  await store.later();
  await store.work(storedError(500));
  for (const name of 'ab') await store.retryFresh(name);
  await store.respond(422);
  t.match((await store.retryFresh('a')).detail, /its own key.*"replaces"/);
  await store.act('a', 'retry');
  await store.drain(storedError(502));
  await store.retryFresh('a');
  await store.add(create('c', { replaces: 'b' }));
  t.equal((await store.job('c')).state, 'held');
  await store.act('c', 'retry');
  t.strictSame((await store.drain(response(201))).sort(), ['a', 'c']);
});
