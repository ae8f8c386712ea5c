/**
 * One attempt, as a pipeline: builds the request, sends it, decides what the response means, and returns the row for the
 * settle. A question can take the place of the job's call (`question.ts`). A job that leads a pack makes one call for all its jobs
 * (`pack-row.ts`). It uses no database and never throws: every error becomes an outcome.
 */
import { randomBytes } from 'node:crypto';
import type { Clock } from '../../../system/clock.ts';
import { type FaultPoints, noFaultPoints } from '../../../system/fault-points.ts';
import type { Logger } from '../../../system/logger.ts';
import type { NotSent } from '../../decisions/credentials/fill-secrets.ts';
import { upstreamOfAccount } from '../../decisions/credentials/upstream-of-account.ts';
import { decideAcceptance } from '../../decisions/operations/accept.ts';
import { decidePoll, refusePoll } from '../../decisions/operations/poll.ts';
import { keptBytesOf } from '../../decisions/outcome/answer-body.ts';
import { contentTypeOf } from '../../decisions/outcome/answer-text.ts';
import { isEventStream } from '../../decisions/outcome/event-stream.ts';
import { costsByUnit, readQuota } from '../../decisions/outcome/rate-headers.ts';
import { decideSettlement, refuseLateResend } from '../../decisions/outcome/settle.ts';
import { forAllJobs, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import { heldUnknown, type Settlement, spendNothing } from '../../decisions/outcome/settlement.ts';
import { refuseUnknownAccount } from '../../decisions/outcome/unknown-account.ts';
import { acceptPack, decidePack, isTooLateToRepeat } from '../../decisions/packs/decide-pack.ts';
import { elementAnswer } from '../../decisions/packs/element-answer.ts';
import { amend } from '../../decisions/packs/riders.ts';
import { buildOutboundRequest } from '../../decisions/requests/build-request.ts';
import type { RequestSources } from '../../decisions/requests/finish-request.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import { buildQuestion, type Question, questionOf } from '../../decisions/requests/question.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { CallResult, UpstreamAnswer } from '../../model/jobs/outcome.ts';
import type { SecretWatch } from '../credentials/secret-watch.ts';
import type { Sender, SendOptions } from '../outbound/send-request.ts';
import { noCall, responseToStore, toRow } from './attempt-row.ts';
import { pollRow } from './operation-row.ts';
import { type OutboundPack, openPack, packRow } from './pack-row.ts';
import { withEvents } from './with-events.ts';

export interface RunAttemptDependencies extends RequestSources {
  readonly sender: Sender;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly faultPoints?: FaultPoints;
  /** undefined: no secret comes from a file. */
  readonly secretWatch?: SecretWatch | undefined;
  /** undefined: tracing is off. */
  readonly tracer?: CallTracer | undefined;
}

export interface AttemptTerms extends SendOptions {
  /** undefined: the call starts at once. */
  readonly booking?: Booking | undefined;
}

/** The request is built before the wait, because a late start costs quota. */
export interface Booking {
  /** It is no part of the call's duration. */
  readonly waitMs: number;
  /** false: the call was recalled. */
  untilStart(): Promise<boolean>;
}

/** Records calls as spans (see `trace-calls.ts`). Must not throw. */
export interface CallTracer {
  start(job: ClaimedJob, upstream: Upstream, booking?: Booking): Promise<CallTrace>;
}

export interface CallTrace {
  /** Sent as a header of the call. */
  readonly traceparent: string;
  end(row: SettleRow): void;
}

/** The steps in which a live call differs from a job. Nothing of its response is stored. */
export interface LiveSteps {
  build(sources: RequestSources): OutboundRequest | NotSent;
  /** Adds what was found in the body as it passed. */
  read(sent: CallResult): CallResult;
}

/**
 * Runs one attempt of a claimed job to its end. If Sluice itself fails on the way, it logs the error and records the
 * outcome `unknown`, because the call may have been sent. Other calls of the process continue.
 */
export async function runAttempt(
  job: ClaimedJob,
  upstream: Upstream,
  terms: AttemptTerms,
  deps: RunAttemptDependencies,
  live?: LiveSteps,
): Promise<SettleRow> {
  const trace = await deps.tracer?.start(job, upstream, terms.booking);
  const row = await makeAttempt(job, upstream, terms, deps, trace?.traceparent ?? newTraceparent(), live);
  trace?.end(row);
  return row;
}

async function makeAttempt(
  job: ClaimedJob,
  upstream: Upstream,
  terms: AttemptTerms,
  deps: RunAttemptDependencies,
  traceparent: string,
  live: LiveSteps | undefined,
): Promise<SettleRow> {
  const { clock, faultPoints = noFaultPoints } = deps;
  let question: Question | null = null;
  const operation = job.probesPath ? null : job.operation;
  const pack = job.pack && !operation ? openPack(job, job.pack) : undefined;
  const endedAfterMs = () => clock.monotonicMs() - terms.startedAtMs;
  const conclude = async (result: CallResult, accept?: string): Promise<SettleRow> => {
    const afterMs = endedAfterMs();
    const callMs = afterMs - (terms.booking?.waitMs ?? 0);
    const context = { random01: Math.random(), nowWallMs: clock.wallMs(), tookMs: callMs };
    const ended = { result, endedAfterMs: afterMs, callMs, accept };
    const answer = result.kind === 'answered' ? result.answer : null;
    const isOwnCall = question === null && live === undefined;
    const accepted = isOwnCall ? decideAcceptance(job, upstream, result, context) : null;
    let row: SettleRow;
    if (operation) row = await pollRow(job, upstream, ended, context);
    else if (pack !== undefined) {
      const decision = accepted ? acceptPack(pack, accepted) : decidePack(pack, upstream, result, context);
      row = await packRow(pack, upstream, ended, decision);
    } else {
      const settlement = accepted ?? (question?.decide ?? decideSettlement)(job, upstream, result, context);
      const record = answer && settlement.record && elementAnswer(answer, settlement.record, keptBytesOf(upstream));
      const stored = record ?? (isOwnCall ? answer : null);
      const response = stored && (await responseToStore(stored, upstream, settlement, { job, accept }));
      const own = record && result.kind === 'answered' ? { ...result, answer: record } : result;
      row = toRow(job, upstream, settlement, { result: own, response, endedAfterMs: afterMs, callMs });
    }
    return answer === null ? row : withQuota(row, pack?.call ?? job, upstream, answer, clock, callMs);
  };
  try {
    const ofAccount = upstreamOfAccount(upstream, job.account);
    question = operation ? { path: operation.path, decide: decidePoll } : questionOf(job, ofAccount, deps);
    const refused =
      refuseUnknownAccount(job, upstream) ??
      (operation && refusePoll(job, operation, upstream)) ??
      (question === null ? refuseRepeat(job, pack, upstream) : null);
    if (refused !== null) return forAllJobs(job, { ...toRow(job, upstream, refused, noCall), permitUnused: true });
    const watched = deps.secretWatch?.watchCall();
    const sources = watched === undefined ? deps : { ...deps, readSecret: watched.readSecret };
    const request =
      live?.build(sources) ??
      pack?.notSent ??
      (question && buildQuestion(question, job, ofAccount, sources, traceparent)) ??
      buildOutboundRequest(pack?.call ?? job, ofAccount, sources, traceparent);
    const sent = 'kind' in request ? request : await send(request, terms, deps.sender, faultPoints);
    const isStream = !operation && sent.kind === 'answered' && isEventStream(contentTypeOf(sent.answer));
    const result = live?.read(sent) ?? (isStream ? await readStream(sent, job, upstream) : sent);
    const call = { row: await conclude(result, 'kind' in request ? undefined : request.headers.accept) };
    if (watched !== undefined && (await watched.usedOldValue())) amend(call, withoutStop);
    return call.row;
  } catch (err) {
    deps.logger.error({ err, job_id: job.jobId, epoch: job.epoch }, 'a call ended with an internal error');
    return conclude({ kind: 'no_answer', reason: 'aborted', error: brokenText, sentAfterMs: 0 });
  }
}

/** Holds or ends what the API may no longer recognise by its key. null: the call may be made. */
function refuseRepeat(job: ClaimedJob, pack: OutboundPack | undefined, upstream: Upstream): Settlement | null {
  if (pack === undefined) return refuseLateResend(job, upstream);
  return isTooLateToRepeat(pack, upstream) ? { ...spendNothing(job, null), next: heldUnknown } : null;
}

/** The refusal of a secret that has changed since says nothing about the lane. */
function withoutStop(row: SettleRow): SettleRow {
  return row.next.kind === 'stopped' ? { ...row, next: { kind: 'ready' }, answeredWithoutThrottle: false } : row;
}

async function send(
  request: OutboundRequest,
  terms: AttemptTerms,
  sender: Sender,
  faultPoints: FaultPoints,
): Promise<CallResult> {
  if (terms.booking !== undefined && !(await terms.booking.untilStart())) return { kind: 'permit_expired' };
  await faultPoints.pass('send.before');
  const result = await sender.send(request, terms);
  if (result.kind === 'answered') await faultPoints.pass('answer.read');
  return result;
}

async function readStream(
  result: Extract<CallResult, { kind: 'answered' }>,
  { settleFrom }: ClaimedJob,
  { rules }: Upstream,
): Promise<CallResult> {
  const pointers = Object.values(settleFrom ?? {}).flat();
  return { ...result, answer: await withEvents(result.answer, { rules, pointers }) };
}

const brokenText = 'internal error; see the log of the service';

/** Adds the quota that the response reports. If a throttle has no time, it lasts until the reset. */
function withQuota(
  row: SettleRow,
  job: ClaimedJob,
  upstream: Upstream,
  { headers }: UpstreamAnswer,
  clock: Clock,
  callMs: number,
): SettleRow {
  const { rate_headers, retry } = upstream;
  if (rate_headers === 'off') return row;
  const context = { nowMs: clock.wallMs(), callMs, capMs: retry.retry_after_cap_s * 1000 };
  const quota = readQuota(rate_headers, headers, { ...context, ...costsByUnit(job) });
  if (quota === null) return row;
  const { throttle } = row;
  if (throttle === null || throttle.delayMs !== null || quota.calls !== 0 || quota.resetMs <= 0)
    return { ...row, quota };
  return { ...row, quota, throttle: { delayMs: quota.resetMs, header: quota.header } };
}

/** Drawn for many calls at once, because each draw is slow. */
let randomHex = '';

/** W3C Trace Context, version 00: a new trace for each call, marked as not recorded. */
function newTraceparent(): string {
  const hex = randomHex || randomBytes(24 * 256).toString('hex');
  randomHex = hex.slice(48);
  return `00-${hex.slice(0, 32)}-${hex.slice(32, 48)}-00`;
}
