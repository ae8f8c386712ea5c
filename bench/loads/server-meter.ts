/** Measures a whole PostgreSQL server, and the processes that use it. It needs Linux. */
import { readFile } from 'node:fs/promises';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { cpuSeconds } from '../cpu-time.ts';
import { mean } from '../figures.ts';
import { findServer, processesOf } from '../part-of-core.ts';
import type { BenchDatabase } from '../stage.ts';
import { residentMb } from './resident-memory.ts';
import type { Sample } from './side-by-side.ts';

export interface Metered {
  readonly target: BenchDatabase;
  /** Another database of the same server, so that the meter's own sessions are not counted. */
  readonly observer: BenchDatabase;
  readonly upstream: UpstreamProcess;
}

/** @param perMinute the calls that the load and its limits allow */
export async function measureServer(
  { target, observer, upstream }: Metered,
  replicaPids: readonly number[],
  seconds: number,
  perMinute: number | undefined,
): Promise<Sample> {
  const server = await findServer(observer);
  const countSessions = async (): Promise<number> => {
    const text = 'select sessions::int from pg_stat_database where datname = $1';
    return (await observer.database.query<{ sessions: number }>(text, [target.name]))[0]!.sessions;
  };
  const readCounters = async () => ({
    postgresMs: 1000 * (await cpuSeconds(server, { withChildren: true })),
    replicaMs: 1000 * mean(await Promise.all(replicaPids.map((pid) => cpuSeconds(pid)))),
    calls: await upstream.count(),
    ms: clock.monotonicMs(),
  });

  const before = await readCounters();
  const memoryMb: number[] = [];
  let earlySessions: number | undefined;
  for (let second = 1; second <= seconds; second += 1) {
    await clock.sleep(Math.max(0, before.ms + second * 1000 - clock.monotonicMs()));
    memoryMb.push((await Promise.all(processesOf(server).map(privateMb))).reduce((sum, mb) => sum + mb));
    if (second === 60 && second < seconds) earlySessions = await countSessions();
  }
  const after = await readCounters();
  const grown = (counter: keyof typeof after): number => after[counter] - before[counter];
  const sessions = await countSessions();
  const lateSecond = Math.min(120, Math.floor((2 * seconds) / 3));
  return {
    'PostgreSQL, peak Pss_Anon, MB': Math.max(...memoryMb),
    [`PostgreSQL, peak Pss_Anon after ${lateSecond} s, MB`]: Math.max(...memoryMb.slice(lateSecond)),
    'sessions opened': sessions,
    ...(earlySessions !== undefined && { 'sessions opened after 60 s': sessions - earlySessions }),
    ...(grown('calls') > 0 && { 'PostgreSQL, ms per call': grown('postgresMs') / grown('calls') }),
    'PostgreSQL, % of a core': (100 * grown('postgresMs')) / grown('ms'),
    'replica, peak resident MB': Math.max(...(await Promise.all(replicaPids.map((pid) => residentMb(pid, 'VmHWM'))))),
    'replica, % of a core': (100 * grown('replicaMs')) / grown('ms'),
    'calls per second': (1000 * grown('calls')) / grown('ms'),
    ...(perMinute !== undefined && { 'quota used, %': (100 * grown('calls')) / ((perMinute * grown('ms')) / 60_000) }),
  };
}

/** Leaves out the shared buffers. 0 if the process has ended. */
async function privateMb(pid: number): Promise<number> {
  const text = await readFile(`/proc/${pid}/smaps_rollup`, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT' || error.code === 'ESRCH') return '';
    throw error;
  });
  return (Number(/Pss_Anon:\s*(\d+)/.exec(text)?.[1] ?? 0) * 1024) / 1_000_000;
}
