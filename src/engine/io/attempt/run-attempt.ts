/**
 * Makes one attempt of a claimed job: builds the request, sends it, and decides what the response means.
 *
 * The result is a `SettleRow`, which the worker writes to the database later. After a 429, for example, it says that
 * the job waits and that the upstream cools down. The job's step names the kind of request: its own call, a pack, a
 * poll, and so on. The module for that step (`steps/`) supplies the request and the decision.
 *
 * This file runs no query and never throws: every error becomes an outcome.
 */
import { randomBytes } from 'node:crypto';
import type { Clock } from '../../../system/clock.ts';
import { type FaultPoints, noFaultPoints } from '../../../system/fault-points.ts';
import type { Logger } from '../../../system/logger.ts';
import { upstreamOfAccount } from '../../decisions/credentials/upstream-of-account.ts';
import { refuseAccess } from '../../decisions/outcome/accounts/refuse-access.ts';
import { contentTypeOf } from '../../decisions/outcome/answers/answer-text.ts';
import { isEventStream } from '../../decisions/outcome/answers/event-stream.ts';
import { costsByUnit, readQuota } from '../../decisions/outcome/quotas/rate-headers.ts';
import { forMethod } from '../../decisions/outcome/rules.ts';
import { forAllJobs, type SettleRow } from '../../decisions/outcome/settle-row.ts';
import { impliedAccept } from '../../decisions/outcome/suspects/suspect-page.ts';
import { amend } from '../../decisions/packs/job-rows.ts';
import type { RequestSources } from '../../decisions/requests/finish-request.ts';
import type { OutboundRequest } from '../../decisions/requests/outbound-request.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { ClaimedJob, JobAt } from '../../model/jobs/job.ts';
import { type CallResult, cancelledCode, type UpstreamAnswer } from '../../model/jobs/outcome.ts';
import type { SecretWatch } from '../credentials/secret-watch.ts';
import { compressBody } from '../jobs/compressed-body.ts';
import type { Sender, SendOptions } from '../outbound/send-request.ts';
import { noCall, toRow } from './attempt-row.ts';
import { inTurn, isShort, watchBlockedMs } from './in-turn.ts';
import type { OpenStep } from './step.ts';
import { openCall } from './steps/call.ts';
import { type LiveCaller, openLive } from './steps/live.ts';
import { openLookup } from './steps/lookup.ts';
import { openPack } from './steps/pack.ts';
import { openPoll } from './steps/poll.ts';
import { openProbe } from './steps/probe.ts';
import { withEvents } from './with-events.ts';

/**
 * Runs one attempt of a claimed job to its end. If Sluice itself fails on the way, it logs the error and records the
 * outcome `unknown`, because the call may have been sent. Other calls of the process continue.
 * @param caller supplies the request of a live call
 */
export async function runAttempt(
  job: ClaimedJob,
  upstream: Upstream,
  options: AttemptOptions,
  deps: RunAttemptDependencies,
  caller?: LiveCaller,
): Promise<SettleRow> {
  const trace = await deps.tracer?.start(job, upstream, options.booking);
  const row = await makeAttempt(
    openStep(job, upstream, caller),
    upstream,
    options,
    deps,
    trace?.traceparent ?? newTraceparent(),
  );
  trace?.end(row);
  return row;
}

async function makeAttempt(
  step: OpenStep,
  upstream: Upstream,
  options: AttemptOptions,
  deps: RunAttemptDependencies,
  traceparent: string,
): Promise<SettleRow> {
  const { job } = step;
  const read = (sent: CallResult, accept?: string) => decide(step, upstream, options, deps.clock, { sent, accept });
  try {
    // The job may be refused without a request. The rate limits then get back the room that it had reserved.
    const refused = refuseAccess(job, upstream) ?? step.refuse?.() ?? null;
    if (refused !== null) return forAllJobs(job, { ...toRow(job, upstream, refused, noCall), permitUnused: true });
    // A secret from a file can change during the call, so note which values the call reads.
    const watched = deps.secretWatch?.watchCall();
    const sources = watched === undefined ? deps : { ...deps, readSecret: watched.readSecret };
    const request = step.build(upstreamOfAccount(upstream, job.account), sources, traceparent);
    // If the request cannot be built, as when a secret is missing, `build` returns the result of the call instead.
    const isBuilt = !('kind' in request);
    const sent = isBuilt ? await send(job, request, options, deps) : request;
    const call = { row: await read(sent, isBuilt ? acceptOf(request) : undefined) };
    // `amend` replaces `call.row`. For a bulk call, it also changes the row of each job.
    if (watched !== undefined && (await watched.usedOldValue())) amend(call, withoutStop);
    return call.row;
  } catch (err) {
    deps.logger.error({ err, job_id: job.jobId, epoch: job.epoch }, 'a call ended with an internal error');
    return read({ kind: 'no_answer', reason: 'aborted', error: brokenText, sentAfterMs: 0 });
  }
}

/** A plain job has the step `call`. */
function openStep(job: ClaimedJob, upstream: Upstream, caller: LiveCaller | undefined): OpenStep {
  switch (job.step) {
    case 'call':
      return openCall(job, forMethod(upstream, job.method));
    case 'pack':
      return openPack(job, forMethod(upstream, job.method));
    case 'lookup':
      return openLookup(job, forMethod(upstream, job.method, 'GET'));
    case 'poll':
      return openPoll(job, forMethod(upstream, job.method, 'GET'));
    case 'probe':
      return openProbe(job, forMethod(upstream, job.method, 'GET'));
    case 'live':
      return openLive(job, forMethod(upstream, job.method), caller!);
  }
}

/**
 * Turns the result into the row to store. Reading a long response or an event stream takes time on the event loop, so
 * those are read in turn (in-turn.ts). A short response is judged at once and without a promise, because each promise
 * slows every call.
 */
function decide(
  step: OpenStep,
  upstream: Upstream,
  options: AttemptOptions,
  clock: Clock,
  { sent, accept }: { readonly sent: CallResult; readonly accept: string | undefined },
): SettleRow | Promise<SettleRow> {
  const endedAfterMs = clock.monotonicMs() - options.startedAtMs;
  const callMs = endedAfterMs - (options.booking?.waitMs ?? 0);
  const context = { random01: Math.random(), nowWallMs: clock.wallMs(), tookMs: callMs };
  const judge = (result: CallResult): SettleRow => {
    const row = step.read({ result, endedAfterMs, callMs, accept }, context);
    return result.kind === 'answered' ? withQuota(row, step.job, upstream, result.answer, clock, callMs) : row;
  };
  if (isShort(sent) && !isStream(sent)) return withCompressedBodies(judge(step.readEvents?.(sent) ?? sent));
  const judged = inTurn(step.job.upstream, sent, async () =>
    judge(step.readEvents?.(sent) ?? (isStream(sent) ? await readStream(sent, step.job, upstream) : sent)),
  );
  return judged.then(withCompressedBodies);
}

/**
 * Compresses the response bodies of an ended call, before its outcome is written to the database.
 *
 * A row has its body in `response.unpacked` if the body cannot be stored as a short text. This moves it, deflated,
 * to `response.packed`. It does the same for each job of a bulk call (`jobRows`). A long body is compressed in the
 * thread pool, so it need not wait in the queue of `in-turn.ts`.
 */
function withCompressedBodies(call: SettleRow): SettleRow | Promise<SettleRow> {
  const needsNoPacking = call.jobRows === undefined && call.response?.unpacked === undefined;
  return needsNoPacking ? call : packBodies(call);
}

async function packBodies(call: SettleRow): Promise<SettleRow> {
  // The jobs of a bulk call can share a body, which is then compressed only once.
  const packedOnes = new Map<Buffer, Promise<Buffer | null>>();
  const pack = async (row: SettleRow): Promise<SettleRow> => {
    const { response } = row;
    if (response?.unpacked === undefined) return row;
    const { unpacked, isConverted } = response;
    const packed = await packedOnes.getOrInsertComputed(unpacked, () => compressBody(unpacked, isConverted));
    return { ...row, response: { ...response, packed, unpacked: undefined } };
  };
  if (call.jobRows === undefined) return pack(call);
  const [row, ...jobRows] = await Promise.all([call, ...call.jobRows].map(pack));
  return { ...row!, jobRows };
}

export interface RunAttemptDependencies extends RequestSources {
  readonly sender: Sender;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly faultPoints?: FaultPoints;
  /** undefined: no secret comes from a file. */
  readonly secretWatch?: SecretWatch | undefined;
  /** Asks the database whether a pack may leave with this body (`pack-fields.ts`). */
  readonly admitPack?: (leader: JobAt<'pack'>, request: OutboundRequest) => Promise<boolean>;
  /** undefined: tracing is off. */
  readonly tracer?: CallTracer | undefined;
}

export interface AttemptOptions extends SendOptions {
  /** undefined: the call starts at once. */
  readonly booking?: Booking | undefined;
}

/** The request of a booked call is built before its wait, because a late start costs quota. */
export interface Booking {
  /** The wait for the start. It is no part of the call's duration. */
  readonly waitMs: number;
  /** Waits for the start. false: the start was withdrawn meanwhile, and the call must not be sent. */
  untilStart(): Promise<boolean>;
}

/** Records calls as spans (see `trace-calls.ts`). Must not throw. */
export interface CallTracer {
  start(job: ClaimedJob, upstream: Upstream, booking?: Booking): Promise<CallTrace>;
}

interface CallTrace {
  /** Sent as a header of the call. */
  readonly traceparent: string;
  end(row: SettleRow): void;
}

/**
 * A 401 usually stops all jobs that use the same credentials. But if the call's secret has been replaced meanwhile, the
 * job just goes again.
 */
function withoutStop(row: SettleRow): SettleRow {
  return row.next.kind === 'stopped' ? { ...row, next: { kind: 'ready' }, answeredWithoutThrottle: false } : row;
}

async function send(
  job: ClaimedJob,
  request: OutboundRequest,
  options: AttemptOptions,
  { sender, faultPoints = noFaultPoints, admitPack }: RunAttemptDependencies,
): Promise<CallResult> {
  if (job.step === 'pack' && (await admitPack?.(job, request)) === false)
    return { kind: 'not_sent', code: cancelledCode, error: 'the pack may not leave with this body' };
  if (options.booking !== undefined && !(await options.booking.untilStart())) return { kind: 'permit_expired' };
  await faultPoints.pass('send.before');
  const result = await sender.send(request, { ...options, blockedMs: watchBlockedMs() });
  if (result.kind === 'answered') await faultPoints.pass('answer.read');
  return result;
}

function isStream(sent: CallResult): sent is Extract<CallResult, { kind: 'answered' }> {
  return sent.kind === 'answered' && isEventStream(contentTypeOf(sent.answer));
}

/** Reads the server-sent events that matter: those for the rules, and those with the call's cost (`settleFrom`). */
async function readStream(
  result: Extract<CallResult, { kind: 'answered' }>,
  { settleFrom }: ClaimedJob,
  { rules }: Upstream,
): Promise<CallResult> {
  const pointers = Object.values(settleFrom ?? {}).flat();
  return { ...result, answer: await withEvents(result.answer, { rules, pointers }) };
}

const brokenText = 'internal error; see the log of the service';

/**
 * Adds the quota from the response's headers. A 429 without Retry-After for an empty quota pauses calls until the
 * reset.
 */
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

function acceptOf({ headers, body, hasDefaultAccept }: OutboundRequest): string | undefined {
  const stated = hasDefaultAccept ? undefined : headers.accept;
  return impliedAccept(stated, body === null ? undefined : headers['content-type']);
}
