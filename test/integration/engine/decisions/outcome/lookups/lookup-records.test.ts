/** The record that a lookup finds can have failed, be unfinished, or be left from an earlier call. */
import t from 'tap';
import { reap } from '../../../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { created, listing, lookup, order, useLookedUpJobs } from '../../../../../support/looked-up-jobs.ts';
import { lost, response } from '../../../../../support/packed-jobs.ts';

const rules = [
  { body: { '/status': 'paid' }, then: 'success' },
  { body: { '/status': 'failed' }, then: 'fail' },
  { body: { '/status': 'review' }, then: 'hold' },
];
const search = ['GET /orders?ref=a'];
const found = (status, more = {}) => response(200, { orders: [{ ref: 'a', status, ...more }] });
const failsByBody = [{ body: { '/status': 'failed' }, then: 'fail' }];

async function setup(t, upstream = {}) {
  const store = await useLookedUpJobs(t, { lookups: [{ ...lookup, rules }], ...upstream });
  await store.lose(order('a'));
  return store;
}

t.test('a failed record fails its job, and a retry makes the call again', async (t) => {
  const { after, job, results, act } = await setup(t);
  await after(5, found('failed', { message: 'card declined', text: 'x'.repeat(30_000) }));
  const failure = { state: 'failed', evidence: 'reconciled', in_doubt: false, message: 'card declined' };
  t.hasStrict((await results())[0], { ...failure, body: { status: 'failed' } });
  await act('a', 'retry');
  t.same(await after(0, lost), ['POST /orders']);
  await after(5, found('paid'));
  t.hasStrict(await job('a'), { state: 'succeeded', suspect: null });
  t.strictSame((await results()).at(-1).body, { ref: 'a', status: 'paid' });
});

t.test('the rules of the entry go before a rule for the response to a call', async (t) => {
  const lookups = [{ ...lookup, list: undefined, rules }];
  const { after, states } = await setup(t, { lookups, rules: failsByBody });
  await after(5, response(200, { ref: 'a', status: 'failed' }));
  t.same(await states(), { failed: 'a' });
});

t.test('without rules, a failed record is a suspect success, for which no rule is offered', async (t) => {
  const { after, job, get } = await setup(t, { lookups: [lookup], rules: failsByBody });
  await after(5, found('failed'));
  const { state, suspect, batch_id } = await job('a');
  t.same([state, suspect?.pointer], ['succeeded', '/status']);
  t.hasStrict((await get(`/v1/batches/${batch_id}/failures`)).body.suspects, [{ jobs: 1, rules_at: null }]);
});

t.test('a rule can hold the job of a record', async (t) => {
  const { after, job } = await setup(t);
  await after(5, found('review'));
  t.hasStrict(await job('a'), { state: 'held', in_doubt: true });
});

t.test('such a record also holds a job whose batch was cancelled during its call', async (t) => {
  const { add, after, claim, database, job, send } = await useLookedUpJobs(t, { lookups: [{ ...lookup, rules }] });
  await add(order('a'));
  await claim();
  await send(`/v1/batches/${(await job('a')).batch_id}/cancel`);
  await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
  await reap({ database, clock: systemClock });
  await database.query(`update sluice.workers set lease_expires_at = 'infinity'`);
  await after(1, found('review'));
  t.hasStrict(await job('a'), { state: 'held', in_doubt: true });
});

t.test('an unfinished record is searched until it ends, however many searches that takes', async (t) => {
  const { after, states } = await setup(t);
  for (let round = 0; round < 11; round += 1) t.same(await after(301, found('processing')), search);
  await after(301, found('failed'));
  t.same(await states(), { failed: 'a' });
});

t.test('a record that stays unfinished holds its job after an hour, and a retry waits again', async (t) => {
  const { after, states, act } = await setup(t);
  await after(3601, found('processing'));
  t.same(await states(), { held: 'a' });
  await act('a', 'retry');
  t.same(await after(0, found('processing')), search);
  t.same(await states(), { scheduled: 'a' });
});

t.test('an unfinished record that disappears is not created again', async (t) => {
  const { after, repeat, states } = await setup(t);
  await after(5, found('processing'));
  t.same(new Set(await repeat(11, listing())), new Set(search));
  t.same(await states(), { held: 'a' });
});

for (const [entry, status, state] of [
  [{ rules }, 'paid', 'succeeded'],
  [{ rules }, 'failed', 'held'],
  [{}, 'paid', 'held'],
]) {
  t.test(
    `after a reported failure, a ${status} record ${entry.rules ? 'with' : 'without'} rules leaves the job ${state}`,
    async (t) => {
      const { add, after, act, states } = await useLookedUpJobs(t, {
        lookups: [{ ...lookup, ...entry }],
        rules: failsByBody,
      });
      await add(order('a'));
      await after(0, response(201, { ref: 'a', status: 'failed' }));
      await act('a', 'retry');
      await after(0, lost);
      await after(5, found(status));
      t.same(await states(), { [state]: 'a' });
      if (status !== 'failed') return;
      await act('a', 'retry');
      t.same(
        [await after(0, found(status)), await after(60, found(status))],
        [search, search],
        'a retry waits for a new record',
      );
      t.same(await after(0, created), ['POST /orders'], 'and then makes the call');
    },
  );
}

t.test('the record of a declined repeat does not make the retry of its job a success', async (t) => {
  const { act, after, job } = await setup(t, { lookups: [lookup], idempotency_header: 'Idempotency-Key' });
  await after(5, response(402));
  t.hasStrict(await job('a'), { state: 'failed', in_doubt: true });
  await act('a', 'retry');
  t.same(await after(0, found('failed')), search);
  t.hasStrict(await job('a'), { state: 'held', in_doubt: true });
});

t.test('a person can send a replacement that has failed by the record of the replaced job', async (t) => {
  const { act, add, after, job } = await setup(t);
  await add(order('a', { idempotency_key: 'A', replaces: 'a' }));
  await act('A', 'retry');
  await after(100, found('failed'));
  t.has(await job('A'), { state: 'failed' });
  await act('A', 'retry');
  t.same([await after(0, found('failed')), await after(0, created)], [search, ['POST /orders']]);
});
