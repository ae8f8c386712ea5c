/**
 * One drain of a running service with its costs, for the profile and the loads.
 * The rate is taken from the database's own stamps: from the first admission to the last written outcome.
 */
import type { UpstreamProcess } from '../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../src/system/clock.ts';
import { batches } from './calls-to-make.ts';
import { cpuSeconds, machineSeconds, parentOf } from './cpu-time.ts';
import { setPaused, submitAll } from './service-client.ts';
import type { BenchDatabase } from './stage.ts';

export interface Run {
  /** From the resume to the last outcome, in microseconds of the machine's monotonic clock. */
  readonly span: { readonly fromUs: number; readonly toUs: number };
  /** Jobs per second. */
  readonly rate: number;
  readonly walBytesPerJob: number;
  /** By the stamps that all jobs of one claim, and of one settle, have in common. */
  readonly jobsPerClaim: number;
  readonly jobsPerSettle: number;
  /** This and the next two: processor milliseconds per 1,000 jobs. */
  readonly service: number;
  readonly postgres: number;
  readonly upstream: number;
  /** Processors that were busy with something else meanwhile. */
  readonly elsewhere: number;
}

const pollMs = 50;
/** A run that takes longer is stuck: less than 100 jobs a second. */
const longestMsPerJob = 10;

export interface Drain {
  readonly target: BenchDatabase;
  /** URL of the one that takes the jobs in. */
  readonly service: string;
  /** The one that runs them. */
  readonly servicePid: number;
  readonly upstream: UpstreamProcess;
  /** Of the upstream as the service knows it. */
  readonly name: string;
  /** Start of all keys. */
  readonly label: string;
  readonly count: number;
  readonly queue?: string;
  /** Between the last batch and the resume. */
  readonly beforeStart?: () => Promise<void>;
}

/** Submits the jobs while their upstream is paused, resumes it, and waits for the last outcome. */
export async function drainOnce({
  target,
  service,
  servicePid,
  upstream,
  name,
  label,
  count,
  queue,
  beforeStart,
}: Drain): Promise<Run> {
  await setPaused(service, name, true);
  await submitAll(service, batches(name, label, count, { defaults: { queue } }));
  await beforeStart?.();
  const before = await readCounters(target, servicePid, upstream.pid);
  const callsBefore = await upstream.count();
  const fromUs = monotonicUs();
  await setPaused(service, name, false);
  const endMs = clock.monotonicMs() + count * longestMsPerJob + 10_000;
  while ((await upstream.count()) < callsBefore + count || (await ended(target, before.at)) < count) {
    if (clock.monotonicMs() > endMs)
      throw new Error(`${label}: ${await ended(target, before.at)} of ${count} jobs ended`);
    await clock.sleep(pollMs);
  }
  const toUs = monotonicUs();
  const after = await readCounters(target, servicePid, upstream.pid);
  const [times] = await target.database.query<{ seconds: number; calls: number; claims: number; settles: number }>(
    `select extract(epoch from max(ended_at) - min(started_at))::float8 as seconds, count(*)::int as calls,
            count(distinct started_at)::int as claims, count(distinct ended_at)::int as settles from (
       select a.started_at, d.ended_at from sluice.attempts a join sluice.done_jobs d on d.job_id = a.job_id
        where a.started_at >= $1 and d.state = 'succeeded') x`,
    [before.at],
  );
  if (times!.calls !== count) throw new Error(`${label}: ${times!.calls} calls for ${count} jobs`);
  const grown = (key: Exclude<keyof Counters, 'at'>) => after[key] - before[key];
  const ours = grown('service') + grown('postgres') + grown('upstream') + grown('bench');
  const per1000 = (key: 'service' | 'postgres' | 'upstream') => (grown(key) * 1_000_000) / count;
  return {
    span: { fromUs, toUs },
    rate: count / times!.seconds,
    walBytesPerJob: grown('wal') / count,
    jobsPerClaim: count / times!.claims,
    jobsPerSettle: count / times!.settles,
    service: per1000('service'),
    postgres: per1000('postgres'),
    upstream: per1000('upstream'),
    elsewhere: Math.max(0, ((grown('machine') - ours) * 1000) / grown('monotonicMs')),
  };
}

/** One clock for all processes of the machine, the one that CPU profiles are stamped with. */
function monotonicUs(): number {
  return Number(process.hrtime.bigint() / 1000n);
}

async function ended({ database }: BenchDatabase, since: Date): Promise<number> {
  const [row] = await database.query<{ count: number }>(
    'select count(*)::int as count from sluice.attempts where started_at >= $1',
    [since],
  );
  return row!.count;
}

interface Counters {
  /** By the database's clock. */
  readonly at: Date;
  readonly wal: number;
  readonly service: number;
  readonly postgres: number;
  readonly upstream: number;
  readonly bench: number;
  readonly machine: number;
  readonly monotonicMs: number;
}

async function readCounters({ database }: BenchDatabase, service: number, upstream: number): Promise<Counters> {
  const [row] = await database.query<{ at: Date; wal: number; pid: number }>(
    `select clock_timestamp() as at, pg_wal_lsn_diff(pg_current_wal_lsn(), '0/0')::float8 as wal, pg_backend_pid() as pid`,
  );
  return {
    at: row!.at,
    wal: row!.wal,
    service: await cpuSeconds(service),
    postgres: await cpuSeconds(await parentOf(row!.pid), { withChildren: true }),
    upstream: await cpuSeconds(upstream),
    bench: await cpuSeconds(process.pid),
    machine: await machineSeconds(),
    monotonicMs: clock.monotonicMs(),
  };
}
