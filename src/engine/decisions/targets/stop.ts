/**
 * Decides what a 401 means for the other jobs. Suppose that an API key expires in the middle of a batch. Sluice must
 * not fail all the remaining jobs. So it stops the lane. But one bad record can cause a 401 too, so a stop goes through
 * these states:
 *
 * - `asking`: two other jobs try, first the next one, and then one from the far end of the lane, because bad records
 *   often stand together. In a FIFO lane, only the first job tries, once. If a try succeeds, the stop ends. Each
 *   refused job then gets one more call, and fails if that is refused too.
 * - `stopped`: the tries were refused too, so the batches of the refused jobs wait. At `probe_at`, one job tries again
 *   as the probe. After a plain 401, the first probe comes after a minute. A later job with other headers may also try
 *   once.
 * - `resumed`: the credentials may be new, so one call goes out at a time until one succeeds. No job fails for the old
 *   refusals.
 *
 * The entries are `refuse`, for a 401 or any response that a rule calls `stop`, and `accept`, for other responses. Each
 * takes the lane's stop (null: it has none), and returns the new one. `afterLookup` and `refuseLiveCall` are for
 * special calls.
 *
 * Only with OAuth is `token` not null. A refusal then first replaces the token, and only the refusal of a new token
 * stops the lane.
 */

import { messageOfRow } from '../outcome/settle-row.ts';
import { amend } from '../packs/job-rows.ts';
import { isSuccess, refusalKindOf, surelyWorkedMs } from './blame.ts';
import { excuse } from './outages/excuse.ts';
import type { Call, Stop, Token } from './state.ts';

/**
 * With OAuth, a refusal usually fetches a new token. But if other jobs succeed with the same token, the job is the
 * likely cause. A *quiet time* of this length then begins, in which refusals fetch no token …
 */
const quietMs = 60_000;
/** … unless this many tries in a row are refused too. */
const triesOfOldToken = 3;
/** … or, for live calls, unless no call has succeeded and no token has come for this time. */
const liveQuietMs = 3_000;
/** *Suspects* are jobs that were refused earlier. A try skips them if it can, so a stop remembers only this many. */
const maxSuspects = 512;
/** The longest wait for a probe on the first day of a stop. After that, it is a day. */
const earlyProbeSeconds = 900;
const daySeconds = 86_400;

export const rejected = {
  kind: 'done',
  state: 'failed',
  reason: 'rejected_by_upstream',
  evidence: 'response',
} as const;

/**
 * The stop after a refusal. null: the lane stays open. The first 401 without OAuth passes steps 1 to 4, and begins the
 * stop in step 5. A call's `admittedMs` is when it was claimed, and `seq` is its job's sequence number.
 *
 * This also changes the outcome of the call (`amend`), and three flags of `token`. `isDropped`: fetch another token.
 * `isNew`: it has replaced a refused token, and has not worked yet. `isUnproven`: no call has worked since a refusal.
 */
export function refuse(stop: Stop | null, token: Token | null, call: Call): Stop | null {
  const { jobId, row, nowMs, lane } = call;
  // 1. The probe was refused, so the lane stays stopped.
  if (stop !== null && isProbe(stop, call)) {
    // The next probe gets a new token.
    dropToken(token, call, true);
    // This code keeps the refusal from counting against a job that was only the probe (`fn.first_refusals`).
    if (!stop.refused.includes(jobId))
      amend(call, (each) => ({ ...each, code: 'stop_probe', error: 'the lane is still stopped (stop_probe)' }));
    return firstProbe(call).probe_at === null ? { ...stop, probe_at: null } : postponeProbe(stop, call);
  }
  // 2. The lane is already stopped. If a later job with other headers was refused too, the stop grows to cover its
  // batch. `holds` names the jobs whose batches the stop covers.
  if (stop?.state === 'stopped') {
    if (call.seq <= (stop.last_seq ?? Infinity)) return stop;
    return { ...stop, ...evidenceOf(call), later_jobs_pass: false, holds: [stop.job_id, jobId] };
  }
  // 3. The call used credentials that are already replaced, or soon will be. Its refusal says nothing about the new
  // ones.
  if (row.next.kind !== 'stopped' || hasOldCredentials(token, call) || token?.isFetching) {
    if (stop?.state === 'asking') return { ...stop, suspects: suspectsAfter(stop, call) };
    return resumed(stop, call, stop?.at ?? nowMs);
  }
  // 4. Fail the job if it is to blame. A refused job gets its next call in an open lane only after another job has
  // succeeded, so a second refusal points to the job.
  const wasLaneOpen = stop === null || (stop.state === 'asking' && call.admittedMs < stop.at);
  const earlier = wasLaneOpen ? call.firstRefusals?.stop : undefined;
  const wasRefusedBefore = earlier !== undefined;
  // But an OAuth token can expire at any time. So the job is blamed only if the token is new, has just worked, or has
  // worked between the job's two refusals.
  const isSameToken = wasRefusedBefore && earlier.admittedMs > (lane.credentialsMs ?? Infinity);
  const isTokenGood = token === null || token.isNew || isSameToken || (row.acceptedAgoMs ?? Infinity) < surelyWorkedMs;
  const hadLastChance = stop?.state === 'resumed' && stop.refused.includes(jobId) && token?.isNew === true;
  if ((wasRefusedBefore && isTokenGood) || hadLastChance) {
    amend(call, (each) => ({ ...each, next: rejected }));
    if (token !== null) token.quietUntilMs = nowMs + quietMs;
    return hadLastChance ? null : stop;
  }
  // Only with OAuth: the second refusal may be due to the token. Fetch a new one, and give the job its last chance. A
  // job in `refused` of a `resumed` stop fails if the new token is refused too.
  if (wasRefusedBefore && token !== null && (token.quietUntilMs ?? 0) <= nowMs) {
    Object.assign(token, { isDropped: true, isUnproven: true, quietUntilMs: nowMs + quietMs });
    return { ...resumed(stop, call, nowMs), refused: [jobId] };
  }
  // 5. Begin the stop, or count a refused try. A call that was claimed before the stop is no try.
  const isTry = stop !== null && call.admittedMs >= stop.at;
  if (stop?.state === 'resumed' && !isTry) return resumed(stop, call, stop.at);
  const asking =
    stop?.state === 'asking' ? stop : { ...resumed(stop, call, nowMs), ...evidenceOf(call), state: 'asking' as const };
  // A job with the ordering key of a refused job probably has the same bad data, so its try does not count. In a FIFO
  // lane it counts, because no other job can try.
  const tries = asking.tries + Number(isTry && asking === stop && (lane.isFifo || !call.isRefusedRecord));
  // The second try comes from the far end of the lane. The stop does not grow up to that job, because batches in
  // between may have other headers, and should get their own try.
  const isFromFarEnd = isTry && asking.tries === 1 && !call.passesStop;
  const holds = asking.refused.length > 0 && !isFromFarEnd && { holds: [asking.job_id, jobId] };
  const next = {
    ...asking,
    ...holds,
    // A job with other headers (`passesStop`) may be refused for another reason, so the stop shows its response.
    ...(call.passesStop && evidenceOf(call)),
    ...firstProbe(call),
    refused: [...new Set([...asking.refused, jobId])].slice(-maxSuspects),
    tries,
  };
  // 6. Without OAuth, or with a new token, enough refused tries stop the lane. An older token is replaced first, unless
  // its quiet time is running.
  const areTriesSpent = tries >= (lane.isFifo ? 1 : 2);
  // Some providers repeat a token until it expires, and the API's clock may be ahead. If calls have worked, such a
  // token is no renewal, so it is fetched again after a pause (`fn.after_repeated_token`).
  const quietForMs = (token?.quietUntilMs ?? 0) - nowMs;
  const mayEndSoon = token?.isNew && token.askAgainMs !== null && row.acceptedAgoMs !== undefined && quietForMs <= 0;
  if (mayEndSoon && (areTriesSpent || !lane.hasUntried)) {
    // The token may still be good for others, so only this job waits, or this lane (`fn.has_spent_tries`).
    const delayMs = Math.ceil(token.askAgainMs - nowMs);
    if (delayMs <= 0) token.isDropped = true;
    else if (lane.hasUntried) return { ...resumed(next, call, nowMs), tries };
    else amend(call, (each) => ({ ...each, next: { kind: 'scheduled', reason: null, delayMs } }));
    return resumed(next, call, nowMs);
  }
  if (token === null || token.isNew) return areTriesSpent ? { ...next, state: 'stopped' } : next;
  if (quietForMs <= 0 || tries >= triesOfOldToken) Object.assign(token, { isDropped: true, isUnproven: true });
  else if (lane.hasUntried) return isTry ? { ...next, at: nowMs } : next;
  // No other job can show who is to blame, so this one waits until a token may be fetched.
  else amend(call, (each) => ({ ...each, next: { kind: 'scheduled', reason: null, delayMs: quietForMs } }));
  return resumed(next, call, nowMs);
}

/**
 * Only for a question. Credentials can have the right to write but not to read, or the reverse. So a refused question
 * stops no lane and fails no job. It waits by itself, and a probe that is due is left to the next job. If a question
 * succeeds as the probe, the lane becomes `resumed`, and the next call is a try.
 *
 * A refused question does replace an OAuth token. The next token may expire too while the lane waits for its rate
 * limit, so the lane becomes `resumed`, and sends one request at a time. That stop has no suspects, and a successful
 * question ends it.
 */
export function afterLookup(stop: Stop | null, token: Token | null, call: Call): Stop | null {
  if (refusalKindOf(call.row) === 'stop') {
    dropToken(token, call, token?.isNew === true);
    return token !== null && hasOldCredentials(token, call) && stop === null
      ? { ...resumed(null, call, call.nowMs), suspects: [] }
      : stop;
  }
  if (!isSuccess(call.row)) return stop;
  // The token has worked, so it stops counting as new: a later refusal may mean that it has expired.
  if (token !== null && !hasOldCredentials(token, call)) token.isNew = false;
  if (stop === null) return stop;
  if (isProbe(stop, call)) return resumed(stop, call, call.nowMs);
  const isOfQuestions = stop.state === 'resumed' && stop.suspects.length === 0;
  if (token === null || !isOfQuestions || call.admittedMs < stop.at || hasOldCredentials(token, call)) return stop;
  Object.assign(token, { isNew: false, isUnproven: false });
  return null;
}

/**
 * Discards the token, so that a new one is fetched, unless its quiet time is running.
 * @param goesQuiet the token is probably not to blame, so a quiet time begins
 */
function dropToken(token: Token | null, call: Call, goesQuiet: boolean): void {
  if (token === null || hasOldCredentials(token, call) || (token.quietUntilMs ?? 0) > call.nowMs) return;
  Object.assign(token, { isDropped: true, isUnproven: true }, goesQuiet && { quietUntilMs: call.nowMs + quietMs });
}

/**
 * Only for a live call. It stops no lane. It is repeated once, if it can get another token. Otherwise its caller gets
 * the refusal.
 */
export function refuseLiveCall(token: Token, call: Call): void {
  const { row, lane, nowMs, firstRefusals } = call;
  if (firstRefusals?.stop !== undefined) {
    token.quietUntilMs = nowMs + quietMs;
    return;
  }
  if (!hasOldCredentials(token, call)) {
    const seemsValid = Math.min(row.acceptedAgoMs ?? Infinity, nowMs - (lane.credentialsMs ?? 0)) < liveQuietMs;
    if (seemsValid && (token.quietUntilMs ?? 0) > nowMs && !token.isFetching) return;
    Object.assign(token, { isDropped: true, isUnproven: true });
  }
  call.row = { ...row, next: { kind: 'ready' } };
}

/** The stop after a response that is no refusal. It usually ends if the response shows that the credentials work. */
export function accept(stop: Stop | null, token: Token | null, call: Call): Stop | null {
  const { row, seq } = call;
  // A 5xx, a throttle or a timeout says nothing about the credentials.
  const isAccepted =
    isSuccess(row) ||
    (row.answeredWithoutThrottle &&
      (row.outcome === 'rejected' || row.outcome === 'error') &&
      (row.status ?? 500) < 500 &&
      row.outage === null);
  const hasProbed = stop !== null && isProbe(stop, call) && row.outcome !== null;
  // A probe that fails, with a 500 for example, costs its job no attempt.
  if (hasProbed && (!isAccepted || row.outcome === 'error')) excuse(call);
  if (hasProbed && !isAccepted) return postponeProbe(stop, call);
  if (!isAccepted || hasOldCredentials(token, call)) return stop;
  // The refused token has come back and works, so it was not to blame.
  if (token?.isUnproven && token.askAgainMs !== null) token.quietUntilMs = call.nowMs + quietMs;
  if (token !== null) Object.assign(token, { isNew: false, isUnproven: false });
  if (hasProbed) return null;
  if (stop?.state === 'stopped' || (stop?.state === 'asking' && call.passesStop)) {
    // A job with other headers has succeeded. It and the later jobs run as usual, and the earlier jobs stay stopped.
    const opens = !stop.later_jobs_pass && seq > (stop.last_seq ?? Infinity);
    return opens ? { ...stop, state: 'stopped', holds: undefined, later_jobs_pass: true, last_seq: seq - 1 } : stop;
  }
  // A call that was claimed before the stop began proves nothing. Any later one ends the stop.
  return stop !== null && call.admittedMs < stop.at ? stop : null;
}

/** Whether the call was claimed after `probe_at`, for a job that the stop would otherwise keep waiting. */
function isProbe({ state, probe_at, refused }: Stop, { admittedMs, passesStop, jobId, lane }: Call): boolean {
  if (admittedMs < (probe_at ?? Infinity)) return false;
  return state === 'stopped' ? passesStop === false : !lane.isFifo && refused.includes(jobId);
}

function firstProbe({ row: { next }, nowMs }: Call): Pick<Stop, 'probe_at' | 'probe_s'> {
  const probe_s = next.kind === 'stopped' ? (next.probeSeconds ?? null) : null;
  return { probe_s, probe_at: probe_s && Math.floor(nowMs) + probe_s * 1000 };
}

/** Doubles the wait for the next probe. */
function postponeProbe(stop: Stop, call: Call): Stop {
  const probe_s = Math.min(
    2 * stop.probe_s!,
    call.nowMs - stop.at < daySeconds * 1000 ? earlyProbeSeconds : daySeconds,
  );
  return { ...stop, suspects: suspectsAfter(stop, call), probe_s, probe_at: Math.floor(call.nowMs) + probe_s * 1000 };
}

/** Whether the credentials or the token have been replaced or discarded since the call was claimed. */
function hasOldCredentials(token: Token | null, { lane, admittedMs, row }: Call): boolean {
  return (
    (lane.credentialsMs ?? 0) > admittedMs ||
    (token !== null && (token.isDropped || token.version !== row.tokenVersion))
  );
}

/** `fn.resume_lanes` in sql/actions/resume.sql writes the same state for a person. */
function resumed(stop: Stop | null, call: Call, at: number): Stop {
  const { job_id, status, message } = stop ?? evidenceOf(call);
  const fresh = { state: 'resumed', last_seq: null, later_jobs_pass: false, refused: [], tries: 0 } as const;
  return { job_id, status, message, ...fresh, suspects: suspectsAfter(stop, call), at };
}

function suspectsAfter(stop: Stop | null, { jobId }: Call): string[] {
  return [...new Set([...(stop?.suspects ?? []), ...(stop?.refused ?? []), jobId])].slice(-maxSuspects);
}

function evidenceOf({ jobId, row }: Call): Pick<Stop, 'job_id' | 'status' | 'message'> {
  return { job_id: jobId, status: row.status, message: messageOfRow(row) };
}
