/** The starts of a limit by period: a limit that was kept is never above its bound, and one that was exceeded is. */

import t from 'tap';
import type { RateWindowPeriods } from '../../../../src/clients/library/generated/api-types.ts';
import { findFixedWindows } from '../../../../src/features/rate-windows/find-fixed-windows.ts';
import { readLimitHistory } from '../../../../src/features/rate-windows/limit-history.ts';
import { createTestApp } from '../../../support/app.ts';
import { type JobsToAdd, useClaims } from '../../../support/claims.ts';
import { strictly } from '../../../support/patterns.ts';
import { thisFile } from '../../../support/this-file.ts';

const store = await useClaims(thisFile, { max: 1 });
const { app } = await createTestApp(thisFile, store.database);
const nowMs = Date.parse('2030-03-31T12:00:30Z');

/** A limit that has not changed for a year, on an upstream of the same name. */
async function limit(name: string, definition: object): Promise<void> {
  await store.putUpstream(name);
  await store.putLimit(name, { ...definition, upstreams: [name] });
  await changed(name, 365 * 86_400);
}

function changed(name: string, secondsAgo: number): Promise<unknown> {
  const at = new Date(nowMs - secondsAgo * 1000);
  return store.database.query('update sluice.rate_limits set updated_at = $2 where name = $1', [name, at]);
}

interface Sent extends Omit<JobsToAdd, 'count' | 'upstream'> {
  readonly retryAfterMs?: number;
  readonly actual?: number;
}

async function sent(upstream: string, count: number, secondsAgo: number, more: Sent = {}): Promise<void> {
  const { retryAfterMs = null, actual, ...job } = more;
  await store.addJobs({ count, upstream, ...job });
  await store.database.query(
    `insert into sluice.attempts (job_id, number, epoch, worker_id, outcome, charged, started_at, sent_at, ended_at, retry_after_ms, costs)
     select j.id, 1, 1, j.id, case when $2::int is null then 'success' else 'throttled' end, 'attempt', $1, $1, $1, $2, $3
       from sluice.jobs j where not exists (select from sluice.attempts a where a.job_id = j.id)`,
    [new Date(nowMs - secondsAgo * 1000), retryAfterMs, actual === undefined ? null : { [upstream]: actual }],
  );
}

async function read(name: string, query = 'periods=4'): Promise<RateWindowPeriods> {
  await store.setClock(nowMs * 1000);
  return (await app.inject({ url: `/admin/rate-windows/${name}/periods?${query}` })).json();
}

const startsOf = ({ periods }: RateWindowPeriods) => periods.map(({ starts }) => starts);

t.test('a sliding window has the cost of each period on the clock, with throttles and their waits', async (t) => {
  await limit('sliding', { limit: 10, per: 60 });
  await limit('other', { limit: 10, per: 60 });
  await sent('other', 3, 10);
  await sent('sliding', 5, 200, { cost: 2 });
  await sent('sliding', 1, 140, { retryAfterMs: 70_000 });
  const history = await read('sliding');
  t.match(history, strictly({ quota: 10, bound: 10, shortened: false, partition_key: null }));
  t.match(
    history.periods,
    strictly([
      { from: '2030-03-31T11:57:00.000Z', starts: 10, throttles: 0, cooling: false },
      { starts: 1, throttles: 1, cooling: true },
      { starts: 0, cooling: true },
      { to: '2030-03-31T12:01:00.000Z', starts: 0, cooling: false },
    ]),
  );
});

t.test('fixed windows that share a minute of the clock are shown apart', async (t) => {
  await limit('fixed', { limit: 4, per: 60, algorithm: 'fixed_window' });
  await sent('fixed', 1, 125);
  await sent('fixed', 3, 70);
  await sent('fixed', 4, 64);
  t.same(startsOf(await read('fixed')), [0, 4, 4, 0]);
});

t.test('a fixed window whose first admission is missing is found, and an excess is not hidden', async (t) => {
  const admissions = (...pairs: Array<[number, number]>) => pairs.map(([atUs, starts]) => ({ atUs, starts }));
  t.same(findFixedWindows(admissions([95, 3], [101, 4], [202, 4]), 100, 4), [1, 101, 202]);
  t.same(findFixedWindows(admissions([0, 4], [10, 4], [20, 4]), 100, 4), [0]);
});

t.test('a calendar window has the days of its time zone, also when the clocks change', async (t) => {
  await limit('daily', { limit: 5, algorithm: 'calendar_window', calendar: 'day', timezone: 'Europe/Berlin' });
  await sent('daily', 5, 13.5 * 3600);
  await sent('daily', 4, 12.5 * 3600);
  t.match(
    (await read('daily', 'periods=2')).periods,
    strictly([
      { from: '2030-03-29T23:00:00.000Z', starts: 5 },
      { from: '2030-03-30T23:00:00.000Z', to: '2030-03-31T22:00:00.000Z', starts: 4 },
    ]),
  );
});

t.test('the bound of a token bucket includes its burst, and a bucket of each process has none', async (t) => {
  await limit('bucket', { limit: 6, per: 60, algorithm: 'token_bucket', burst: 4 });
  t.match(await read('bucket'), strictly({ quota: 6, bound: 10 }));
  await limit('local', { limit: 6, per: 60, algorithm: 'token_bucket', scope: 'process' });
  t.match(await read('local'), strictly({ quota: 6, bound: null }));
});

t.test('calls from before a limit was lowered have periods of their own', async (t) => {
  await limit('lowered', { limit: 2, per: 60 });
  await sent('lowered', 9, 25);
  await changed('lowered', 20);
  await sent('lowered', 2, 10);
  t.match(
    (await read('lowered', 'periods=1')).periods,
    strictly([
      { starts: 9, before_change: true, to: '2030-03-31T12:00:10.000Z' },
      { starts: 2, before_change: false, from: '2030-03-31T12:00:10.000Z' },
    ]),
  );
});

t.test('a limit by partition shows one key, by default the busiest, with the size of its account', async (t) => {
  await limit('keyed', { limit: 2, per: 60, by_partition: true });
  const url = '/admin/upstreams/keyed/accounts/big';
  t.equal((await app.inject({ method: 'PUT', url, payload: { limits: { keyed: { limit: 7 } } } })).statusCode, 201);
  await store.database.query(`update sluice.accounts set updated_at = '2030-01-01'`);
  await sent('keyed', 7, 10, { partitionKey: 'big' });
  await sent('keyed', 2, 10, { partitionKey: 'small' });
  t.match(await read('keyed', 'periods=1'), strictly({ partition_key: 'big', bound: 7, periods: [{ starts: 7 }] }));
  t.match(await read('keyed', 'periods=1&partition_key=small'), strictly({ bound: 2, periods: [{ starts: 2 }] }));
});

t.test('a cost above its estimate is shown apart', async (t) => {
  await limit('tokens', { limit: 100, per: 60 });
  await sent('tokens', 1, 10, { cost: 90, actual: 120 });
  await sent('tokens', 1, 10, { cost: 10, actual: 4 });
  t.match((await read('tokens', 'periods=1')).periods, strictly([{ starts: 94, underestimated: 30 }]));
});

t.test('the periods of an idle limit end shortly after its last call', async (t) => {
  await limit('idle', { limit: 5, per: 1 });
  await sent('idle', 5, 900);
  t.same(startsOf(await read('idle')), [0, 5, 0, 0]);
});

t.test('with too many attempts, only the latest periods are read', async (t) => {
  await limit('busy', { limit: 500, per: 60 });
  await sent('busy', 200, 200);
  await sent('busy', 3, 5);
  const { shortened, periods } = await readLimitHistory(
    store.database,
    { limit: 'busy', partitionKey: null, periods: 4 },
    40,
  );
  t.same([shortened, periods.map(({ starts }) => starts)], [true, [0, 3]]);
});

t.test('an unknown limit and too many periods are refused', async (t) => {
  t.match(await read('none'), strictly({ status: 404 }));
  t.match(await read('busy', 'periods=61'), strictly({ status: 400 }));
});
