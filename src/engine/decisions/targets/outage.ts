/**
 * Outages decide how hard Sluice presses; `outcome/give-up.ts` decides when a job gives up. If several records fail with no success
 * in between, the target is down. It cools down until a probe succeeds, and the jobs get their attempts back. The failures of
 * several targets count for their host too, which then closes all its targets.
 * A job that is to blame spends its attempts. Only many of them in a row that find the API unavailable are an outage too,
 * because an API can come back for a moment. Such a doubtful outage ends by itself.
 * With `for_s`, a job loses nothing by a call into an outage. So a small outage lets new jobs pass, and a long one saves the quota.
 */
import { usualOutageFailures } from '../../model/definitions/definitions.ts';
import { longestPauseMs } from '../outcome/give-up.ts';
import { countsAsQuestion, type ProbeResult } from '../outcome/step-result.ts';
import { amend } from '../packs/riders.ts';
import { backoffMs } from './backoff.ts';
import { blameForFailure, findsApiDown, isUnavailable, noteRefusal, refusalOf, surelyWorkedMs } from './blame.ts';
import { close } from './cooldown.ts';
import { hasUnendedOutage, needsOutageProbe, waitAt, wasClosedByOutage } from './phase.ts';
import { type Blame, type Call, type Failure, recordOf, startOf, type Target } from './state.ts';

/** Jobs whose first failures lie further apart did not fail together. Calls that have failed for this time are no blip. */
const apartMs = 900;
/** A host is soon probed again, because its other targets may be healthy. The failed ones have their own backoff. */
const longestHostCooldownMs = 1_000;
/** A doubtful outage excuses its jobs for this time in total … */
const maxDoubtMs = 600_000;
/** … and is remembered until they have had time to spend their attempts. */
const doubtMemoryMs = 1_800_000;
/** Each held job is work for a person, so few of them begin an outage, however far apart they are. */
const heldInRow = 3;
/** The path may be all that fails, so a job tries after this time. */
const longestPathProbingMs = 900_000;

/**
 * Returns the jobs that this failure excuses, which include its own. null: it is no part of an outage.
 * @param host null: the target stands for its whole host
 * @param isFollowed a success of the same moment comes later in this settle
 */
export function fail(target: Target, host: Target | null, call: Call, isFollowed: boolean): readonly Failure[] | null {
  const own = failureOf(target, call, blameForFailure(target, call));
  const counts = own.blame !== 'sure' || isUnavailable(refusalOf(call));
  // A target in its own outage says nothing new about its host.
  const countsForHost = host !== null && (continuesOutage(host, call) || !continuesOutage(target, call));
  const levels = countsForHost ? [target, host] : [target];
  if (own.blame !== 'sure') noteRefusal(target, call, 'failure');
  if (counts) for (const level of levels) remember(level, call, own);
  if (isFollowed) return null;
  const down = levels
    .filter((level) => mayBeOutage(level, call))
    .filter((level) => continuesOutage(level, call) || (counts && begins(level, call, own)))
    .filter((level) => !endsInDoubt(level, call));
  if (down.length === 0) return null;
  const excused = [own, ...down.flatMap(({ memory }) => memory.failures ?? [])];
  for (const level of new Set([target, ...down])) {
    level.memory.isSmall = isSmall(level, call) || undefined;
    level.outage_since ??= call.nowMs;
    level.memory.failures = level.memory.failures?.map((each) => ({ ...each, firstCall: null }));
    if (call.row.outage!.probe_path != null) level.memory.jobProbeMs = call.nowMs + longestPathProbingMs;
    pause(level, call, own.isHeld ? costlyBackoffMs : backoffMs);
  }
  return excused;
}

/** After a GET of `probe_path`. If it has passed, the next probe is a job. Every lane obeys its host, so each can probe for it. */
export function notePathProbe(target: Target, host: Target, call: Call, verdict: ProbeResult['verdict']): void {
  for (const level of [target, host]) {
    if (verdict === 'passed') level.memory.jobProbeMs = undefined;
    else if (needsOutageProbe(level)) pause(level, call, backoffMs);
  }
}

function pause(level: Target, call: Call, backoff: typeof backoffMs): void {
  // A Retry-After must stay the reason, or live calls would pass it.
  if (waitAt(level, call.nowMs) === 'cooldown') return;
  // A call from before the end of the last pause is no probe.
  if (waitAt(level, call.admittedMs) === 'outage') return;
  const longestMs = level.kind === 'host' ? longestHostCooldownMs : doubtLeftMs(level, call);
  const withinBudget: typeof backoffMs = (inRow, random01) =>
    Math.max(backoff(inRow, random01), budgetPauseMs(level, call, inRow));
  close(level, call, { reason: 'outage', header: null, delayMs: null, longestMs, backoff: withinBudget });
}

/** A pause does not outlast a doubtful outage. Infinity: no such end lies ahead. */
function doubtLeftMs({ memory: { doubtSinceMs } }: Target, { nowMs }: Call): number {
  if (doubtSinceMs === undefined) return Infinity;
  const leftMs = doubtSinceMs + maxDoubtMs - nowMs;
  return leftMs > 0 ? leftMs : Infinity;
}

/** Until the budget for repeats has earned so many probes. A short outage keeps its backoff, which is about its age. */
function budgetPauseMs({ outage_since }: Target, { lane, nowMs, probeBudgets }: Call, probes: number): number {
  if (!lane.isPatient || !probeBudgets) return 0;
  const ageMs = nowMs - (outage_since ?? nowMs);
  const pauses = probeBudgets.map(({ costMs, savingsMs, targets }) => {
    // Many dead accounts would use up a shared limit even at the longest pause. They get two budgets: a third of the limit.
    const longestMs = Math.max(longestPauseMs, targets * Math.min(longestPauseMs, costMs / 2));
    return Math.min(probes * targets * costMs - savingsMs - ageMs, longestMs);
  });
  return Math.min(Math.max(...pauses), ageMs / 2);
}

function isSmall({ memory: { failures = [] } }: Target, call: Call): boolean {
  if (!call.lane.isPatient || isOnlyCall(call)) return false;
  return witnessesOf(failures).length < call.row.outage!.failures && heldOf(failures, call).length < heldInRow;
}

function witnessesOf(failures: readonly Failure[]): Failure[] {
  return failures.filter(({ blame }) => blame !== 'sure');
}

function heldOf(failures: readonly Failure[], { row }: Call): Failure[] {
  return row.outage!.failures === usualOutageFailures ? failures.filter(({ isHeld }) => isHeld) : [];
}

/**
 * For probes that hold their job if they fail: 250 ms, 2 s, 16 s and then 75 s, plus up to a fifth. Eight minutes then hold at most
 * 15 jobs: three that begin the outage, nine probes, and three new jobs that probe at once (sql/targets/outage.sql).
 */
function costlyBackoffMs(inRow: number, random01: number): number {
  return Math.min(75_000, 250 * 8 ** (inRow - 1)) * (1 + random01 / 5);
}

/**
 * A call that was sent before an outage can succeed long after the outage began. So it ends only the failures of its own time.
 * If a job has used up its attempts, only a later call ends its failure, or the same outage could fail a second job.
 */
export function succeed(level: Target, call: Call): void {
  const { admittedMs, nowMs, calls, row } = call;
  const workedMs = startOf(call) + surelyWorkedMs;
  const isLater = ({ lastMs, hasEnded, firstCall }: Failure) =>
    lastMs > (hasEnded && firstCall !== null ? startOf(call) : workedMs);
  const later = level.memory.failures?.filter(isLater).map((each) => ({ ...each, isHeld: false })) ?? [];
  level.memory.failures = later.length > 0 ? later : undefined;
  level.failed_job = later.at(-1)?.jobId ?? null;
  if (level.outage_since !== null && level.outage_since <= workedMs) level.outage_since = null;
  if (hasUnendedOutage(level)) return;
  const { isSmall } = level.memory;
  if (wasClosedByOutage(level)) {
    if (row.step === 'live' || isSmall) level.until = Math.min(level.until, admittedMs);
    // Bad jobs with slow calls would fill the ramp.
    if (isSmall) level.ramp = null;
  }
  level.memory.isSmall = undefined;
  level.memory.invited = undefined;
  level.memory.jobProbeMs = undefined;
  // The success of a repeated job shows that the outage was real.
  if (calls > 0 || nowMs > (level.memory.doubtSinceMs ?? 0) + doubtMemoryMs) level.memory.doubtSinceMs = undefined;
}

/** A call that failed in an outage, or as the probe of a stop, spends no attempt and does not end its job. A held job stays held. */
export function excuse(call: Call): void {
  amend(call, (row) =>
    isOnlyCall(call, row) || hasOwnResult(row)
      ? row
      : { ...row, charge: 'none', next: row.next.kind === 'done' ? { kind: 'ready' } : row.next },
  );
}

/** The API has applied or refused this job of a pack, whatever it has done with the others. */
function hasOwnResult({ inPack, outcome }: Call['row']): boolean {
  return outcome === 'success' || (outcome === 'rejected' && inPack?.list !== undefined);
}

function isOnlyCall(call: Call, { inPack, effect }: Call['row'] = call.row): boolean {
  return ((inPack ?? call).maxAttempts ?? call.lane.maxAttempts) === 1 && effect !== 'none';
}

/** A job that is to blame, and that `for_s` keeps alive, gets no attempt back. Otherwise, no budget would apply. */
export function spendsInOutage(target: Target, call: Call): boolean {
  const hasTime = call.lane.isPatient === true && call.maxAttempts === null && call.row.next.kind !== 'done';
  return hasTime && blameForFailure(target, call) === 'sure';
}

function failureOf(target: Target, call: Call, blame: Blame): Failure {
  const { memory } = target;
  const { jobId, laneId, lane, nowMs, row } = call;
  const first = call.firstRefusals?.failure ?? refusalOf(call);
  // A job that is to blame gets back only what it has spent since the last success.
  const sinceSuccess = memory.failures?.find((each) => each.jobId === jobId)?.firstCall ?? call.calls + 1;
  const firstCall =
    isOnlyCall(call) || spendsInOutage(target, call) ? null : blame === 'sure' ? sinceSuccess : first.number;
  const { next, isOfRun } = row;
  return {
    jobId,
    record: recordOf(call),
    laneId,
    scope: lane.scope,
    firstCall,
    firstMs: first.admittedMs,
    lastMs: nowMs,
    hasEnded: next.kind === 'done' || (next.kind === 'scheduled' && next.isOvertime === true),
    foundApiDown: findsApiDown(refusalOf(call)),
    // The person who waits for the run of a file would only wait longer.
    isHeld: next.kind === 'held' && isOfRun !== true && call.isOfFile !== true,
    blame,
  };
}

/** The failure replaces that of an earlier job of its record, unless that job has found the API down until its end. */
function remember(level: Target, { row }: Call, own: Failure): void {
  const isOther = ({ jobId, record, hasEnded, foundApiDown }: Failure) =>
    jobId !== own.jobId && (record !== own.record || (hasEnded && foundApiDown === true && own.foundApiDown === true));
  const others = level.memory.failures?.filter(isOther) ?? [];
  // Jobs without blame are the evidence for a real outage, so they are forgotten last.
  others.sort((one, other) => Number(other.blame === 'sure') - Number(one.blame === 'sure'));
  const isOfLookups = countsAsQuestion(row) && !haveCallsFailed(level);
  level.memory.failures = [...others.slice(-row.outage!.failures), isOfLookups ? { ...own, isOfLookups } : own];
  level.failed_job = own.jobId;
}

/** An API can answer lookups while its writes fail. So only the success of a call ends what calls have begun. */
export function haveCallsFailed({ memory }: Target): boolean {
  return memory.failures?.some(({ isOfLookups }) => !isOfLookups) === true;
}

/** While only probes leave, one failure is enough to continue the outage. */
function continuesOutage(level: Target, call: Call): boolean {
  return needsOutageProbe(level) && !hasLastedTooLong(level, call);
}

function hasLastedTooLong({ outage_since }: Target, { nowMs, row }: Call): boolean {
  return outage_since !== null && nowMs >= outage_since + row.outage!.max_s * 1000;
}

/** Ends the outage if only jobs that are probably bad speak for it, and their time is over. */
function endsInDoubt(level: Target, { nowMs, row, lane }: Call): boolean {
  const { memory } = level;
  const failures = memory.failures ?? [];
  const witnesses = witnessesOf(failures);
  const areFew = witnesses.length < row.outage!.failures;
  if (witnesses.some(({ blame }) => blame !== 'likely' || !areFew)) {
    memory.doubtSinceMs = undefined;
    return false;
  }
  if (failures.every(({ firstMs }) => firstMs > (memory.doubtSinceMs ?? 0))) memory.doubtSinceMs = nowMs;
  if (nowMs < memory.doubtSinceMs! + maxDoubtMs || (witnesses.length > 0 && lane.hasUncalled)) return false;
  level.outage_since = null;
  memory.invited = undefined;
  memory.jobProbeMs = undefined;
  return true;
}

/** In a FIFO lane, no other job can show who is to blame. So two bad jobs could block it for `max_s`. */
function mayBeOutage(level: Target, call: Call): boolean {
  if (hasLastedTooLong(level, call)) return false;
  if (!call.lane.isFifo || isUnavailable(refusalOf(call))) return true;
  return level.memory.failures?.some(({ laneId }) => laneId !== call.laneId) === true;
}

function begins({ kind, memory: { failures = [] } }: Target, call: Call, own: Failure): boolean {
  const { failures: enough, within_s } = call.row.outage!;
  // One target's failures never close its host.
  const areEnough = (some: readonly Failure[], count: number) =>
    some.length >= count && (kind !== 'host' || some.some(({ scope }) => scope !== own.scope));
  const recent = failures.filter(({ lastMs }) => lastMs > call.nowMs - within_s * 1000);
  const held = own.isHeld ? heldOf(failures, call) : [];
  if (areEnough(recent, enough) || areEnough(held, heldInRow)) return true;
  if (own.blame === 'sure') return kind !== 'host' && failures.length >= enough;
  if (!own.hasEnded) return false;

  // Calls are rare. A job without attempts is saved if another one waits or has failed too, unless both may just be bad jobs.
  const isLasting = call.nowMs - own.firstMs >= apartMs;
  const others = failures.filter(({ jobId, blame }) => jobId !== own.jobId && blame !== 'sure');
  if (kind === 'host') {
    const down = own.foundApiDown
      ? others.filter(({ scope, foundApiDown }) => scope !== own.scope && foundApiDown)
      : [];
    return down.some((other) => isLasting || areApart(other, own));
  }
  const hasRiders = (call.row.jobRows?.length ?? 1) > 1;
  const hasWitness =
    (call.lane.hasUncalled && !call.lane.isFifo) || (own.foundApiDown && (call.hasJobBehind || hasRiders));
  if (isLasting && hasWitness) return true;
  const areDown = isLasting && isUnavailable(refusalOf(call));
  return others.some((other) => areDown || areApart(other, own));
}

function areApart({ firstMs, lastMs, hasEnded }: Failure, own: Failure): boolean {
  return Math.abs(firstMs - own.firstMs) > apartMs || (hasEnded && lastMs <= own.firstMs);
}
