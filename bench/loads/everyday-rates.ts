/** Three replicas under a saturated limit: the quota used and the bound by the API's log, and the cost to PostgreSQL. */
import type { ArrivedRequest } from '../../src/simulator/request-log.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems } from '../../test/support/client.ts';
import { cpuSeconds, parentOf } from '../cpu-time.ts';
import { mean } from '../figures.ts';
import { setPaused } from '../service-client.ts';
import type { BenchDatabase } from '../stage.ts';
import { countStatements, statementCosts } from '../statement-costs.ts';
import { declareLimited, type EverydayLimit, everydayLimits, readCalls } from './everyday-limits.ts';
import type { Options, Scene } from './scene.ts';
import { type Row, type Sample, type Side, sideBySide } from './side-by-side.ts';

/** Ends between two bursts of a window. */
const warmUpSeconds = 3.5;
/** Jobs for this long are left over, so that no lane runs empty. */
const spareSeconds = 10;

export function everydayRates(scene: Scene, options: Options): Promise<void> {
  const rows = Object.entries(everydayLimits).map(([name, limit]): Row => {
    // The quota used needs a call of each account.
    const seconds = Math.max(options.seconds ?? 12, limit.definition.per + 1);
    return { name, runs: 1, measure: (side, id) => measure(side, id, limit, seconds) };
  });
  return sideBySide(scene, { ...options, api: { watchesBacklog: true } }, rows);
}

async function measure(side: Side, id: string, everyday: EverydayLimit, seconds: number): Promise<Sample> {
  const { client, target, upstream } = side;
  const { limit, per } = everyday.definition;
  await declareLimited(side, id, everyday);
  const accounts = Array.from({ length: everyday.accounts ?? 1 }, (_, nth) => `${id}-${nth}`);
  const jobs = limit * Math.ceil((warmUpSeconds + seconds + spareSeconds) / per);
  const startMs = clock.monotonicMs();
  // The accounts begin one by one within a period, so that their windows open at different times.
  for (const [nth, partition_key] of accounts.entries()) {
    await clock.sleep(Math.max(0, startMs + (nth * per * 1000) / accounts.length - clock.monotonicMs()));
    await client.submit(id, numberedItems(partition_key, jobs), {
      defaults: { upstream: id, path: '/charges', ...(accounts.length > 1 && { partition_key }) },
    });
  }
  await clock.sleep(warmUpSeconds * 1000);

  await countStatements(target);
  const fromMs = clock.monotonicMs();
  const cpuShare = await measurePostgres(target, seconds);
  const statements = await statementCosts(target);
  const elapsedMs = clock.monotonicMs() - fromMs;
  const calls = await readCalls(side, id);
  await setPaused(client.baseUrl, id, true);

  const byAccount = accounts.map((account) => calls.filter(({ key }) => key?.includes(`${account}-`)));
  const arrivals = byAccount.map((own) => own.map(({ arrivedMs }) => arrivedMs + upstream.clockAheadMs));
  const measuredCalls = arrivals.flat().filter((ms) => ms >= fromMs && ms < fromMs + elapsedMs).length;
  const perSecond = (name: string) =>
    (statements.reduce((sum, { text, calls }) => sum + (text.includes(`.${name}(`) ? calls : 0), 0) * 1000) / elapsedMs;
  return {
    'quota used, %': 100 * mean(arrivals.map((times) => quotaUsedSince(fromMs, times, everyday))),
    'calls over the bound': Math.max(...byAccount.map((own) => maxExcess(own, everyday))),
    'PostgreSQL, ms per call': (cpuShare * elapsedMs) / measuredCalls,
    'claims per second': perSecond('claim'),
    'settles per second': perSecond('settle'),
  };
}

/** The share of one processor that the server uses in this time, without the connections of the other, idle build. */
async function measurePostgres({ database }: BenchDatabase, seconds: number): Promise<number> {
  const [own] = await database.query<{ pid: number }>('select pg_backend_pid() as pid');
  const server = await parentOf(own!.pid);
  const others = await database.query<{ pid: number }>(
    'select pid from pg_stat_activity where datname <> current_database()',
  );
  const read = async () => ({
    all: await cpuSeconds(server, { withChildren: true }),
    others: await Promise.all(others.map(({ pid }) => cpuSeconds(pid))),
    ms: clock.monotonicMs(),
  });
  const before = await read();
  await clock.sleep(seconds * 1000);
  const after = await read();
  // A connection that has closed reads as 0.
  const ofOthers = after.others.reduce((sum, used, i) => sum + Math.max(0, used - before.others[i]!), 0);
  return ((after.all - before.all - ofOthers) * 1000) / (after.ms - before.ms);
}

/**
 * At the full quota, each call comes one period after the call that is `limit` places before it. The mean of these gaps does not
 * depend on where the measurement cuts a burst, and one late call hardly moves it.
 */
function quotaUsedSince(fromMs: number, timesMs: readonly number[], { definition }: EverydayLimit): number {
  const gapsMs = timesMs.slice(definition.limit).flatMap((ms, i) => (ms >= fromMs ? [ms - timesMs[i]!] : []));
  return gapsMs.length === 0 ? 0 : (definition.per * 1000) / mean(gapsMs);
}

/**
 * The most calls above the bound in an interval of any length. 0: the bound held. An API that stalls reads its calls late and
 * all at once, so an interval begins at the earliest time at which its first call can have arrived.
 */
function maxExcess(calls: readonly ArrivedRequest[], { bound }: EverydayLimit): number {
  let most = 0;
  for (const [last, { arrivedMs }] of calls.entries()) {
    for (let first = 0; first < last; first += 1) {
      most = Math.max(most, last - first + 1 - bound((arrivedMs - calls[first]!.earliestMs!) / 1000));
    }
  }
  return most;
}
