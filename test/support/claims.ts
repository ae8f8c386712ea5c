/**
 * Claims and settles against a real store, without a service around them: definitions by the use case, jobs in bulk, and
 * workers that claim and settle by hand.
 */

import type { Test } from 'tap';
import { v7 as newId } from 'uuid';
import type { Database } from '../../src/db/database.ts';
import { fn } from '../../src/db/functions.ts';
import { inTransaction } from '../../src/db/transaction.ts';
import { type Claim, type ClaimMemory, claimJobs } from '../../src/engine/io/claim/claim-jobs.ts';
import { registerWorker } from '../../src/engine/io/claim/leases.ts';
import { ensureLaneGroups } from '../../src/engine/io/definitions/lane-groups.ts';
import { type SettleOptions, type SettleRow, settleJobs } from '../../src/engine/io/settle/settle-jobs.ts';
import { rateLimitSchema } from '../../src/engine/model/definitions/definitions.ts';
import type { ClaimedJob } from '../../src/engine/model/jobs/job.ts';
import { putDefinition } from '../../src/features/definitions/manage-definitions.ts';
import { createCountedDatabase } from './counted-clock.ts';
import type { TestDatabaseOptions } from './database.ts';
import { type Definitions, definitionDependencies, definitionsIn } from './definitions.ts';
import { eventually } from './eventually.ts';

export interface JobsToAdd {
  readonly count: number;
  readonly tenant?: string;
  readonly upstream?: string;
  readonly queue?: string;
  readonly partitionKey?: string;
  readonly cost?: number;
  /** By rate limit. */
  readonly costs?: Readonly<Record<string, number>>;
  /** Of the request; `{}` if it is left out. */
  readonly body?: string;
  readonly priority?: number;
  /** An SQL expression of an instant; absent: never. */
  readonly expiresAt?: string;
  /** An SQL expression of an instant; present: scheduled for it. */
  readonly runAt?: string;
  /** Makes the ids of the jobs and of their batch; absent: random ids. */
  readonly makeId?: () => string;
}

export interface Claims extends Definitions {
  readonly database: Database;
  readonly connectionString: string;
  readonly workerId: string;
  /** By worker. */
  readonly memories: ReadonlyMap<string, ClaimMemory>;
  addJobs(jobs: JobsToAdd): Promise<void>;
  claim(slots: number, workerId?: string): Promise<Claim>;
  /** Claims until a claim gives nothing more at once, each with `slots`. */
  claimAll(slots: number): Promise<ClaimedJob[]>;
  /** Settles as succeeded, or with these fields instead; gives the ids that were still the worker's. */
  settle(
    jobs: readonly ClaimedJob[],
    fields?: Partial<SettleRow>,
    workerId?: string,
    options?: SettleOptions,
  ): Promise<Set<string>>;
  /** Moves the clock of the database, for all sessions of `database` opened by this bundle (needs `max: 1`). */
  setClock(us: number): Promise<void>;
  clockUs(): Promise<number>;
}

export async function useClaims(t: Test, options: TestDatabaseOptions = {}): Promise<Claims> {
  const { database, connectionString } = await createCountedDatabase(t, { max: 4, ...options });
  const workerId = await newWorker(database);
  const memories = new Map<string, ClaimMemory>();
  // The same jitter in each run.
  let drawn = 12_345;
  const random = () => {
    drawn = (drawn * 48_271) % 2_147_483_647;
    return drawn / 2_147_483_647;
  };
  const claimOnce = async (worker: string, slots: number) => {
    const claim = await claimJobs(database, { workerId: worker, slots, memory: memories.get(worker) ?? {} });
    memories.set(worker, claim.memory);
    return claim;
  };
  const claims: Claims = {
    database,
    connectionString,
    workerId,
    memories,
    ...definitionsIn(database),
    addJobs: (jobs) => addJobs(database, jobs),
    async claim(slots, worker = workerId) {
      let claim = await claimOnce(worker, slots);
      // As a worker does: a group that had a share of the slots may have had nothing to give.
      while (claim.more && claim.jobs.length === 0) claim = await claimOnce(worker, slots);
      return claim;
    },
    async claimAll(slots) {
      const jobs: ClaimedJob[] = [];
      for (let more = true; more;) {
        const claim = await claimOnce(workerId, slots);
        jobs.push(...claim.jobs);
        more = claim.more || (claim.short && claim.jobs.length > 0);
      }
      return jobs;
    },
    settle: (jobs, fields, worker = workerId, options = {}) =>
      settleJobs(
        database,
        worker,
        jobs.map((job) => settleRow(job, fields)),
        { random, ...options },
      ),
    async setClock(us) {
      await database.query(`select set_config('sluice.now_us', $1, false)`, [us === 0 ? '' : String(us)]);
    },
    async clockUs() {
      const [row] = await database.query<{ us: number }>(`select ${fn}.clock_us() as us`);
      return row!.us;
    },
  };
  return claims;
}

/** With the upstream `api`, to which jobs go unless they name another. */
export async function useApiClaims(t: Test, options: TestDatabaseOptions = {}): Promise<Claims> {
  const store = await useClaims(t, options);
  await store.putUpstream('api');
  return store;
}

/** A new worker for the jobs that an intake has stored. */
export async function workerByHand(database: Database) {
  const workerId = await newWorker(database);
  const claim = async (slots: number) => (await claimJobs(database, { workerId, slots })).jobs;
  const settle = (jobs: readonly ClaimedJob[], fields?: Partial<SettleRow>) =>
    settleJobs(
      database,
      workerId,
      jobs.map((job) => settleRow(job, fields)),
    );
  /** Claims, and ends the calls with these fields. */
  async function work(slots: number, fields?: Partial<SettleRow>) {
    const jobs = await claim(slots);
    if (jobs.length > 0) await settle(jobs, fields);
    return jobs;
  }
  return { workerId, claim, settle, work };
}

/** A worker with a lease that outlives any test, whatever clock it sets. */
export async function newWorker(database: Database, concurrency = 32): Promise<string> {
  const workerId = newId();
  await registerWorker(database, { workerId, host: 'test', pid: process.pid, concurrency }, 1_000_000_000);
  return workerId;
}

export async function addJobs(
  database: Database,
  {
    count,
    tenant = 'default',
    upstream = 'api',
    queue = 'default',
    partitionKey = '',
    cost = 1,
    costs,
    body = '{}',
    priority = 0,
    expiresAt = 'null',
    runAt,
    makeId,
  }: JobsToAdd,
): Promise<void> {
  await inTransaction(database, async (client) => {
    const [groupId] = await ensureLaneGroups(client, [{ queue, upstream }]);
    if (groupId == null) throw new Error(`${queue} or ${upstream} is not defined`);
    const [lane] = await client.query<{ id: number }>(
      `select (${fn}.lock_or_make_lanes($3, array[$1::int], array[$2::text]))[1] as id`,
      [groupId, partitionKey, tenant],
    );
    await client.query(`select ${fn}.wake_lanes(array[$1::bigint])`, [lane!.id]);
    const added = `
      with batch as (
        insert into sluice.batches (id, tenant, total, accepted, duplicate, conflict, rejected)
        values ($8, $9, $7, $7, 0, 0, 0)),
      added as (
        insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, partition_key, idempotency_key,
                                 key_source, method, path, body, cost, costs, expires_at)
        select coalesce(($12::uuid[])[nth], gen_random_uuid()), $9, $8, $1, $2, nextval('sluice.job_seq'), $3, $4, $5,
               'k' || currval('sluice.job_seq'), 'given', 'POST', '/x', $10, $6, $11::jsonb, ${expiresAt}
          from generate_series(1, $7) nth
        returning id, lane_id, rank, seq, cost, expires_at, idempotency_key),
      item as (
        insert into sluice.stored_items (batch_id, index, idempotency_key, key_source, verdict, job_id)
        select $8, row_number() over (order by seq) - 1, idempotency_key, 'given', 'accepted', id from added),
      taken as (
        insert into sluice.idempotency_keys (tenant, key, fingerprint, job_id)
        select $9, idempotency_key, '\\x00', id from added)`;
    const values = [
      lane!.id,
      -priority,
      queue,
      upstream,
      partitionKey,
      cost,
      count,
      (makeId ?? newId)(),
      tenant,
      body,
      costs ?? null,
      makeId ? Array.from({ length: count }, makeId) : null,
    ];
    if (runAt === undefined) {
      await client.query(
        `${added} insert into sluice.ready_jobs (lane_id, rank, seq, job_id, cost, expires_at, eligible_at)
         select lane_id, rank, seq, id, cost, expires_at, clock_timestamp() from added`,
        values,
      );
    } else {
      await client.query(
        `${added} insert into sluice.parked_jobs (job_id, lane_id, rank, seq, state, due_at, cost, expires_at)
         select id, lane_id, rank, seq, 'scheduled', ${runAt}, cost, expires_at from added`,
        values,
      );
    }
  });
}

/** A settled success, with these fields instead. */
export function settleRow(job: ClaimedJob, fields: Partial<SettleRow> = {}): SettleRow {
  return {
    step: job.step,
    jobId: job.jobId,
    epoch: job.epoch,
    upstream: job.upstream,
    laneId: job.laneId,
    next: { kind: 'done', state: 'succeeded', reason: null, evidence: 'response' },
    outcome: 'success',
    charge: 'attempt',
    status: 200,
    sentAfterMs: 1,
    endedAfterMs: 2,
    retryAfterMs: null,
    retryAfterCapped: false,
    excerpt: 'ok',
    truncated: false,
    sha256: '00'.repeat(32),
    response: null,
    error: null,
    rule: null,
    effect: 'applied',
    outcomeUnknown: false,
    answeredWithoutThrottle: true,
    throttle: null,
    outage: null,
    ifRefused: null,
    permitUnused: false,
    costs: null,
    quota: null,
    ...fields,
  };
}

/** What settles a job as throttled; `delayMs` null: the answer named no time. */
export function throttledFor(delayMs: number | null): Partial<SettleRow> {
  return {
    next: { kind: 'ready' },
    outcome: 'throttled',
    charge: 'throttle',
    status: 429,
    effect: 'none',
    answeredWithoutThrottle: false,
    throttle: { delayMs, header: delayMs === null ? null : String(delayMs / 1000) },
  };
}

/** What settles a job whose call was answered 503 without Retry-After. */
export const unavailable = {
  next: { kind: 'scheduled', delayMs: 250, reason: null },
  outcome: 'error',
  status: 503,
  outage: { failures: 10, within_s: 30, max_s: 86_400 },
  ifRefused: 'repeat',
} as const satisfies Partial<SettleRow>;

/** Ids of all jobs in order of acceptance. */
export async function jobIds({ database }: Pick<Claims, 'database'>): Promise<string[]> {
  const rows = await database.query<{ id: string }>('select id from sluice.jobs order by seq');
  return rows.map(({ id }) => id);
}

/** Until another connection of this database waits for a lock. */
export async function waitsForALock({ database }: Pick<Claims, 'database'>): Promise<void> {
  await eventually('a wait for a lock', async () => {
    const rows = await database.query(
      `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    );
    return rows.length > 0;
  });
}

/** Puts a limit over all jobs in place of those before it, and opens the lanes. */
export async function coverAllBy({ database }: Pick<Claims, 'database'>, name: string, rule: object): Promise<void> {
  const definition = rateLimitSchema.parse({ ...rule, upstreams: ['api'] });
  await database.query('update sluice.rate_limits set deleted_at = clock_timestamp() where deleted_at is null');
  await putDefinition(definitionDependencies(database), 'rate_limits', name, definition);
  await database.query('update sluice.lane_groups set opens_at = to_timestamp(0)');
}

/** What settles a job whose call was answered 401: its lane stops. */
export const stoppedLane = {
  next: { kind: 'stopped' },
  outcome: 'rejected',
  charge: 'none',
  status: 401,
  effect: 'none',
} as const satisfies Partial<SettleRow>;

/** What settles a job whose outcome nobody knows, and a person has to decide. */
export const heldUnknown = {
  next: { kind: 'held', reason: 'outcome_unknown' },
  outcome: 'unknown',
  status: null,
  outcomeUnknown: true,
} as const satisfies Partial<SettleRow>;

/** What settles a job whose call surely never left: its permit goes back. */
export const neverLeft = {
  next: { kind: 'ready' },
  outcome: null,
  charge: 'none',
  permitUnused: true,
  effect: 'none',
} as const satisfies Partial<SettleRow>;

/** Runs a claim at the only group, and commits it after `meanwhile`. The claim leases no job. */
export function duringClaim({ database }: Claims, meanwhile: () => Promise<unknown>): Promise<void> {
  return inTransaction(database, async (client) => {
    await client.query(
      `select ${fn}.serve_flow(m, ${fn}.flow_of(g.id, 'default', 1), '{}', 4, 4, c, ${fn}.clock_us())
         from sluice.lane_groups g, ${fn}.try_lock_member(g.id, null) m, ${fn}.new_claim('{"bytes": 1000000, "permitMs": 40}', now()) c`,
    );
    await meanwhile();
  });
}
