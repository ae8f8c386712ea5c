/**
 * The statements with which a worker registers, renews its lease, and finds the jobs of dead workers.
 *
 * A worker has one lease, which covers all its jobs. By default, it lasts 30 s on the database's clock, and is renewed
 * every 10 s. An expired lease can be renewed until another worker acts on it. The worker must then check which jobs it
 * still has. The epoch of each job rejects late writes.
 *
 * A prefetched job has a mark (`claims_ahead`) that says "not called yet", so after a crash it simply returns to its
 * queue. The worker must *release* the job, which removes the mark, before the call may start.
 */

import { and, eq, inArray, lt, notExists, type SQL } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { anyOf, inSeconds, orm } from '../../../db/orm.ts';
import { programVersion } from '../../../db/program-version.ts';
import { claimsAhead, runningJobs, workers } from '../../../db/schema.ts';
import { version } from '../../../system/version.ts';
import type { SettledJob } from '../../decisions/outcome/settlement.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { StoredUpstream } from './claim-jobs.ts';

export interface WorkerIdentity {
  readonly workerId: string;
  readonly host: string;
  readonly pid: number;
  readonly concurrency: number;
}

/** Registers a worker with a fresh lease. The database refuses it to a version that is too old (program-version.ts). */
export async function registerWorker(database: Database, worker: WorkerIdentity, leaseSeconds: number): Promise<void> {
  const { workerId: id, host, pid, concurrency } = worker;
  const leaseExpiresAt = inSeconds(leaseSeconds);
  await orm(database)
    .insert(workers)
    .values({ id, host, pid, concurrency, leaseExpiresAt, version: programVersion, release: version })
    .onConflictDoUpdate({ target: workers.id, set: { leaseExpiresAt } });
}

/**
 * `lapsed`: the lease had expired, so other workers may have taken over jobs. `gone`: the worker must register again.
 */
export type Renewal = 'renewed' | 'lapsed' | 'gone';

/**
 * Extends the lease, and stores two facts about the worker.
 * @param buckets its token buckets for rate limits with the scope `process`
 * @param unwritten how many outcomes it has not been able to write
 */
export async function renewLease(
  database: Database,
  workerId: string,
  leaseSeconds: number,
  buckets: readonly object[] = [],
  unwritten = 0,
): Promise<Renewal> {
  const rows = await database.query<{ lapsed: boolean }>(
    `with old as materialized (
       select lease_expires_at < clock_timestamp() as lapsed from sluice.workers where id = $1::uuid for update)
     update sluice.workers w
        set lease_expires_at = clock_timestamp() + make_interval(secs => $2::float8), buckets = $3::jsonb, unwritten = $4::int
       from old where w.id = $1::uuid returning old.lapsed`,
    [workerId, leaseSeconds, JSON.stringify(buckets), unwritten],
    'renew_lease',
    { before: 'renew.before', after: 'renew.after' },
  );
  const row = rows[0];
  if (!row) return 'gone';
  return row.lapsed ? 'lapsed' : 'renewed';
}

/** The jobs that are leased to a worker: job id → epoch. */
export async function leasedJobs(database: Database, workerId: string): Promise<Map<string, number>> {
  const rows = await orm(database)
    .select({ jobId: runningJobs.jobId, epoch: runningJobs.epoch })
    .from(runningJobs)
    .where(eq(runningJobs.workerId, workerId));
  return new Map(rows.map((row) => [row.jobId, row.epoch]));
}

/** Removes a worker. If it still has jobs, its row stays until maintenance has returned them. */
export async function deregisterWorker(database: Database, workerId: string): Promise<void> {
  await orm(database)
    .delete(workers)
    .where(and(eq(workers.id, workerId), noJobRuns(database, eq(runningJobs.workerId, workers.id))));
}

/** After a restore, expires the leases of the workers that have jobs. Returns how many jobs are still leased. */
export async function expireBusyWorkers(database: Database): Promise<number> {
  const [row] = await database.query<{ jobs: number }>(
    `with leased as (select worker_id from sluice.running_jobs where (select ${fn}.is_restored())),
     expired as (update sluice.workers set lease_expires_at = clock_timestamp() - interval '1 second'
                  where id in (table leased))
     select count(*)::int as jobs from leased`,
  );
  return row!.jobs;
}

/** A job whose worker has lost its lease, with the facts that decide where it goes. */
export type OrphanedJob = SettledJob &
  Pick<ClaimedJob, 'step' | 'jobId' | 'upstream'> & {
    readonly workerId: string;
    /** The job waited for its slot, so its request has surely not left. */
    readonly neverCalled: boolean;
    /** Its call has succeeded in a FIFO run (`settle/noted-outcomes.ts`). */
    readonly note?: string | null;
    readonly stored: StoredUpstream;
    /** The pack that the job shares with others. null: its call is an ordinary one. */
    readonly inPack: { readonly id: string; readonly isSealed: boolean; readonly isRepeatable: boolean } | null;
  };

/** Jobs whose worker has lost its lease, or has no row any more. Each pack comes whole. This reads all running jobs. */
export async function findOrphanedJobs(database: Database, limit: number): Promise<OrphanedJob[]> {
  return database.query<OrphanedJob>(
    `with orphan as materialized (
       select r.* from sluice.running_jobs r left join sluice.workers w on w.id = r.worker_id
        where w.id is null or w.lease_expires_at < clock_timestamp()),
     first as materialized (select job_id, pack_id from orphan limit $1::int)
     select r.job_id as "jobId", r.epoch, r.worker_id as "workerId", j.upstream, j.method, r.calls,
            r.attempts_used as "attemptsUsed", r.throttles, j.max_attempts as "maxAttempts",
            j.timeout_ms as "timeoutMs", j.supersede, j.key_source as "keySource", j.idempotency_key as "idempotencyKey",
            ${fn}.age_ms(${fn}.key_age_start(r.job_id, r.first_sent_at, j.key_age_from), clock_timestamp()) as "firstSentAgeMs",
            ${fn}.age_ms(r.failing_since, clock_timestamp()) as "failingAgeMs",
            r.outcome_unknown as "outcomeUnknown", r.reconcile_failures as "reconcileFailures",
            r.step, ${fn}.claimed_operation(j, clock_timestamp()) as operation,
            j.path, j.body_is_text as "bodyIsText",
            case when u.definition ? 'lookups' then j.body end as body,
            r.run_stamp is not null or exists (select 1 from sluice.claims_ahead a where a.id = r.claim_ahead) as "neverCalled",
            r.note,
            ${fn}.stored_upstream(u) as "stored",
            (select json_build_object('id', p.id, 'isSealed', j.sealed_pack = p.id is true, 'isRepeatable', p.is_repeatable)
               from sluice.packs p where p.id = r.pack_id) as "inPack"
       from orphan r join sluice.jobs j on j.id = r.job_id join sluice.upstreams u on u.name = j.upstream
      where r.job_id in (select job_id from first) or r.pack_id in (select pack_id from first)`,
    [limit],
  );
}

/** Allows the prefetched jobs of a claim to start. false: other workers may have them already. */
export async function releasePrefetched(database: Database, workerId: string, claimId: string): Promise<boolean> {
  const rows = await orm(database, 'release_prefetched')
    .delete(claimsAhead)
    .where(and(eq(claimsAhead.id, claimId), eq(claimsAhead.workerId, workerId)))
    .returning();
  return rows.length === 1;
}

type Lease = Pick<ClaimedJob, 'jobId' | 'epoch'>;

/**
 * All prefetched jobs of a claim share one mark. This releases them, except for the jobs in `kept`, which still count
 * as not called until `releaseJob`. These move to a second mark, which has the id of the worker and stays as long as
 * the worker. If a job in `kept` is locked or gone, nothing is released, and the result is false.
 */
export async function releasePrefetchedExcept(
  database: Database,
  workerId: string,
  claimId: string,
  kept: readonly Lease[],
): Promise<boolean> {
  const rows = await database.query(
    `with mark as (insert into sluice.claims_ahead (id, worker_id) values ($1::uuid, $1::uuid) on conflict do nothing),
     moved as (
       update sluice.running_jobs set claim_ahead = $1::uuid
        where job_id = any (array(select job_id from sluice.running_jobs where job_id = any ($3::uuid[]) and claim_ahead = $2::uuid
                                     for no key update skip locked))
       returning job_id)
     delete from sluice.claims_ahead
      where id = $2::uuid and worker_id = $1::uuid and (select count(*) from moved) = cardinality($3::uuid[]) returning id`,
    [workerId, claimId, kept.map(({ jobId }) => jobId)],
  );
  return rows.length === 1;
}

/** Lets these jobs count as not called, until `releaseJob`. It skips locked ones. */
export async function markUncalled(database: Database, workerId: string, leases: readonly Lease[]): Promise<void> {
  await database.query(
    `with mark as (insert into sluice.claims_ahead (id, worker_id) values ($1::uuid, $1::uuid) on conflict do nothing)
     update sluice.running_jobs set claim_ahead = $1::uuid
      where job_id = any (array(select job_id from sluice.running_jobs
                                 where job_id = any ($2::uuid[]) and worker_id = $1::uuid
                                   and epoch = ($3::int[])[array_position($2::uuid[], job_id)] for no key update skip locked))`,
    [workerId, leases.map(({ jobId }) => jobId), leases.map(({ epoch }) => epoch)],
  );
}

/** Allows one marked job to start. false: the worker no longer has it. */
export async function releaseJob(database: Database, workerId: string, { jobId, epoch }: Lease): Promise<boolean> {
  const rows = await orm(database)
    .update(runningJobs)
    .set({ claimAhead: null })
    .where(and(eq(runningJobs.jobId, jobId), eq(runningJobs.workerId, workerId), eq(runningJobs.epoch, epoch)))
    .returning({ jobId: runningJobs.jobId });
  return rows.length === 1;
}

/**
 * Deletes the marks that dead workers have left, once no job has them. A living worker deletes its own marks. The first
 * query finds the marks of dead workers, so the second, which reads all running jobs, is rarely needed.
 */
export async function sweepClaimsAhead(database: Database, limit: number): Promise<number> {
  const db = orm(database);
  const { id } = claimsAhead;
  const itsWorker = db.select().from(workers).where(eq(workers.id, claimsAhead.workerId));
  const left = (await db.select({ id }).from(claimsAhead).where(notExists(itsWorker)).limit(limit)).map(
    (row) => row.id,
  );
  if (left.length === 0) return 0;
  const unused = db
    .select({ id })
    .from(claimsAhead)
    .where(and(anyOf(id, left), noJobRuns(database, eq(runningJobs.claimAhead, id))))
    .for('update', { skipLocked: true });
  return (await db.delete(claimsAhead).where(inArray(id, unused)).returning({ id })).length;
}

/** Deletes workers without a lease and without jobs. Returns how many. */
export async function sweepWorkers(database: Database, limit: number): Promise<number> {
  const { id } = workers;
  const dead = orm(database)
    .select({ id })
    .from(workers)
    .where(and(lt(workers.leaseExpiresAt, inSeconds(-10)), noJobRuns(database, eq(runningJobs.workerId, id))))
    .orderBy(id)
    .limit(limit)
    .for('update', { skipLocked: true });
  return (await orm(database).delete(workers).where(inArray(id, dead)).returning({ id })).length;
}

function noJobRuns(database: Database, condition: SQL): SQL {
  return notExists(orm(database).select().from(runningJobs).where(condition));
}
