/**
 * Makes the upstream calls for one live call.
 *
 * For example, the first attempt gets a 429, which the application does not see. The second gets a 200, whose body
 * streams to the application (`relay.ts`). If no second attempt follows, `finish` passes on the 429 instead.
 * `tickets.ts` decides when each attempt starts. An attempt runs as that of a job does, but with the caller's request,
 * and its response is not stored. It ends when the upstream's response has ended.
 */
import { upstreamOfAccount } from '../../decisions/credentials/upstream-of-account.ts';
import { costsInAnswer } from '../../decisions/outcome/answers/costs-in-answer.ts';
import { messageOfAnswer } from '../../decisions/outcome/errors/upstream-message.ts';
import { forMethod } from '../../decisions/outcome/rules.ts';
import type { SettleRow } from '../../decisions/outcome/settle-row.ts';
import { buildLiveRequest } from '../../decisions/requests/build-request.ts';
import { otherOrganisationCode } from '../../decisions/requests/other-organisation.ts';
import type { Costs } from '../../model/definitions/costs.ts';
import { maxTimeoutMs, type Upstream } from '../../model/definitions/definitions.ts';
import { tenantNotAllowed } from '../../model/definitions/tenants.ts';
import type { ClaimedJob, Method } from '../../model/jobs/job.ts';
import { type CallResult, type UpstreamAnswer, unfitBodyCode } from '../../model/jobs/outcome.ts';
import { type AttemptOptions, type RunAttemptDependencies, runAttempt } from '../attempt/run-attempt.ts';
import type { LiveCaller } from '../attempt/steps/live.ts';
import type { Timeout } from '../outbound/call.ts';
import { BodyQueue } from './body-queue.ts';
import { type LiveExchange, type LiveFailure, type LiveRequest, type Respond, ResponseCut } from './exchange.ts';
import { Relay } from './relay.ts';
import type { LiveAttempt } from './ticket.ts';

/**
 * The total time for which a slow caller may pause the read, because its call occupies a slot meanwhile. If
 * `maxResponseMs` is longer, that time applies.
 */
const maxAllPausesMs = 600_000;

/** `last` is what the caller gets if no further attempt follows: the latest response, or the reason why none came. */
export function openExchange(request: LiveRequest, respond: Respond, deps: RunAttemptDependencies): LiveExchange {
  let last: Relay | LiveFailure = { kind: 'not_sent', error: 'the call was cancelled before its start' };
  return {
    async attempt(job, upstream, attemptOptions): Promise<LiveAttempt> {
      const { row, relay, result } = await makeCall(job, upstream, attemptOptions, { request, respond, deps });
      if (relay !== undefined && (relay.isPassed || row.status !== null)) last = relay;
      else if (row.outcome !== null) last = failureOf(row, result);
      const message = row.throttle && result?.kind === 'answered' ? messageOfAnswer(result.answer, row.rule) : null;
      return { row, isWithheld: relay?.isPassed !== true, message };
    },
    async finish() {
      if (!(last instanceof Relay)) return last;
      await last.pass();
      return null;
    },
  };
}

interface Caller {
  readonly request: LiveRequest;
  readonly respond: Respond;
  readonly deps: RunAttemptDependencies;
}

interface EndedCall {
  readonly row: SettleRow;
  /** undefined: no response came. */
  readonly relay: Relay | undefined;
  /** undefined: no call was tried. */
  readonly result: CallResult | undefined;
}

/**
 * Makes one attempt. Once the headers have come, a `Relay` takes the body and passes it to the caller through `queue`.
 */
async function makeCall(
  job: ClaimedJob,
  upstream: Upstream,
  attemptOptions: AttemptOptions,
  { request, respond, deps }: Caller,
): Promise<EndedCall> {
  const { clock } = deps;
  const queue = new BodyQueue(clock);
  let overdue: ResponseCut | undefined;
  const whyBroken = (): Error => {
    // A caller that has left also aborts the call, but gets no error.
    if (attemptOptions.signal.aborted)
      return new ResponseCut('the process stops or has lost its lease', 'SLUICE_SHUTDOWN_SECONDS');
    return overdue ?? cutBySlowCaller(queue, upstream) ?? new Error('the response has broken off');
  };
  const context = { job, upstream: forMethod(upstream, request.method), clock, queue, respond, whyBroken };
  let relay: Relay | undefined;
  let result: CallResult | undefined;
  // The call also ends if the caller takes no more bytes, or reads too slowly.
  const options: AttemptOptions = {
    ...attemptOptions,
    signal: {
      get aborted() {
        return (
          attemptOptions.signal.aborted || relay?.isAbandoned === true || cutBySlowCaller(queue, upstream) !== undefined
        );
      },
    },
    mayGrow: (_bytes, readOn) => queue.hasRoom(readOn),
    passOn: {
      open: (head, secrets) => (relay = new Relay(head, secrets, context)),
      pausedMs: () => queue.allPausesMs,
      timeoutMs: maxResponseMs(upstream),
      onTimeout: (kind) => (overdue = cutByTimeout(kind, upstream)),
    },
  };
  const timed = { ...upstreamOfAccount(upstream, job.account), idle_timeout_ms: maxSilenceMs(upstream) };
  const caller: LiveCaller = {
    build: (_, sources) => buildLiveRequest(request, job, timed, sources),
    readEvents: (sent) => (result = withEvents(sent, relay, options.signal.aborted)),
  };
  // The method selects the rules, names the span, and tells whether a repeat would be safe.
  const asJob = { ...job, method: request.method as Method };
  const row = await runAttempt(asJob, upstream, options, deps, caller);
  const cut = result?.kind === 'answered' && result.answer.ended === false ? result.answer : null;
  return { row: cut === null ? row : { ...row, costs: overruns(job, cut) }, relay, result };
}

/**
 * By default, the whole response has the upstream's `timeout_ms`, such as 15 s. With `live_streams`, it may last two
 * hours, and those 15 s limit each silence instead. The sender watches both times.
 */
function maxResponseMs({ live_streams, timeout_ms }: Upstream): number {
  return live_streams ? maxTimeoutMs : timeout_ms;
}

function maxSilenceMs({ live_streams, timeout_ms, idle_timeout_ms }: Upstream): number | null {
  return idle_timeout_ms ?? (live_streams ? timeout_ms : null);
}

/** The error names the setting that has cut the response. */
function cutByTimeout(kind: Timeout, upstream: Upstream): ResponseCut {
  if (kind === 'deadline') return cutByLength(`the response took ${maxResponseMs(upstream)} ms`, upstream);
  const setting = upstream.idle_timeout_ms === null ? 'timeout_ms' : 'idle_timeout_ms';
  return new ResponseCut(`the API sent nothing for ${maxSilenceMs(upstream)} ms`, setting);
}

/** A caller that reads too slowly is cut off too. undefined: it is fast enough. */
function cutBySlowCaller({ pauseMs, allPausesMs }: BodyQueue, upstream: Upstream): ResponseCut | undefined {
  const maxMs = maxResponseMs(upstream);
  const isTooSlow = pauseMs >= maxMs || allPausesMs >= Math.max(maxAllPausesMs, maxMs);
  return isTooSlow ? cutByLength('the caller read too slowly', upstream) : undefined;
}

function cutByLength(reason: string, { live_streams }: Upstream): ResponseCut {
  return new ResponseCut(reason, live_streams ? 'live_streams' : 'timeout_ms');
}

/** Adds what the relay has found in a stream of server-sent events to the result of the call. */
function withEvents(sent: CallResult, relay: Relay | undefined, isAborted: boolean): CallResult {
  if (sent.kind !== 'answered' || !relay?.events) return sent;
  const { findings, hasLastEvent } = relay.events;
  const answer = { ...sent.answer, events: findings };
  if (!isAborted || !hasLastEvent) return { ...sent, answer };
  // SDKs close the connection after the last event, often before the body has ended. That response counts as complete.
  return { kind: 'answered', sentAfterMs: sent.sentAfterMs, answer: { ...answer, ended: true } };
}

/**
 * The costs to record for a stream that was cut. It may have cost more than it has reported so far, such as the tokens
 * of an LLM. So a reported cost replaces the estimate only if it is higher. null: all estimates stay.
 */
function overruns({ settleFrom, cost, costs }: ClaimedJob, answer: UpstreamAnswer): Costs | null {
  const reported = Object.entries(costsInAnswer(settleFrom, { ...answer, ended: true }) ?? {});
  const above = reported.filter(([limit, used]) => used > (costs?.[limit] ?? cost));
  return above.length === 0 ? null : Object.fromEntries(above);
}

function failureOf({ outcome, next, error }: SettleRow, result: CallResult | undefined): LiveFailure {
  const failure = (kind: LiveFailure['kind']) => ({ kind, error: error ?? '' });
  const heldFor = next.kind === 'held' ? next.reason : null;
  if (heldFor === 'unknown_account' || heldFor === tenantNotAllowed) return failure(heldFor);
  if (result?.kind === 'not_sent' && [otherOrganisationCode, unfitBodyCode].includes(result.code))
    return failure('invalid_request');
  if (outcome === 'not_sent') return failure('not_sent');
  return failure(result?.kind === 'no_answer' && result.reason === 'timeout' ? 'timeout' : 'lost');
}
