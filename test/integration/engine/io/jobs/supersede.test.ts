/** When a job is superseded after its call, and when its successor starts. */
import t, { type Test } from 'tap';
import { heldUnknown } from '../../../../support/claims.ts';
import type { Item } from '../../../../support/intake.ts';
import { backsOff, exhausted, refused, update, useOrderedJobs } from '../../../../support/ordered-jobs.ts';
import { strictly } from '../../../../support/patterns.ts';
import { stopClock } from '../../../../support/stopped-clock.ts';

const value = (name: string, fields: Item = {}) => update(name, { supersede: true, ...fields });
const after = (delayMs: number) => ({ next: { kind: 'scheduled', delayMs, reason: null } }) as const;
const timesOut = { ...after(1_000), outcome: 'timeout', status: null, outcomeUnknown: true } as const;
const answers = (status: number) => ({ ...after(1_000), outcome: 'error', status, outcomeUnknown: true }) as const;

async function setup(t: Test) {
  const store = await useOrderedJobs(t, { max: 1 });
  const clock = await stopClock(store.database);
  return {
    ...store,
    inMs: (ms: number) => new Date(clock.nowMs() + ms).toISOString(),
    /** Lets the time pass, and then makes the calls that are due. */
    async workAfter(ms: number, fields = {}) {
      await clock.pass(ms);
      return store.work(fields);
    },
  };
}

t.test('a job that returns from its call is superseded by the value that arrived meanwhile', async (t) => {
  const { add, claim, settle, job, ids, workAfter } = await setup(t);
  await add(value('a1'), value('b1'), value('c1'));
  await claim();
  await add(value('a2'), value('b2'), value('c2', { path: '/other' }));
  await add(value('a3'));
  await settle('a1', { ...backsOff, ...after(5_000) });
  await settle('b1', { ...heldUnknown, status: 200 });
  await settle('c1', { ...backsOff, ...after(5_000) });
  t.strictSame(await claim(), ['b2']);
  t.match(await job('a1'), strictly({ reason: 'superseded', superseded_by: ids.get('a3') }));
  t.match(await job('a3'), strictly({ state: 'scheduled', attempts_used: 1 }));
  t.strictSame(await workAfter(5_000), ['a3', 'c1']);
});

t.test('by default, a new value keeps one of its five attempts', async (t) => {
  const { add, workAfter, job } = await setup(t);
  await add(value('a1'));
  for (let calls = 0; calls < 7; calls++) await workAfter(1_000, { ...backsOff, ...after(1_000) });
  await add(value('a2'));
  t.match([await job('a1'), await job('a2')], strictly([{ attempts_used: 7 }, { attempts_used: 4, max_attempts: 5 }]));
});

t.test('a value is not superseded while the API may still be working on it', async (t) => {
  const { add, work, workAfter } = await setup(t);
  await add(value('a1'));
  await work(timesOut);
  await add(value('a2'));
  for (const status of [408, 409, 429, 500, 503]) t.strictSame(await workAfter(1_000, answers(status)), ['a1']);
  await add(value('a3'));
  t.strictSame(await workAfter(1_000, answers(425)), ['a1']);
  t.strictSame(await workAfter(1_000), ['a3'], 'the 425 shows that the API has finished');
});

t.test('the newer value waits for ten minutes at most, and not at all without an idempotency header', async (t) => {
  const { add, work, claim, settle, workAfter, putUpstream } = await setup(t);
  await putUpstream('plain', { idempotency_header: null });
  await add(value('a1'), value('b1'), value('c1', { upstream: 'plain' }));
  await claim();
  await settle('a1', heldUnknown);
  for (const name of ['b1', 'c1']) await settle(name, timesOut);
  await add(value('a2'), value('b2'), value('c2', { upstream: 'plain' }));
  t.strictSame(await work(), []);
  t.strictSame(await workAfter(599_000, timesOut), ['b1', 'c2']);
  t.strictSame(await workAfter(2_000), ['a2', 'b2', 'c2']);
});

t.test('a retry sends each old value, although a newer one waits', async (t) => {
  const { add, work, act } = await setup(t);
  await add(value('a1'));
  await work(refused);
  await add(value('a2'));
  await act('a1', 'retry');
  t.strictSame([await work(), await work()], [['a1'], ['a2']]);
});

t.test('the ten minutes begin again after a retry', async (t) => {
  const { add, work, workAfter, act } = await setup(t);
  await add(value('a1'));
  await work({ ...timesOut, next: exhausted.next });
  await add(value('a2'));
  await work(refused);
  await workAfter(3_600_000);
  for (const name of ['a1', 'a2']) await act(name, 'retry');
  t.strictSame(await workAfter(1_000, timesOut), ['a1']);
  t.strictSame([await workAfter(1_000), await workAfter(0)], [['a1'], ['a2']]);
});

t.test('while a newer value waits, the settles of other jobs ask for no claim', async (t) => {
  const { add, work, claim, settle } = await setup(t);
  await add(value('a1'));
  await work(heldUnknown);
  await add(value('a2'), { idempotency_key: 'plain' }, update('b1'), update('b2'));
  const asked: string[] = [];
  for (const name of await claim()) await settle(name, {}, { onNextInOrder: () => asked.push(name) });
  t.strictSame(asked, ['b1']);
});

t.test('a newer item moves a scheduled call, and a scheduled call blocks its key', async (t) => {
  const { add, job, inMs, workAfter } = await setup(t);
  const [first] = await add(value('a1', { run_at: inMs(10_000) }), value('b1', { run_at: inMs(60_000) }));
  t.match(first, strictly({ verdict: 'accepted', job_state: 'scheduled' }));
  await add(
    value('a2', { run_at: inMs(30_000) }),
    update('a3', { path: '/other' }),
    value('b2', { run_at: inMs(5_000) }),
  );
  t.match(await job('a2'), strictly({ state: 'scheduled', next_eligible_at: inMs(30_000) }));
  t.strictSame(await workAfter(29_000), ['b2']);
  t.strictSame([await workAfter(1_000), await workAfter(0)], [['a2'], ['a3']]);
});

t.test('a scheduled value inherits a backoff, but no run_at', async (t) => {
  const { add, work, job, inMs, app, ids } = await setup(t);
  await add(value('a1'));
  await work({ ...backsOff, ...after(20_000) });
  const startsAt = async (name: string, fields: Item) => {
    await add(value(name, fields));
    return (await job(name)).next_eligible_at;
  };
  t.equal(await startsAt('a2', { run_at: inMs(10_000) }), inMs(20_000));
  t.equal(await startsAt('a3', { run_at: inMs(90_000) }), inMs(90_000));
  t.equal(await startsAt('a4', {}), inMs(20_000));
  t.match((await job('a4', '/explain')).waiting_on[0].detail, /inherited the backoff/);
  const refusal = await app.app.inject({ method: 'POST', url: `/v1/jobs/${ids.get('a3')}/cancel` });
  t.match(refusal.json().detail, new RegExp(`${ids.get('a4')} has taken its place`));
});
