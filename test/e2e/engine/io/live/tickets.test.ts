/** Live calls through a real worker. Their attempts send nothing, and return the outcomes that a test gives them. */
import t, { type Test } from 'tap';
import type { SettleRow } from '../../../../../src/engine/decisions/outcome/settle-row.ts';
import type { LiveCall, LiveEnd } from '../../../../../src/engine/io/live/ticket.ts';
import { neverLeft, settleRow, stoppedLane, throttledFor, useClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { Gate, startWorker } from '../../../../support/worker.ts';

async function setup(t: Test) {
  const store = await useClaims(t);
  await store.putUpstream('api', { gateway: true, rewrite_urls: false, rate_headers: 'off', pace: 'off' });
  const worker = await startWorker(t, { connectionString: store.connectionString });
  const seen = { attempts: 0 };
  const count = async (table: string) => (await store.database.query(`select from sluice.${table}`)).length;
  return {
    store,
    worker,
    seen,
    count,
    settled: () => eventually('the settle', async () => (await count('running_jobs')) === 0),
    /** Each attempt has the next of these outcomes, and then a success. With a gate, its body passes until that opens. */
    run(outcomes: Partial<SettleRow>[] = [], { gate, ...call }: Partial<LiveCall> & { gate?: Gate } = {}) {
      return worker.live.run({
        ...{ tenant: 'default', queue: 'default', upstream: 'api', partitionKey: null, cost: 1, costs: null },
        waitMs: 60_000,
        signal: new AbortController().signal,
        async attempt(job) {
          seen.attempts += 1;
          const fields = outcomes.shift();
          await gate?.pass();
          return { row: settleRow(job, fields), isWithheld: fields !== undefined };
        },
        ...call,
      });
    },
  };
}

const kindOf = (end: LiveEnd) => (end.kind === 'unavailable' ? end.reason : end.kind);

t.test('a call is repeated after an expired permit and a throttle, and no response is stored', async (t) => {
  const { store, run, seen, settled, count } = await setup(t);
  t.same(await run([neverLeft, throttledFor(30)]), { kind: 'ended' });
  t.equal(seen.attempts, 3);
  await settled();
  t.same(
    await store.database.query('select number, status, excerpt, sha256, message from sluice.attempts order by 1'),
    [
      { number: 1, status: 429, excerpt: null, sha256: null, message: null },
      { number: 2, status: 200, excerpt: null, sha256: null, message: null },
    ],
  );
  t.equal(await count('done_jobs'), 0);
});

t.test('a call that cannot start in time is refused long before its time is over', async (t) => {
  const { store, run, seen, settled } = await setup(t);
  await store.putLimit('hour', { upstreams: ['api'], limit: 2, per: 3_600 });
  t.equal(kindOf(await run([], { cost: 3 })), 'too_costly');
  t.equal(kindOf(await run([], { cost: 2, waitMs: 10_000 })), 'ended');
  await settled();
  const end = await run([], { waitMs: 240_000 });
  t.ok(end.kind === 'late' && Math.abs(end.retryAfterMs - 3_600_000) < 120_000, JSON.stringify(end));
  t.equal(seen.attempts, 1);
});

t.test('a throttle that outlasts the wait refuses the call with its time', async (t) => {
  const { run, seen } = await setup(t);
  const end = await run([throttledFor(600_000)], { waitMs: 240_000 });
  t.ok(end.kind === 'late' && end.retryAfterMs > 500_000, JSON.stringify(end));
  t.equal(seen.attempts, 1);
});

t.test('a ticket is withdrawn when its caller leaves or the worker drains', async (t) => {
  const { store, worker, run, seen, count } = await setup(t);
  await store.putLimit('slow', { upstreams: ['api'], limit: 1, per: 100 });
  await run();
  const leaving = new AbortController();
  const [left, drained] = [run([], { waitMs: 240_000, signal: leaving.signal }), run([], { waitMs: 240_000 })];
  await eventually('two tickets', async () => (await count('ready_jobs')) === 2);
  leaving.abort();
  t.equal(kindOf(await left), 'left');
  await eventually('one ticket', async () => (await count('ready_jobs')) === 1);
  await worker.drain(1_000);
  t.same([kindOf(await drained), kindOf(await run()), seen.attempts], ['shutting_down', 'shutting_down', 1]);
});

t.test('a waiting call is not made after its upstream has closed the gateway', async (t) => {
  const { store, run, seen, count } = await setup(t);
  await store.putLimit('slow', { upstreams: ['api'], limit: 1, per: 100 });
  await run();
  const waiting = run([], { waitMs: 240_000 });
  await eventually('the ticket', async () => (await count('ready_jobs')) === 1);
  await store.putUpstream('api', { gateway: false });
  await store.putLimit('slow', { upstreams: ['api'], limit: 10, per: 100 });
  t.same([kindOf(await waiting), seen.attempts], ['no_gateway', 1]);
});

t.test('refusals stop no live call, but a pause refuses them', async (t) => {
  const { store, run, seen, settled, count } = await setup(t);
  for (const outcomes of [[stoppedLane], [stoppedLane], []]) {
    t.equal(kindOf(await run(outcomes)), 'ended');
    await settled();
    t.equal(await count('stops'), 0);
  }
  await store.putUpstream('api', { paused: true });
  t.same([kindOf(await run()), seen.attempts], ['paused', 3]);
});

t.test('stopped jobs with the same credentials refuse no live call', async (t) => {
  const { store, run } = await setup(t);
  await store.addJobs({ count: 1, partitionKey: 'a', runAt: `now() + interval '1 hour'` });
  await store.database.query(
    `with stop as (insert into sluice.stops (lane_id, state, job_id, status, at) select lane_id, 'stopped', id, 401, now() from sluice.jobs)
     update sluice.parked_jobs set due_at = now()`,
  );
  await run();
  t.equal(kindOf(await run([], { partitionKey: 'a' })), 'ended');
});

t.test('a long stream that is the probe after a cooldown does not hold up other calls', async (t) => {
  const { run, settled } = await setup(t);
  await run([
    { ...throttledFor(1), next: { kind: 'done', state: 'failed', reason: 'throttled_too_long', evidence: null } },
  ]);
  await settled();
  const gate = new Gate();
  const stream = run([], { gate });
  await eventually('the probe', () => gate.waiting === 1);
  t.equal(kindOf(await run([], { waitMs: 20_000 })), 'ended');
  gate.open();
  await stream;
});
