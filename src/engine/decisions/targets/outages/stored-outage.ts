/**
 * Connects the pure rule for outages (`outage.ts`) to the rows of a target and its host in the table `targets`.
 *
 * After a 502, for example, `fail` reads the earlier failures from both rows, asks the rule, and changes the rows. If
 * the rule finds an outage, it also pauses the calls. `succeed` does the same after a success, which usually ends the
 * outage. The rows outlast an upgrade, and sql/targets/memory.sql reads them too, so their fields must keep their
 * meaning.
 */

import { longestPauseMs } from '../../outcome/give-up.ts';
import { backoffMs } from '../../outcome/refusal-backoff.ts';
import type { ProbeResult } from '../../outcome/step-result.ts';
import { amend, canHalve, halved } from '../../packs/job-rows.ts';
import { noteRefusal } from '../blame.ts';
import { close } from '../cooldown.ts';
import { needsOutageProbe, needsProbe, waitAt, wasClosedByOutage } from '../phase.ts';
import type { Call, Failure, Target } from '../state.ts';
import { failureOf } from './evidence.ts';
import { afterFailure, afterSuccess, type Level, maxSuspicionMs, noOutage, type Outage, type Step } from './outage.ts';

/**
 * During an outage, probes check whether the API is back. With `outage.probe_path`, a probe is a GET of that path. That
 * path alone may be broken, so a real job is the probe after this time.
 */
const longestPathProbingMs = 900_000;

/**
 * A host is probed again soon, because only some accounts may be failing. Those accounts have their own, longer pauses.
 */
const longestHostCooldownMs = 1_000;

/**
 * Records a failed call. If the failure is part of an outage, returns the jobs that get their attempts back, including
 * this call's job. Otherwise, returns null.
 * @param isFollowed the same transaction also records a later success, so this failure begins no outage
 */
export function fail(target: Target, host: Target | null, call: Call, isFollowed: boolean): readonly Failure[] | null {
  const own = failureOf(target, call);
  // `sure` means that the job itself is at fault: it has failed again after another call had succeeded.
  if (own.blame !== 'sure') noteRefusal(target, call, 'failure');
  if (hidesBadRecord(call, own)) amend(call, halved);
  const next = afterFailure(levelOf(target), host && levelOf(host), call, own, isFollowed);
  takeStep(target, next.target, call, own);
  if (next.host !== null) takeStep(host!, next.host, call, own);
  return next.excused.length > 0 ? next.excused : null;
}

export function succeed(level: Target, call: Call): void {
  const before = readOutage(level);
  const after = afterSuccess(before, call);
  writeOutage(level, after);
  if (after.is === 'down') return;
  endProbing(level);
  if (!wasClosedByOutage(level)) return;
  // Two kinds of call may start during the pause: a live call, and the call of another job in a small outage, in which
  // only the few failed jobs wait. Their success ends the pause.
  if (call.row.step === 'live' || before.isSmall) level.until = Math.min(level.until, call.admittedMs);
  // After an outage, `ramp` usually limits the calls in flight to 1, 2, 4 and so on. A small outage gets no such limit,
  // because slow calls of the bad jobs would take all those places.
  if (before.isSmall) level.ramp = null;
}

/**
 * After a GET of `probe_path`. If the GET has passed, a real job is the next probe. If not, the pause begins again. The
 * result also counts for the host, because a probe of any of its targets tests the host.
 */
export function notePathProbe(target: Target, host: Target, call: Call, verdict: ProbeResult['verdict']): void {
  for (const level of [target, host]) {
    if (verdict === 'passed') level.memory.jobProbeMs = undefined;
    else if (needsOutageProbe(level)) pause(level, call, false);
  }
}

/**
 * Whether a bulk call keeps getting a plain 503 while other calls succeed. One bad record in it would fail all its
 * jobs, so `fail` halves the size of their next bulk call.
 */
function hidesBadRecord({ row, spent }: Call, { blame }: Failure): boolean {
  return blame === 'sure' && spent >= 2 && row.effect === 'turned_away' && canHalve(row);
}

function takeStep(level: Target, { outage, pauses, hasExpired }: Step, call: Call, own: Failure): void {
  writeOutage(level, outage);
  if (hasExpired) endProbing(level);
  if (!pauses) return;
  if (call.row.outage!.probe_path != null) level.memory.jobProbeMs = call.nowMs + longestPathProbingMs;
  pause(level, call, own.isHeld === true);
}

/** Clears the two fields from which workers choose the next probe when they claim jobs. */
function endProbing({ memory }: Target): void {
  memory.invited = undefined;
  memory.jobProbeMs = undefined;
}

function levelOf(target: Target): Level {
  const isProbing = needsProbe(target);
  const ramp = wasClosedByOutage(target) && !isProbing ? target.ramp : null;
  return { kind: target.kind, outage: readOutage(target), isProbing, ramp };
}

function readOutage({ outage_since, failed_job, memory }: Target): Outage {
  const evidence = { failures: memory.failures ?? [], lastJobId: failed_job, suspectedSinceMs: memory.doubtSinceMs };
  const isSmall = memory.isSmall === true;
  return outage_since === null
    ? noOutage(evidence, isSmall)
    : { ...evidence, is: 'down', sinceMs: outage_since, isSmall };
}

function writeOutage(level: Target, outage: Outage): void {
  level.outage_since = outage.is === 'down' ? outage.sinceMs : null;
  level.failed_job = outage.lastJobId;
  level.memory.failures = outage.failures.length > 0 ? outage.failures : undefined;
  level.memory.doubtSinceMs = outage.suspectedSinceMs;
  level.memory.isSmall = outage.isSmall || undefined;
}

/**
 * Pauses calls after `call` has failed, until the next probe. The pause usually doubles from 250 ms to 60 s.
 *
 * It grows faster if each failed probe leaves a job held for a person, as a POST without an idempotency key does. It
 * can also be longer under a small rate limit, because repeats may use only a part of that limit
 * (sql/windows/repeats.sql).
 * @param level the row of what pauses: a target or a host
 * @param holdsJobs a probe that fails leaves its job held for a person
 */
function pause(level: Target, call: Call, holdsJobs: boolean): void {
  const backoff = holdsJobs ? costlyBackoffMs : backoffMs;
  // A cooldown, as after a 429, is already running. It must not become a pause for an outage, because live calls may
  // ignore such a pause.
  if (waitAt(level, call.nowMs) === 'cooldown') return;
  // This call was claimed before the last pause ended. It is no probe, so its failure does not lengthen the pause.
  if (waitAt(level, call.admittedMs) === 'outage') return;
  const longestMs = level.kind === 'host' ? longestHostCooldownMs : suspicionLeftMs(level, call);
  const withinBudget: typeof backoffMs = (inRow, random01) =>
    Math.max(backoff(inRow, random01), budgetPauseMs(level, call, inRow));
  close(level, call, { reason: 'outage', header: null, delayMs: null, longestMs, backoff: withinBudget });
}

/**
 * A suspected outage expires after ten minutes (outage.ts), and a pause must end by then. Returns the time that is
 * left, or Infinity if there is no such end.
 */
function suspicionLeftMs({ memory: { doubtSinceMs: suspectedSinceMs } }: Target, { nowMs }: Call): number {
  if (suspectedSinceMs === undefined) return Infinity;
  const leftMs = suspectedSinceMs + maxSuspicionMs - nowMs;
  return leftMs > 0 ? leftMs : Infinity;
}

/**
 * The pause that keeps the probes within the budget of repeats (sql/windows/repeats.sql). The budget earns one call
 * each `costMs`, so this waits until it has earned all `probes` since the outage began. The result is at most half the
 * outage's age, so a short outage keeps its usual backoff.
 */
function budgetPauseMs({ outage_since }: Target, { lane, row, nowMs, probeBudgets }: Call, probes: number): number {
  // The budget applies only if jobs are retried for a length of time (`retry.for_s`). It then also applies to a job
  // with its own `max_attempts`, because probes spend no attempts.
  if (!lane.hasRetryPeriod || row.isBoundByAttempts || !probeBudgets) return 0;
  const ageMs = nowMs - (outage_since ?? nowMs);
  const pauses = probeBudgets.map(({ costMs, savingsMs, targets }) => {
    // The pause is usually at most 15 minutes. But if many accounts are down, even those rare probes would use up a
    // limit that they share. The pause then grows until the probes use only twice the budget: a third of the limit.
    const longestMs = Math.max(longestPauseMs, targets * Math.min(longestPauseMs, costMs / 2));
    return Math.min(probes * targets * costMs - savingsMs - ageMs, longestMs);
  });
  return Math.min(Math.max(...pauses), ageMs / 2);
}

/**
 * For probes that hold their job if they fail: 250 ms, 2 s, 16 s and then 75 s, plus up to a fifth. Eight minutes then hold at most
 * 15 jobs: three that begin the outage, nine probes, and three new jobs that probe at once (sql/targets/outage.sql).
 */
function costlyBackoffMs(inRow: number, random01: number): number {
  return Math.min(75_000, 250 * 8 ** (inRow - 1)) * (1 + random01 / 5);
}
