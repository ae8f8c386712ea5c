/** The history over HTTP, written by several processes, on a database whose clock the test moves. */
import t, { type Test } from 'tap';
import type { History } from '../../../../src/clients/library/generated/api-types.ts';
import type { Database } from '../../../../src/db/database.ts';
import { fn } from '../../../../src/db/functions.ts';
import { CallCounts } from '../../../../src/engine/io/journal/call-counts.ts';
import { HistoryWriter } from '../../../../src/features/history/history-writer.ts';
import { refreshSnapshot } from '../../../../src/features/overview/read-snapshot.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { createTestApp } from '../../../support/app.ts';
import { useApiClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { testLogger } from '../../../support/log.ts';
import { stopClock } from '../../../support/stopped-clock.ts';

const minuteMs = 60_000;
const noData = [null, null, null, null];

async function setup(t: Test) {
  const store = await useApiClaims(t, { max: 1 });
  const { database } = store;
  await store.putUpstream('other');
  const { app } = await createTestApp(t, database);
  const databaseClock = await stopClock(database);
  let nowMs = 0;
  const clock = { ...systemClock, monotonicMs: () => nowMs };
  const pass = async (ms: number) => {
    nowMs += ms;
    await databaseClock.pass(ms);
  };
  // To 10 s after the next half hour, so that the test knows where periods end.
  await pass(30 * minuteMs - (databaseClock.nowMs() % (30 * minuteMs)) + 10_000);
  const replica = (through: Pick<Database, 'query'> = database) => {
    const calls = new CallCounts(clock);
    return { calls, writer: new HistoryWriter({ database: through, clock, logger: testLogger(), calls }) };
  };
  return {
    store,
    app,
    pass,
    replica,
    async takeSnapshot() {
      await database.query('delete from sluice.snapshots');
      await refreshSnapshot(database, 0);
      await database.query(`update sluice.snapshots set taken_at = ${fn}.at_us(${fn}.clock_us())`);
    },
    /** Successes, failures, throttles and backlog of the last periods. */
    async last(periods: number, query = '') {
      const history = (await app.inject(`/admin/history?${query}`)).json<History>();
      return history.periods
        .slice(-periods)
        .map((each) => [each.successes, each.failures, each.throttles, each.backlog]);
    },
  };
}

t.test('the calls of replicas add up, by upstream, by minute and by half hour', async (t) => {
  const { replica, pass, last } = await setup(t);
  const replicas = [replica(), replica(), replica()];
  for (const { calls } of replicas) {
    for (const outcome of ['success', 'success', 'throttled'] as const) calls.add('api', outcome);
    for (const outcome of ['rejected', 'error', 'timeout', 'not_sent', 'unknown'] as const) calls.add('other', outcome);
  }
  await pass(minuteMs);
  replicas[0]!.calls.add('api', 'success');
  await Promise.all(replicas.map(({ writer }) => writer.writeCalls()));
  t.strictSame(await last(3), [noData, [6, 15, 3, null], [1, 0, 0, null]]);
  t.strictSame(await last(3, 'upstream=other'), [noData, [0, 15, 0, null], [0, 0, 0, null]]);
  t.strictSame(await last(2, 'upstream=api&range=day'), [noData, [7, 0, 3, null]]);
});

t.test('the latency is that of all calls of all replicas, in each period and in the range', async (t) => {
  const { replica, pass, app } = await setup(t);
  const [fast, slow] = [replica(), replica()];
  for (let ms = 1; ms <= 1000; ms += 1) (ms <= 900 ? fast : slow).calls.addDuration('api', ms);
  await pass(minuteMs);
  for (let n = 0; n < 200; n += 1) slow.calls.addDuration('api', 20_000);
  for (const { writer } of [fast, slow]) await writer.writeCalls();
  const read = async (query: string) => (await app.inject(`/admin/history?${query}`)).json<History>();
  const isNear = (found: History['latency'], medianMs: number, p95Ms: number) =>
    Math.abs(found!.median_ms / medianMs - 1) < 0.1 && Math.abs(found!.p95_ms / p95Ms - 1) < 0.1;
  const { periods, latency } = await read('upstream=api');
  t.equal(periods.at(-3)!.latency, null);
  t.ok(isNear(periods.at(-2)!.latency, 500, 950));
  t.ok(isNear(latency, 600, 20_000));
  t.strictSame((await read('upstream=api&range=day')).latency, latency);
  t.equal((await read('upstream=other')).latency, null);
});

t.test('live calls add up by result, and the newest reason stays even if it is written first', async (t) => {
  const { replica, pass, app } = await setup(t);
  const [early, late] = [replica(), replica()];
  early.calls.addLive('api', '200', null);
  early.calls.addLive('other', '401', null);
  early.calls.addLive('api', 'wait_exceeded', 'old');
  await pass(5_000);
  late.calls.addLive('api', 'wait_exceeded', 'old');
  late.calls.addLive('api', 'wait_exceeded', 'new\0');
  for (const { writer } of [late, early]) await writer.writeCalls();
  const { periods, live_calls } = (await app.inject('/admin/history?upstream=api')).json<History>();
  const secondOf = (at: string) => Math.round((Date.parse(at) - Date.parse(periods.at(-1)!.from)) / 1000);
  t.strictSame(
    live_calls.map(({ result, calls, reason, last_at }) => [result, calls, reason, secondOf(last_at)]),
    [
      ['wait_exceeded', 3, 'new\ufffd', 15],
      ['200', 1, null, 10],
    ],
  );
});

t.test('a write that fails is repeated, and its calls count once in their own minute', async (t) => {
  const { store, replica, pass, last } = await setup(t);
  const issues = ['request', 'response'];
  const { calls, writer } = replica({
    async query<R>(text: string, values?: readonly unknown[]) {
      const issue = issues.shift();
      const rows = issue === 'request' ? [] : await store.database.query<R>(text, values);
      if (issue !== undefined) throw new Error(`the ${issue} was lost`);
      return rows;
    },
  });
  calls.add('api', 'success');
  await t.rejects(writer.writeCalls(), /request/);
  await pass(minuteMs);
  calls.add('api', 'error');
  await t.rejects(writer.writeCalls(), /response/);
  await pass(minuteMs);
  await writer.writeCalls();
  t.strictSame(await last(3), [[1, 0, 0, null], [0, 1, 0, null], noData]);
});

t.test('a writer that stops writes its last calls', async (t) => {
  const { replica, last } = await setup(t);
  const { calls, writer } = replica();
  writer.start();
  calls.add('api', 'success');
  await writer.stop();
  await eventually('the last write', async () => (await last(1))[0]![0] === 1);
  t.strictSame(await last(1), [[1, 0, 0, null]]);
});

t.test('the backlog is the highest of its period, and a time without a new snapshot is a gap', async (t) => {
  const { store, replica, pass, last, takeSnapshot } = await setup(t);
  const note = () => Promise.all([replica(), replica()].map(({ writer }) => writer.noteBacklogAndPrune()));
  await takeSnapshot();
  await note();
  await pass(minuteMs);
  await store.addJobs({ count: 5 });
  await takeSnapshot();
  await note();
  await pass(10_000);
  await store.claim(3);
  await takeSnapshot();
  await note();
  await pass(minuteMs);
  await note();
  await pass(minuteMs);
  await takeSnapshot();
  await note();
  const idle = [0, 0, 0, 0];
  t.strictSame(await last(4), [idle, [0, 0, 0, 5], noData, [0, 0, 0, 2]]);
  t.strictSame(await last(4, 'upstream=other'), [idle, idle, noData, idle]);
  t.strictSame(await last(1, 'upstream=api&range=day'), [[0, 0, 0, 5]]);
});

t.test('a period is deleted only after it has left its range', async (t) => {
  const { store, replica, pass, last } = await setup(t);
  const { calls, writer } = replica();
  const lengthsAfter = async (minutes: number) => {
    await pass(minutes * minuteMs);
    await writer.noteBacklogAndPrune();
    const rows = await store.database.query<{ seconds: number }>(
      'select distinct seconds from sluice.history order by 1',
    );
    return rows.map(({ seconds }) => seconds);
  };
  calls.add('api', 'success');
  await writer.writeCalls();
  t.strictSame(await lengthsAfter(59), [60, 1800]);
  t.strictSame((await last(100))[0], [1, 0, 0, null]);
  t.strictSame(await lengthsAfter(1), [1800]);
  t.strictSame(await lengthsAfter(23 * 60 - 1), [1800]);
  t.strictSame((await last(100, 'range=day'))[0], [1, 0, 0, null]);
  t.strictSame(await lengthsAfter(2), []);
  t.strictSame(await store.database.query('select writer from sluice.history_writers'), [{ writer: 'backlog' }]);
});

t.test('an unknown upstream or range is refused', async (t) => {
  const { app } = await setup(t);
  t.equal((await app.inject('/admin/history?upstream=none')).statusCode, 404);
  for (const query of ['range=week', 'upstream=', 'upstream=%00']) {
    t.equal((await app.inject(`/admin/history?${query}`)).statusCode, 400, query);
  }
});
