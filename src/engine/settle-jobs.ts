/**
 * Writes the outcomes of ended calls, many in one statement, each fenced by (job, worker, epoch). What they do in the
 * database is in sql/settle.sql.
 */

import { byteaArray, textArray } from '../db/binary-array.ts';
import type { Database } from '../db/database.ts';
import { fn } from '../db/functions.ts';
import { recordWriter } from '../db/record-literal.ts';
import { codeOf } from '../system/error-code.ts';
import { asAscii } from '../system/storable-text.ts';
import type { Upstream } from './definitions/definitions.ts';
import type { Costs } from './items/estimate-cost.ts';
import type { ClaimedJob } from './job.ts';
import type { QuotaLeft } from './outcome/rate-headers.ts';
import type { IfRefused } from './outcome/refusal.ts';
import { type Settlement, spendNothing } from './outcome/settle.ts';
import { upstreamMessage } from './outcome/upstream-message.ts';
import { packBody } from './packed-body.ts';

/** What is stored of a response besides its excerpt. */
export interface ResponseToStore {
  /** Its Content-Type; null: application/json. */
  readonly contentType: string | null;
  /** JSON text of the headers that an answer keeps; null: there are none. */
  readonly headers?: string | null;
  /** The result of `packBody`, which replaces the excerpt. null: the excerpt has the whole body. */
  readonly packed: Buffer | null;
  /** The text has another charset or a byte order mark. The excerpt is then stored too, because receipts keep no content type. */
  readonly isConverted?: boolean;
  /** What the upstream says about a call that did not succeed. */
  readonly message?: string | null;
  /** `none`: the upstream's definition wants nothing stored. null: everything is. */
  readonly missing: 'incomplete' | 'none' | null;
}

/** One ended call, and what was decided about it. Durations start before the claim query left. */
export interface SettleRow extends Settlement {
  readonly jobId: string;
  readonly epoch: number;
  readonly upstream: string;
  /** The HTTP status of the response, also for a reconcile call. */
  readonly status: number | null;
  readonly sentAfterMs: number | null;
  readonly endedAfterMs: number | null;
  readonly excerpt: string | null;
  readonly truncated: boolean;
  /** In hex. */
  readonly sha256: string | null;
  /** null: there was no response, or it answered a reconcile call. */
  readonly response: ResponseToStore | null;
  /** The upstream's definition of an outage, if the call failed as calls do in an outage. */
  readonly outage: Upstream['outage'];
  /** What becomes of the job if its 503 is a refusal; null: it cannot be one. */
  readonly ifRefused: IfRefused | null;
  /** With `ifRefused`: how long ago the upstream last accepted a call of this worker. */
  readonly acceptedAgoMs?: number;
  /** Of the OAuth token of the call, if it had one. */
  readonly tokenVersion?: number;
  /** The call surely never left, so the permit goes back to its windows. */
  readonly permitUnused: boolean;
  /** What the call has cost, by rate limit. null: the response does not say it. */
  readonly costs: Costs | null;
  /** The quota that the response reports, or null. */
  readonly quota: QuotaLeft | null;
}

/** The fields of a row without a response. */
export const noResponse = {
  status: null,
  sentAfterMs: null,
  endedAfterMs: null,
  excerpt: null,
  truncated: false,
  sha256: null,
  response: null,
  outage: null,
  ifRefused: null,
  permitUnused: false,
  costs: null,
  quota: null,
} as const;

/** Returns a job to its place as if it had not been claimed. */
export function returnUnstarted(job: Pick<ClaimedJob, 'jobId' | 'epoch' | 'upstream' | 'outcomeUnknown'>): SettleRow {
  const { jobId, epoch, upstream } = job;
  return { ...noResponse, ...spendNothing(job, null), jobId, epoch, upstream, permitUnused: true };
}

/** The upstream's own message about the call; null: there is none. */
export function messageOfRow({ response, excerpt }: SettleRow): string | null {
  return response?.message ?? upstreamMessage(excerpt);
}

export interface SettleOptions {
  /** For the reaper: write only if the worker's lease has expired. */
  readonly onlyExpired?: boolean;
  /** The time limit. After a timeout, the rows may still be written; writing them again is harmless. */
  readonly withinMs?: number;
}

/**
 * Writes ended calls and returns the ids of the jobs that this worker still held or had already settled. A job that is
 * missing from the answer was taken over: its result is kept as evidence on the attempt, and nothing else may be done
 * with it.
 */
export async function settleJobs(
  database: Database,
  workerId: string,
  rows: readonly SettleRow[],
  options: SettleOptions = {},
): Promise<Set<string>> {
  try {
    return await writeRows(database, workerId, rows, options);
  } catch (error) {
    // The settler halves a refused group, so the other rows keep their texts.
    if (codeOf(error) !== untranslatableCharacter || rows.length > 1) throw error;
    return writeRows(database, workerId, [await inAnyEncoding(rows[0]!)], options);
  }
}

/** The SQLSTATE for a character that the encoding of the database lacks. */
const untranslatableCharacter = '22P05';

/** Every database can store this row. The body stays exact, because it is stored as bytes. Other texts are reduced to ASCII. */
async function inAnyEncoding(row: SettleRow): Promise<SettleRow> {
  const { response, excerpt } = row;
  const ascii = (text: string | null | undefined) => (typeof text === 'string' ? asAscii(text) : null);
  return {
    ...row,
    excerpt: ascii(excerpt),
    error: ascii(row.error),
    response: response && {
      ...response,
      contentType: ascii(response.contentType),
      headers: ascii(response.headers),
      message: ascii(messageOfRow(row)),
      packed: response.packed ?? (excerpt === null ? null : await packBody(Buffer.from(excerpt), true)),
    },
  };
}

async function writeRows(
  database: Database,
  workerId: string,
  rows: readonly SettleRow[],
  { onlyExpired = false, withinMs }: SettleOptions,
): Promise<Set<string>> {
  const points = onlyExpired
    ? ({ before: 'reaper.before_settle', after: 'reaper.after_settle' } as const)
    : ({
        before: 'settle.before',
        after: rows.some((row) => row.throttle !== null) ? 'cooldown.after' : 'settle.after',
      } as const);
  const bodies: Buffer[] = [];
  const outcomes = rows.map((row) => writeOutcome(row, bodies));
  const [settled] = await database.query<{ ids: string[] }>(
    `select to_json(${fn}.settle($1::uuid, $2::boolean, $3::text[]::${fn}.outcome[], $4::bytea[])) as ids`,
    [workerId, onlyExpired, textArray(outcomes), byteaArray(bodies)],
    'settle',
    { ...points, ...(withinMs === undefined ? {} : { withinMs }) },
  );
  return new Set(settled!.ids);
}

/** Writes a value of `fn.outcome`. Adds the packed body, if there is one, to `bodies`. */
const writeOutcome = recordWriter<[row: SettleRow, bodies: Buffer[]]>('outcome', {
  job_id: (row) => row.jobId,
  epoch: (row) => row.epoch,
  upstream: (row) => row.upstream,
  next: ({ next }) => next.kind,
  state: ({ next }) => (next.kind === 'done' ? next.state : null),
  reason: ({ next }) => ('reason' in next ? next.reason : null),
  evidence: ({ next }) => (next.kind === 'done' ? next.evidence : null),
  delay_ms: ({ next }) => (next.kind === 'scheduled' ? next.delayMs : null),
  outcome: (row) => row.outcome,
  charged: (row) => row.charge,
  status: (row) => row.status,
  sent_after_ms: (row) => row.sentAfterMs,
  ended_after_ms: (row) => row.endedAfterMs,
  retry_after_ms: (row) => row.retryAfterMs,
  capped: (row) => row.retryAfterCapped,
  excerpt: ({ response, excerpt }) => (!response?.packed || response.isConverted ? excerpt : null),
  truncated: (row) => row.truncated,
  sha256: (row) => row.sha256,
  error: (row) => row.error,
  message: (row) => (row.outcome === 'success' ? null : messageOfRow(row)),
  rule: (row) => row.rule,
  effect: (row) => row.mayHaveHadEffect,
  unknown: (row) => row.outcomeUnknown,
  answered: (row) => row.answeredWithoutThrottle,
  throttle_ms: ({ throttle }) => (throttle === null ? null : (throttle.delayMs ?? -1)),
  throttle_header: ({ throttle }) => throttle?.header ?? null,
  unused: (row) => row.permitUnused,
  verdict: (row) => row.reconciliation,
  costs: ({ costs }) => costs && JSON.stringify(costs),
  quota_left: ({ quota }) => quota?.calls ?? null,
  quota_size: ({ quota }) => quota?.size ?? null,
  quota_ms: ({ quota }) => quota?.resetMs ?? null,
  quota_header: ({ quota }) => quota?.header ?? null,
  content_type: ({ response }) => response?.contentType ?? null,
  missing: ({ response }) => response?.missing ?? null,
  body: ({ response }, bodies) => (response?.packed ? bodies.push(response.packed) : null),
  headers: ({ response }) => response?.headers ?? null,
  token_version: (row) => row.tokenVersion ?? null,
  outage: ({ outage }) => outage && JSON.stringify(outage),
  if_refused: (row) => row.ifRefused,
  accepted_ago_ms: (row) => row.acceptedAgoMs ?? null,
});
