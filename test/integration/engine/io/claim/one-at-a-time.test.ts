/** Counts the work of calls that each need a claim and a settle of their own. The clock stands still, so no timer hides a lost wake-up. */
import t, { type Test } from 'tap';
import type { Database } from '../../../../../src/db/database.ts';
import { fn } from '../../../../../src/db/functions.ts';
import { createTestApp } from '../../../../support/app.ts';
import { useClaims } from '../../../../support/claims.ts';
import { flushStatistics } from '../../../../support/flush-statistics.ts';
import { stopClock } from '../../../../support/stopped-clock.ts';

interface Case {
  readonly name: string;
  readonly queue?: object;
  readonly limit?: object;
  readonly item?: object;
  /** Each job is submitted after the one before it has ended. */
  readonly isEvent?: true;
  /** Inserted, updated or deleted for each call. */
  readonly maxRows: number;
}

const maxStatements = 55;
const fifo: Case = { name: 'a FIFO queue', queue: { ordering: 'fifo' }, maxRows: 7 };
const inFlight: Case = { name: 'max_in_flight 1', limit: { max_in_flight: 1 }, maxRows: 7 };
const cases: readonly Case[] = [
  fifo,
  inFlight,
  { name: 'an ordering key', item: { ordering_key: 'a' }, maxRows: 13 },
  { name: 'a single event', isEvent: true, maxRows: 11 },
];

async function setup(t: Test, { queue = {}, limit, item, isEvent }: Case) {
  const store = await useClaims(t, { max: 1 });
  const { app } = await createTestApp(t, store.database);
  await store.putUpstream('api');
  await store.putQueue('q', queue);
  await store.putLimit('quota', { upstreams: ['api'], limit: 1_000, per: 1, ...limit });
  let submitted = 0;
  let claimed = 0;
  const submit = async (length: number) => {
    const items = Array.from({ length }, () => ({ ...item, idempotency_key: `k${submitted++}` }));
    const defaults = { upstream: 'api', queue: 'q', path: '/x' };
    await app.inject({ method: 'POST', url: '/v1/batches', payload: { defaults, items } });
  };
  const call = async (meanwhile?: () => Promise<unknown>) => {
    if (isEvent) await submit(1);
    const { jobs, more, short } = await store.claim(32);
    const keys = jobs.map((job) => job.idempotencyKey);
    t.same({ keys, more, short }, { keys: [`k${claimed++}`], more: false, short: false });
    await meanwhile?.();
    await store.settle(jobs);
  };
  if (!isEvent) await submit(10);
  return { store, call, clock: await stopClock(store.database) };
}

/** Includes the statements inside functions. auto_explain sends a notice for each. */
async function statementsOf({ pool, query }: Database, work: () => Promise<void>): Promise<number> {
  let statements = 0;
  const count = () => statements++;
  const { client: session, release } = await pool.connect();
  await session.query(`load 'auto_explain'; set auto_explain.log_level = info;
    set auto_explain.log_nested_statements = on; set auto_explain.log_min_duration = 0`);
  session.on('notice', count);
  release();
  await work();
  session.off('notice', count);
  await query('reset auto_explain.log_min_duration');
  return statements;
}

async function rowsWritten(database: Database): Promise<number> {
  await flushStatistics(database);
  const [row] = await database.query<{ n: number }>(
    `select sum(n_tup_ins + n_tup_upd + n_tup_del)::int as n from pg_stat_user_tables where schemaname = 'sluice'`,
  );
  return row!.n;
}

for (const each of cases) {
  t.test(`${each.name}: a call needs few statements, and writes few rows`, async (t) => {
    const { store, call } = await setup(t, each);
    for (let calls = 0; calls < 3; calls++) await call();
    const before = await rowsWritten(store.database);
    const statements = await statementsOf(store.database, call);
    const rows = (await rowsWritten(store.database)) - before;
    t.ok(statements > 10 && statements <= maxStatements, `${statements} statements`);
    t.ok(rows > 0 && rows <= each.maxRows, `${rows} rows`);
  });

  t.test(`${each.name}: the claim after a settle gets the next job, even if one came during the call`, async (t) => {
    const { store, call } = await setup(t, each);
    const claimNothing = async () => t.same((await store.claim(32)).jobs, []);
    for (const meanwhile of [undefined, claimNothing, claimNothing, undefined, undefined]) await call(meanwhile);
  });
}

for (const each of [fifo, inFlight]) {
  t.test(`${each.name}: a backlog that is being served does not count as waiting for a worker`, async (t) => {
    const { store, call, clock } = await setup(t, each);
    const waiting = () =>
      store.database.query(
        `select (eligible_since < at - interval '2 seconds') is true as overdue, throttled_since is not null as throttled
           from ${fn}.at_us(${fn}.clock_us()) at, ${fn}.oldest_waiting(at)`,
      );
    await call();
    await clock.pass(60_000);
    await call(async () => t.same(await waiting(), [{ overdue: false, throttled: each === inFlight }]));
    t.same(await waiting(), [{ overdue: false, throttled: false }]);
    await clock.pass(60_000);
    t.same(await waiting(), [{ overdue: true, throttled: false }], 'until claims stop');
  });
}

t.test('a backlog waits for a worker if the last one has died with all calls of max_in_flight', async (t) => {
  const { store, clock } = await setup(t, inFlight);
  await store.claim(32);
  await clock.pass(60_000);
  const waiting = await store.database.query(
    `select eligible_since < at - interval '50 seconds' as overdue
       from ${fn}.at_us(${fn}.clock_us()) at, ${fn}.oldest_waiting(at)`,
  );
  t.same(waiting, [{ overdue: true }]);
});
