/**
 * Takes the next jobs for a worker from the database.
 *
 * For example, a worker has 32 free slots, and a rate limit has room for 10 calls. The claim leases 10 jobs to the
 * worker. It returns them with the definitions of their upstreams, and with the time until a claim can bring more.
 * sql/claim/claim.sql makes all decisions. This file only encodes the `ClaimRequest` and decodes the `Claim`.
 *
 * A claim is one statement, and so one round trip and one transaction. More statements follow only if a job polls for a
 * result, and the rule for its address has changed (`operation-addresses.ts`).
 */
import { v7 as newId } from 'uuid';
import { withClient } from '../../../db/connections.ts';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { queryAlone } from '../../../db/statements.ts';
import { assignAccounts } from '../../decisions/credentials/claimed-account.ts';
import { readDefinition } from '../../decisions/definitions/read-stored.ts';
import type { ClaimedAccount, ClaimedJob } from '../../model/jobs/job.ts';
import { renewAddress } from '../jobs/operation-addresses.ts';

/** What the worker can take. Only `workerId` and `slots` are needed; the other fields tune the claim. */
export interface ClaimRequest {
  readonly workerId: string;
  /** Free slots. */
  readonly slots: number;
  /** The slots that the worker already uses, by group. */
  readonly groups?: readonly GroupSlots[];
  /** The lane of each retry that the worker runs (sql/claim/7-take/retry-slots.sql). */
  readonly retryLanes?: () => readonly number[];
  /** From the last claim of this worker. */
  readonly memory?: ClaimMemory;
  /**
   * How long the worker needs from the claim to the start of a call. A permit lasts at least this long, where the limit
   * allows that.
   */
  readonly permitMs?: number;
  readonly longerPermits?: () => LongerPermits | undefined;
  /**
   * The most body bytes that the worker can receive before their permits expire. Unlike `bytes`, it also bounds the
   * size of a new pack.
   */
  readonly timelyBytes?: number | undefined;
  /**
   * Lets the claim book calls. undefined: it does so only for the next few calls of an upstream whose calls are evenly
   * spaced.
   */
  readonly beat?: Beat;
  /** Memory that the worker has for bodies, in bytes; it gets one job at least. */
  readonly bytes?: number;
  /** By lane: the most jobs that a FIFO lane may give at once, as a run (`worker/fifo-runs.ts`). Default: 1. */
  readonly runs?: Record<number, number> | undefined;
  /** false: each new pack has only one job. Default: true. */
  readonly fillsPacks?: boolean;
  /** Computed on demand, because most requests only check whether the worker can take anything, and are never sent. */
  readonly shares?: () => Shares;
  /** The targets that get no job, because their responses fill their share of the worker's memory. */
  readonly fullTargets?: () => readonly string[];
  /**
   * The ids of the requests to Sluice's gateway that wait in this worker for their turn under a rate limit
   * (`live/tickets.ts`). undefined: there are none.
   */
  readonly tickets?: () => readonly string[];
}

/** After a call has missed its permit, these longer times replace `permitMs`, by id (`worker/missed-permits.ts`). */
export interface PermitsById {
  readonly groups: Record<number, number>;
  readonly lanes: Record<number, number>;
}

export interface LongerPermits extends PermitsById {
  /** For the lanes under a token bucket, which ignore the other members. undefined: their usual permits suffice. */
  readonly buckets?: PermitsById;
}

/**
 * Workers claim on a common beat: at each multiple of `lengthMs`. A claim books the starts until `leadMs` after the
 * next beat (sql/windows/beat.sql). Both together are at most 250.
 */
export interface Beat {
  readonly lengthMs: number;
  readonly leadMs: number;
}

/** How the targets of upstreams use the slots of a worker (`worker/slot-shares.ts`). */
export interface Shares {
  /** By group: 1 if its calls are so fast that the worker prefetches its jobs. */
  readonly prefetching: Record<number, 1>;
  /** By lane: its jobs in this worker, and for how many seconds its oldest call has run. */
  readonly lanes: Record<number, { readonly jobs: number; readonly seconds: number }>;
  /** By upstream, if it has slow and fast calls. */
  readonly slow: Record<string, SlowLanes>;
}

export interface SlowLanes {
  /** A lane is slow if its calls take this many seconds, unless it is the fastest. */
  readonly fromS: number;
  readonly fastest: number;
  /** The share of the slots that slow lanes may use together. */
  readonly share: number;
}

/** A queue at an upstream, and what a worker has for it. */
export interface GroupSlots {
  readonly groupId: number;
  readonly slots: number;
  /** Jobs that may come in addition, for calls that start within milliseconds. */
  readonly prefetch: number;
}

export interface Claim {
  /** One for each call. A bulk call appears as its first job, with the others in `pack.otherJobs`. */
  readonly jobs: ClaimedJob[];
  /**
   * Jobs that were claimed ahead of a free slot have a mark with this id, which says "not called yet". The worker
   * removes the mark before it calls them (leases.ts). null: there are no such jobs.
   */
  readonly prefetchId: string | null;
  /** For the next claim of this worker. */
  readonly memory: ClaimMemory;
  /** The definitions of the jobs' upstreams, as they are stored. */
  readonly upstreams: readonly StoredUpstream[];
  /** The definitions of their queues. The claim has applied them, so the worker only checks that it can read them. */
  readonly queues: ReadonlyArray<Pick<StoredUpstream, 'name' | 'definition'>>;
  /** The time until another claim can return jobs, in milliseconds; null: nothing is known to wait for a time. */
  readonly nextInMs: number | null;
  /** That time is a beat. Starts are booked beyond it, so the next claim may come a little late. */
  readonly nextIsBeat: boolean;
  /** How long the database worked on it. */
  readonly tookMs: number;
  /** When it began, by the database's clock; null: it has read no lane. */
  readonly beganAtMs: number | null;
  /** A time of that clock before the result was sent. */
  readonly endedAtMs: number | null;
  /** Another claim had locked what this one wanted: come back after a moment. */
  readonly busy: boolean;
  /** Another claim would return more jobs at once. */
  readonly more: boolean;
  /** Jobs wait for a slot. */
  readonly short: boolean;
  /** The worker's lease has run out: nothing was claimed, and its jobs may be another worker's by now. */
  readonly leaseLost: boolean;
  /** The claim has asked for an OAuth token to be fetched. */
  readonly wantsToken?: boolean | null;
  /** The groups of these jobs in which a 429 pauses only the partition that got it, and not the whole upstream. */
  readonly partitioned: readonly number[];
}

/**
 * State that each claim returns, and that the worker passes unchanged to its next claim. It has the worker's token
 * buckets for limits with the scope `process`. It also has fields that only SQL reads, such as those for sharing the
 * worker's slots fairly.
 */
export interface ClaimMemory {
  readonly buckets?: Readonly<Record<string, Bucket>>;
}

interface Bucket {
  /** null: no limit. */
  readonly limit: number | null;
  /** Seconds. */
  readonly per: number;
  readonly size: number;
  /** The tokens at `anchor_at`, by the database's clock. */
  readonly level: number;
  readonly anchor_at: string;
}

export interface StoredUpstream {
  readonly name: string;
  /** Changes with each change of the definition. */
  readonly updatedAt: number;
  readonly definition: unknown;
  /** Those that the claimed jobs need; null: none. */
  readonly accounts?: readonly ClaimedAccount[] | null;
}

/** What a claim reports if it has read no lane. */
const emptyClaim: Claim = {
  jobs: [],
  prefetchId: null,
  memory: {},
  upstreams: [],
  queues: [],
  nextInMs: null,
  nextIsBeat: false,
  tookMs: 0,
  beganAtMs: null,
  endedAtMs: null,
  busy: false,
  more: false,
  short: false,
  leaseLost: false,
  partitioned: [],
};

/** The most body bytes in one claim, so that it does not block the process or the connection for long. */
const usualBytes = 16 * 1024 * 1024;

/** Claims jobs for a worker that has a live lease. */
export async function claimJobs(database: Database, request: ClaimRequest): Promise<Claim> {
  const claimId = newId();
  const rows = await withClient(database, async (client) => {
    const text = `select * from ${fn}.claim($1::jsonb)`;
    const claimed = await queryAlone<Row>(database, client, text, [requestJson(request, claimId)], 'claim');
    if (claimed.length > 1) await database.faultPoints.pass('claim.after');
    return claimed;
  });
  // The last row describes the claim itself. Each other row is a job.
  const about = rows.pop()?.about;
  if (about === undefined) throw new Error('the claim returned no row about itself');
  const jobs = nestPackedJobs(jobsOf(rows));
  for (const { name, accounts } of about.upstreams ?? []) if (accounts) assignAccounts(jobs, name, accounts);
  await renewAddresses(database, jobs, about.upstreams ?? []);
  if (jobs.at(-1)?.isFollower) await database.faultPoints.pass('run.claimed');
  const hasMark = jobs.some(({ prefetched, isFollower }) => prefetched && !isFollower);
  return { ...emptyClaim, ...about, jobs, prefetchId: hasMark ? claimId : null };
}

async function renewAddresses(
  database: Database,
  jobs: readonly ClaimedJob[],
  stored: readonly StoredUpstream[],
): Promise<void> {
  for (const job of jobs) {
    if (job.step !== 'poll' || !job.operation.isOutdated) continue;
    const upstream = stored.find(({ name }) => name === job.upstream)!;
    const { definition, unreadable } = readDefinition('upstreams', job.upstream, upstream.definition);
    if (unreadable === null) await renewAddress(database, job, definition);
  }
}

/** As `fn.new_claim` reads it. */
function requestJson(request: ClaimRequest, claimId: string): string {
  const { workerId, slots, groups = [], permitMs = 0, timelyBytes, memory = {} } = request;
  const byGroup = (field: keyof GroupSlots) => Object.fromEntries(groups.map((group) => [group.groupId, group[field]]));
  const bytes = Math.floor(Math.max(1, Math.min(usualBytes, request.bytes ?? Infinity, timelyBytes ?? Infinity)));
  return JSON.stringify({
    workerId,
    claimId,
    slots,
    permitMs,
    longerPermits: request.longerPermits?.(),
    packBytes: timelyBytes,
    beat: request.beat,
    bytes,
    fillsPacks: request.fillsPacks,
    runs: request.runs,
    memory,
    used: byGroup('slots'),
    retryLanes: request.retryLanes?.(),
    prefetch: byGroup('prefetch'),
    ...request.shares?.(),
    fullTargets: request.fullTargets?.(),
    tickets: request.tickets?.(),
  });
}

/** A row of the SQL type `fn.claimed`. */
interface Row extends Pick<ClaimedJob, 'jobId' | 'idempotencyKey' | 'partitionKey' | 'laneId' | 'path' | 'body'> {
  /** The other fields of the job; null: as in the row before. */
  readonly shared: ClaimedJob | null;
  readonly about: Partial<Claim>;
}

function jobsOf(rows: readonly Row[]): ClaimedJob[] {
  let last: ClaimedJob;
  return rows.map(({ shared, jobId, idempotencyKey, partitionKey, laneId, path, body: stored }) => {
    const body = bodyToSend(stored, (shared ?? last).bodyIsText);
    // A spread is fast only if it adds no member.
    last =
      shared === null
        ? { ...last, jobId, idempotencyKey, partitionKey, laneId, path, body }
        : Object.assign(shared, { jobId, idempotencyKey, partitionKey, laneId, path, body });
    return last;
  });
}

/**
 * A pack arrives as its first job, followed by its other jobs, which have `rides` set. This nests them in the first.
 */
function nestPackedJobs(jobs: (ClaimedJob & { readonly rides?: boolean | null })[]): ClaimedJob[] {
  if (!jobs.some(({ pack }) => pack)) return jobs;
  const calls: ClaimedJob[] = [];
  let otherJobs: ClaimedJob[] = [];
  for (const job of jobs) {
    if (job.rides) otherJobs.push(job);
    else {
      otherJobs = [];
      calls.push(job.pack ? { ...job, pack: { ...job.pack, otherJobs } } : job);
    }
  }
  return calls;
}

/** The text to send. @param body JSON text, as it is stored */
function bodyToSend(body: string | null, bodyIsText: boolean): string | null {
  return body !== null && bodyIsText ? (JSON.parse(body) as string) : body;
}
