/**
 * Writes the outcomes of many ended calls in one statement. sql/settle/settle.sql has that statement. A job changes
 * only if its worker and its lease's number (`epoch`) still match, so a lost lease cannot change it.
 *
 * For 100 plain successes, one statement is enough. But a 429 or a 401 affects other jobs too. This file then reads the
 * state of the upstream, and lets the controller (`react`) decide, for example on a cooldown. It writes that decision
 * together with the outcomes. If another replica has changed the state meanwhile, the controller decides again.
 *
 * `settleJobs` is the entry, and `writeRows` has that loop. The rest of the file builds the statement's arguments.
 */

import { byteaArray, textArray } from '../../../db/binary-array.ts';
import { column } from '../../../db/column.ts';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { recordWriter } from '../../../db/record-literal.ts';
import { codeOf } from '../../../system/error-code.ts';
import { asAscii, storableJson, untranslatableCharacter, withoutNul } from '../../../system/storable-text.ts';
import { mayBeginOverload } from '../../decisions/outcome/outages/call-timing.ts';
import { bodyBytesOf, messageOfRow, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import { conclusionOf, countsAsQuestion, questionOf } from '../../decisions/outcome/step-result.ts';
import { jobRowsOf } from '../../decisions/packs/job-rows.ts';
import { isSuccess, refusalKindOf } from '../../decisions/targets/blame.ts';
import { type Reaction, react } from '../../decisions/targets/controller.ts';
import { slotsToOverrun } from '../../decisions/targets/quota/quota.ts';
import { parseState, writeChanges } from '../../decisions/targets/stored-state.ts';
import { compressBody } from '../jobs/compressed-body.ts';

export type { SettleRow };

/** After this many conflicts with other replicas, a settle overwrites their changes, so that a distant replica is not starved. */
const maxConflicts = 4;
/**
 * A settle usually tries to write at once, and must send everything again if the controller has to decide. If its
 * response bodies have more bytes than this, it reads the state first, so that it sends them only once.
 */
const maxBytesToSendTwice = 262_144;

/** Jobs whose calls never leave, because workers keep missing their permits. See sql/settle/missed-permits.sql. */
interface Standstill {
  readonly upstream: string;
  readonly queue: string;
  readonly missed_permits: number;
}

export interface SettleOptions {
  /** For the task that takes back the jobs of dead workers: write only if the lease of the worker has expired. */
  readonly onlyExpired?: boolean;
  /** Called after the write, if the controller has seen the outcomes. */
  readonly onReaction?: (reaction: Reaction) => void;
  /** Called after the write, if a waiting job may be able to start, such as the next one with the same ordering key. */
  readonly onNextInOrder?: (() => void) | undefined;
  /** Called after the write, in one replica, when a standstill begins. */
  readonly onStandstill?: (lane: Standstill) => void;
  /** For the jitter of cooldowns. Default: `Math.random`. */
  readonly random?: () => number;
}

/**
 * Writes ended calls and returns the ids of the jobs that this worker still leased or had already settled. A job that is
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
    // The database's encoding lacks a character of some row. The caller splits a refused group until that row is alone,
    // so only that row is reduced to ASCII.
    if (codeOf(error) !== untranslatableCharacter || rows.length > 1) throw error;
    return writeRows(database, workerId, [await inAnyEncoding(rows[0]!)], options);
  }
}

/** Every database can store this row. The body stays exact, because it is stored as bytes. Other texts are reduced to ASCII. */
async function inAnyEncoding(row: SettleRow): Promise<SettleRow> {
  const { response, excerpt, jobRows } = row;
  if (jobRows !== undefined) return { ...row, jobRows: await Promise.all(jobRows.map(inAnyEncoding)) };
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
      suspect: response.suspect && JSON.parse(asAscii(JSON.stringify(response.suspect))),
      packed: response.packed ?? (excerpt === null ? null : await compressBody(Buffer.from(excerpt), true)),
    },
  };
}

/**
 * Writes the outcomes. If they can change the state of an upstream, the database returns that state and writes nothing.
 * The controller then decides, and the next statement writes both.
 */
async function writeRows(
  database: Database,
  workerId: string,
  rows: readonly SettleRow[],
  options: SettleOptions,
): Promise<Set<string>> {
  const request = requestOf(workerId, rows, options);
  const bytes = rows.reduce((sum, row) => sum + bodyBytesOf(row), 0);
  const readsFirst = request.refused.length > 0 || request.isSlow || bytes > maxBytesToSendTwice;
  let result = readsFirst ? await readState(database, request, rows) : await write(database, request, rows, null);
  let reaction: Reaction | undefined;
  for (let conflicts = 0; result.state !== null; conflicts += 1) {
    const state = parseState(result.state);
    reaction = react(state, rows, options.random ?? Math.random);
    result = await write(
      database,
      request,
      reaction.rows,
      writeChanges(reaction, state.nowMs, conflicts >= maxConflicts),
    );
  }
  if (reaction !== undefined) options.onReaction?.(reaction);
  if (result.needs_claim) options.onNextInOrder?.();
  for (const lane of result.standstills ?? []) options.onStandstill?.(lane);
  return new Set(result.ids);
}

/** A summary of the outcomes, by which the database tells whether the controller must see them. */
interface SettleRequest {
  readonly workerId: string;
  readonly onlyExpired: boolean;
  /** The ids of the jobs' lanes. */
  readonly lanes: readonly number[];
  /** Ids of the jobs whose calls were refused. */
  readonly refused: readonly string[];
  /**
   * Only if responses report the API's remaining quota: the lowest `slotsToOverrun`. If all workers together have no
   * more slots than this, they cannot overrun that quota, so it is not stored.
   */
  readonly quota: number | null;
  /** A call has used an OAuth token. */
  readonly hasTokens: boolean;
  /** A call took so long that its API may be overloaded. */
  readonly isSlow: boolean;
  /** A job begins or ends polling for work that the API has accepted, as with a 202. */
  readonly hasOperations: boolean;
  /** Set only if all calls were evenly spaced and have succeeded. SQL may then count them without the controller. */
  readonly paced: readonly PacedSuccess[] | undefined;
}

/** The timing of one such success (sql/settle/steady-pace.sql). */
type PacedSuccess = Pick<SettleRow, 'jobId' | 'epoch'> & SettleRow['pacedWrite'] & { readonly tookS: number };

/** Either the `ids` of the settled jobs, or, if nothing was written, the `state` that the controller needs. */
interface Result {
  readonly ids: readonly string[] | null;
  readonly state: string | null;
  readonly standstills?: readonly Standstill[] | null;
  readonly needs_claim?: boolean | null;
}

function requestOf(
  workerId: string,
  rows: readonly SettleRow[],
  { onlyExpired = false }: SettleOptions,
): SettleRequest {
  const lanes = new Set<number>();
  const refused: string[] = [];
  let quota: number | null = null;
  let hasTokens = false;
  for (const row of rows) {
    if (row.laneId === undefined) continue;
    lanes.add(row.laneId);
    if (row.ifRefused !== null || refusalKindOf(row) !== null) refused.push(row.jobId);
    if (row.quota !== null) quota = Math.min(quota ?? Infinity, slotsToOverrun(row.quota));
    hasTokens ||= row.tokenVersion !== undefined;
  }
  const hasOperations = rows.some((row) => row.operation ?? conclusionOf(row));
  return {
    workerId,
    onlyExpired,
    lanes: [...lanes],
    refused,
    quota,
    hasTokens,
    isSlow: rows.some(({ timing }) => mayBeginOverload(timing)),
    hasOperations,
    paced: pacedSuccesses(rows),
  };
}

function pacedSuccesses(rows: readonly SettleRow[]): PacedSuccess[] | undefined {
  const calls: PacedSuccess[] = [];
  for (const row of rows) {
    const { jobId, epoch, pacedWrite, sentAfterMs, endedAfterMs } = row;
    if (pacedWrite === undefined || !isSuccess(row) || row.isFutile) return undefined;
    calls.push({ jobId, epoch, ...pacedWrite, tookS: ((endedAfterMs ?? 0) - (sentAfterMs ?? 0)) / 1000 });
  }
  return calls;
}

async function readState(
  database: Database,
  { workerId, refused, isSlow }: SettleRequest,
  rows: readonly SettleRow[],
): Promise<Result> {
  const [result] = await database.query<Result>(
    `select null as ids, ${fn}.read_state($1::uuid, $2::uuid[], $3::uuid[], $4::boolean) as state`,
    [workerId, rows.map(({ jobId }) => jobId), refused, isSlow],
    'read-state',
  );
  return result!;
}

/** @param changes null: the controller has not seen these outcomes */
async function write(
  database: Database,
  request: SettleRequest,
  rows: readonly SettleRow[],
  changes: string | null,
): Promise<Result> {
  // The points before and after the statement at which tests inject faults.
  const points = request.onlyExpired
    ? ({ before: 'reaper.before_settle', after: 'reaper.after_settle' } as const)
    : ({
        before: 'settle.before',
        after: rows.some((row) => row.throttle !== null) ? 'cooldown.after' : 'settle.after',
      } as const);
  const jobRows = jobRowsOf(rows);
  const bodies = jobRows.flatMap(({ response }) => (response?.packed ? [response.packed] : []));
  const outcomes = outcomeArrays(jobRows);
  const [result] = await database.query<Result>(
    `select * from ${fn}.settle($1::jsonb, ${fn}.outcomes_of(
       p_shared => $4::text[]::${fn}.outcome[], p_jobs => $5, p_sent_after_ms => $6, p_ended_after_ms => $7, p_excerpts => $8,
       p_digests => $9, p_headers => $10), $2::bytea[], $3::jsonb)`,
    [JSON.stringify({ ...request, returning: returningUpstreams(jobRows) }), byteaArray(bodies), changes, ...outcomes],
    'settle',
    points,
  );
  return result!;
}

/**
 * The upstreams of the jobs that will be sent again, although this call may have taken effect. A change of such an
 * upstream's address waits for this settle.
 */
function returningUpstreams(rows: readonly SettleRow[]): string[] {
  const returning = rows.filter(
    ({ next, effect }) => next.kind !== 'done' && next.kind !== 'held' && effect !== 'none',
  );
  return [...new Set(returning.map(({ upstream }) => upstream))];
}

/**
 * The arguments of `fn.outcomes_of`. Most calls end alike, so the fields that always differ have arrays of their own.
 * The first array has the other fields as one record for each call, or null if it equals the record before.
 */
function outcomeArrays(rows: readonly SettleRow[]): unknown[] {
  const shared = rows.map((row) => writeOutcome(row));
  const texts = (values: readonly (string | null)[]) => textArray(values.map((text) => text && withoutNul(text)));
  return [
    textArray(shared.map((text, at) => (text === shared[at - 1] ? null : text))),
    column(rows.map((row) => row.jobId)),
    column(rows.map((row) => row.sentAfterMs)),
    column(rows.map((row) => row.endedAfterMs)),
    texts(rows.map(({ response, excerpt }) => (!response?.packed || response.isConverted ? excerpt : null))),
    column(rows.map((row) => row.sha256)),
    texts(rows.map(({ response }) => response?.headers ?? null)),
  ];
}

/**
 * Whether to store the API's error message with the job. The error of a question is not the job's own, unless it shows
 * that the job's work has failed.
 */
function hasMessage(row: SettleRow): boolean {
  const outcome = conclusionOf(row) ?? row.outcome;
  return outcome === null ? !countsAsQuestion(row) || questionOf(row)?.verdict === 'failed' : outcome !== 'success';
}

/** For a field that `outcomeArrays` sends by itself. */
const inOwnArray = () => null;

/** Writes a value of `fn.outcome`. */
const writeOutcome = recordWriter<[row: SettleRow]>('outcome', {
  job_id: inOwnArray,
  epoch: (row) => row.epoch,
  upstream: (row) => row.upstream,
  next: ({ next }) => (next.kind === 'stopped' ? 'ready' : next.kind),
  state: ({ next }) => (next.kind === 'done' ? next.state : null),
  reason: ({ next }) => ('reason' in next ? next.reason : null),
  evidence: ({ next }) => (next.kind === 'done' ? next.evidence : null),
  delay_ms: ({ next }) => (next.kind === 'scheduled' ? next.delayMs : null),
  key_left_ms: ({ next }) => (next.kind === 'scheduled' ? (next.keyLeftMs ?? null) : null),
  time_left_ms: ({ next }) => (next.kind === 'scheduled' ? (next.repeat?.timeLeftMs ?? null) : null),
  longest_ms: ({ next }) => (next.kind === 'scheduled' ? (next.repeat?.longestMs ?? null) : null),
  outcome: (row) => row.outcome,
  charged: (row) => row.charge,
  status: (row) => row.status,
  sent_after_ms: inOwnArray,
  ended_after_ms: inOwnArray,
  retry_after_ms: (row) => row.retryAfterMs,
  capped: (row) => row.retryAfterCapped,
  excerpt: inOwnArray,
  truncated: (row) => row.truncated,
  sha256: inOwnArray,
  error: (row) => row.error,
  code: (row) => row.code ?? null,
  message: (row) => (hasMessage(row) ? messageOfRow(row) : null),
  rule: (row) => row.rule,
  counts_as_sent: (row) => row.effect !== 'none',
  unknown: (row) => row.outcomeUnknown,
  unused: (row) => row.permitUnused,
  missed: (row) => row.missedPermit ?? null,
  verdict: (row) => questionOf(row)?.verdict ?? null,
  is_uncounted: (row) => (row.step === 'lookup' && row.isUncounted) || null,
  begins_period: (row) => row.beginsPeriod ?? null,
  has_answer: (row) => row.response !== null,
  operation: ({ operation }) => (operation ? JSON.stringify(operation) : null),
  concludes: (row) => conclusionOf(row) ?? null,
  asks_first: (row) => row.asksFirst ?? null,
  costs: ({ costs }) => costs && JSON.stringify(costs),
  content_type: ({ response }) => response?.contentType ?? null,
  missing: ({ response }) => response?.missing ?? null,
  body: ({ response }) => (response?.packed ? 1 : null),
  headers: inOwnArray,
  suspect: ({ response }) => (response?.suspect ? storableJson(response.suspect) : null),
  seals: ({ inPack }) => (inPack?.isSealed === inPack?.wasSealed ? null : inPack!.isSealed),
  pack_cap: ({ inPack }) => inPack?.cap ?? null,
  pack_list: ({ inPack }) => inPack?.list ?? null,
});
