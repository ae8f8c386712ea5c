/** Turns the snapshot of the service into its problems, the most urgent first. Pure. */

import { type Difference, describeDifference, remedyOf } from '../../engine/decisions/definitions/difference.ts';
import {
  because,
  causeOf,
  failingSince,
  giveUpOf,
  numberOfJobs,
  timeOfDay,
} from '../../engine/decisions/reports/cause.ts';
import { upstreamCondition } from '../../engine/decisions/reports/condition.ts';
import type { Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { slowUploadAdvice } from '../../engine/model/jobs/slow-upload.ts';
import {
  editUpstream,
  idleOutageMs,
  isLongOutage,
  openLimit,
  problemOf,
  refusedQuestions,
  seeWorkers,
} from './obstacle-problems.ts';
import { operatorMustAct, overviewKindOf, type Problem, problem } from './problem.ts';
import { say } from './say.ts';
import { type OverviewKind, problemKinds } from './schemas.ts';
import { countJobs, type EndedJobs, isStale, type LiveRefusals, type Snapshot, sum } from './snapshot.ts';

/** Eligible jobs that wait for longer than this are a problem. */
const longWaitMs = 60_000;
/** Long enough for a failover at night to be seen. */
const failoverNoticeMs = 86_400_000;
/** Longer than the usual backoff of a job, so that an outage does not come and go between two attempts. */
const quietOutageMs = 60_000;

/** The snapshot reads at most so many held jobs, and so many suspects. */
const maxRead = 10_000;

const showHeld = { action: 'held_jobs', label: 'Show the held jobs' } as const;

/** @param error why the snapshot could not be renewed; null: it could */
export function findProblems(snapshot: Snapshot, now: Date, error: unknown = null): Problem[] {
  const { obstacles, failures, suspects, differences, failoverAt, takenAt } = snapshot;
  const newestFirst = obstacles.toSorted((a, b) => (b.since ?? '').localeCompare(a.since ?? ''));
  const outages = outageProblems(snapshot, now);
  const down = new Set(outages.map(({ upstream }) => upstream));
  const others = [
    ...newestFirst.filter(({ is }) => is !== 'outage'),
    ...failingJobs(snapshot).filter(({ is_down, name }) => !(is_down && down.has(name))),
  ];
  const all = [
    ...(obstacles.some(({ is }) => is === 'disk_full') ? [] : databaseProblems(error)),
    ...(isStale(snapshot) ? [stale(takenAt, now)] : []),
    ...outages,
    ...others.flatMap((obstacle) => problemOf(obstacle, now) ?? []),
    ...snapshot.refused_questions.map((each) => refusedQuestions(each, now)),
    ...(snapshot.unreadable ?? []).flatMap((obstacle) => problemOf(obstacle, now) ?? []),
    ...notStarting(snapshot),
    ...snapshot.live_refusals.map(liveRefused),
    ...snapshot.blocking.map((each) => orderBlocked(each, snapshot.jobs.held >= maxRead)),
    ...snapshot.callbacks.map(callbackFailing),
    ...inTurns(held(snapshot)),
    ...inTurns(failures.map(failed)),
    ...suspects.map((each) => suspect(each, sum(suspects) >= maxRead)),
    ...(failoverAt !== null && now.getTime() - failoverAt.getTime() < failoverNoticeMs
      ? [failover(failoverAt, now)]
      : []),
    ...differences.map(differs),
  ];
  const found = new Set(all.map(({ id }) => id));
  const followsFromAnother = (each: Problem) => {
    const kind = overviewKindOf(each);
    if (['stale', 'no_workers', 'not_starting', 'unwritten_outcomes'].includes(kind)) return found.has('commits_hang');
    if (kind === 'slowed') return upstreamCondition(obstacles, each.upstream!, now).state !== 'slowed';
    return isOutage(each) && found.has(`cannot_connect:${each.upstream}`);
  };
  const own = all.filter((each) => !followsFromAnother(each));
  return byUrgency(own.map((each) => (each.is === 'no_workers' ? { ...each, jobs: countJobs(snapshot).ready } : each)));
}

/** An outage shows at its host, at each account, and in the failing jobs of each tenant. An operator reads one problem. */
function outageProblems({ obstacles, failing, waiting }: Snapshot, now: Date): Problem[] {
  const allOutages = obstacles.filter((each) => each.is === 'outage');
  const problems = [...Map.groupBy(allOutages, ({ name }) => name)].map(([name, outages]) => {
    const widest = outages.find(({ partitions }) => partitions === 0) ?? outages[0]!;
    const { since, closed_until } = outages.find((each) => isLongOutage(each, now)) ?? widest;
    const found = problemOf({ ...widest, since, closed_until }, now)!;
    const oldest = failing.find((each) => each.is_down && each.name === name && each.gives_up_at !== null);
    const ofJob =
      oldest && `A job has been failing ${failingSince(oldest, now)}. ${giveUpOf({ ...oldest, jobs: 1 }, now)}`;
    // Waiting jobs are not counted by account.
    const jobs = widest.partitions > 0 ? null : sum(waiting.filter(({ upstream }) => upstream === name));
    return { ...found, jobs, step: say(found.step, ofJob) };
  });
  return problems.sort((a, b) => (b.since ?? '').localeCompare(a.since ?? ''));
}

/** Only a call ends an outage. If no job is left to make one, the outage is in the way of nothing. */
export function withoutIdleOutages({ obstacles, waiting, running, failing }: Snapshot, now: Date): Obstacle[] {
  const busy = new Set([...waiting, ...running].map(({ upstream }) => upstream));
  for (const { name } of failing) busy.add(name);
  const down = new Set(failing.filter(({ is_down }) => is_down).map(({ name }) => name));
  const marked = obstacles.map(
    (each): Obstacle => (each.is === 'outage' && down.has(each.name) ? { ...each, has_failing_jobs: true } : each),
  );
  return marked.filter((each) => {
    if (each.is !== 'outage' || isLongOutage(each, now)) return true;
    return now.getTime() - Date.parse(each.closed_until) < (busy.has(each.name) ? idleOutageMs : quietOutageMs);
  });
}

/** Without groups that have only callbacks, which are a problem of their own. */
export function failingJobs({ failing, callbacks }: Snapshot): Snapshot['failing'] {
  return failing.filter(
    ({ tenant, name, jobs }) =>
      !callbacks.some((each) => each.tenant === tenant && each.upstream === name && each.jobs >= jobs),
  );
}

/**
 * Grave problems come before notices. Within both, the first problem of each urgency comes before the second of any, so that many
 * of one kind cannot hide another kind.
 */
function byUrgency(problems: readonly Problem[]): Problem[] {
  const counts = new Map<number, number>();
  const ranked = problems.map((each) => {
    const urgency = urgencyOf(each);
    // An outage is grave from its start, because no retry can succeed while it lasts.
    const tier = operatorMustAct(each) || isOutage(each) ? 0 : 1;
    counts.set(urgency, (counts.get(urgency) ?? 0) + 1);
    return { each, tier, urgency, round: counts.get(urgency)! };
  });
  return ranked.sort((a, b) => a.tier - b.tier || a.round - b.round || a.urgency - b.urgency).map(({ each }) => each);
}

/** The largest problem of each tenant comes before the second of any, and likewise for a tenant's upstreams. */
function inTurns(problems: readonly Problem[]): Problem[] {
  const takeTurns = (all: readonly Problem[], keyOf: (each: Problem) => unknown) => {
    const rounds = new Map([...Map.groupBy(all, keyOf).values()].flatMap((its) => its.map((each, nth) => [each, nth])));
    return all.toSorted((a, b) => rounds.get(a)! - rounds.get(b)!);
  };
  const largestFirst = problems.toSorted((a, b) => b.jobs! - a.jobs!);
  const byUpstream = takeTurns(largestFirst, ({ tenant, upstream }) => `${tenant} ${upstream}`);
  return takeTurns(byUpstream, ({ tenant }) => tenant);
}

/** Lower is more urgent. Some kinds of the overview have a grave and a mild form. */
function urgencyOf(each: Problem): number {
  const kinds = Object.keys(problemKinds);
  const before = (kind: OverviewKind) => kinds.indexOf(kind) - 0.5;
  if (each.is === 'restored') return before('no_workers');
  if (each.is === 'token_delayed') return before('cooling');
  if (each.is === 'live_unauthorized') return before('config_differs');
  return isOutage(each) ? before('order_blocked') : kinds.indexOf(overviewKindOf(each));
}

export function isOutage({ is }: Problem): boolean {
  return is === 'outage' || is === 'long_outage' || is === 'quota_outage';
}

/** @param error why the snapshot could not be read or renewed; null: it could */
export function databaseProblems(error: unknown): Problem[] {
  const title = `${error instanceof Error ? error.message : 'PostgreSQL cannot be used'}.`;
  return error === null ? [] : [problem('no_database', { title })];
}

function stale(takenAt: Date, now: Date): Problem {
  const since = takenAt.toISOString();
  const title = `The state of the service is unknown: its newest figures are from ${timeOfDay(since, now)}.`;
  return problem('stale', { title, since });
}

function failover(at: Date, now: Date): Problem {
  const since = at.toISOString();
  const title = `PostgreSQL failed over to an asynchronous standby at ${timeOfDay(since, now)}.`;
  return problem('failover', { title, since, until: new Date(at.getTime() + failoverNoticeMs).toISOString() });
}

function notStarting(snapshot: Snapshot): Problem[] {
  const { live } = snapshot.workers;
  const lacks = snapshot.obstacles.filter((each) => each.is === 'no_slots');
  const standstills = snapshot.obstacles.filter((each) => each.is === 'missed_permits');
  return snapshot.waiting.flatMap(({ queue, upstream, jobs, eligible_since }) => {
    if (standstills.some((each) => each.name === upstream && each.queue === queue)) return [];
    const lack = lacks.find((each) => each.name === upstream && each.queue === queue);
    const wait = lack && snapshot.slot_waits?.find((each) => each.upstream === upstream && each.queue === queue);
    const since = eligible_since && (wait?.since ?? eligible_since);
    const waitedMs = since === null ? 0 : snapshot.takenAt.getTime() - Date.parse(since);
    if (live === 0 || waitedMs < longWaitMs) return [];
    const minutes = Math.floor(waitedMs / 60_000);
    const time = minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} h`;
    const title = `Jobs for ${upstream} in the queue ${queue} could start, but have waited for ${time}.`;
    const facts = { title, since, jobs, queue, upstream, cure: seeWorkers };
    return problem('not_starting', facts, ...(lack ? [causeOf(lack, snapshot.takenAt)] : []));
  });
}

function liveRefused({ upstream, calls, result, reason, first_at: since }: LiveRefusals): Problem {
  const title = `${calls} recent live calls to ${upstream} were refused${because(result, null)}.`;
  let advice = 'Their callers got the response of the API, which says why.';
  if (result === null) advice = 'They could not start in time. Check the limits, pauses and tokens of the upstream.';
  else if (reason !== null) advice = `Their callers got this error from Sluice: ${reason.replace(/\.$/, '')}.`;
  return problem(result === 'unauthorized' ? 'live_unauthorized' : 'live_refused', { title, since, upstream }, advice);
}

function orderBlocked(group: Snapshot['blocking'][number], hasMore: boolean): Problem {
  const { upstream, jobs, is_overtaken, first_at: since } = group;
  const title = `Later jobs for ${upstream} wait behind ${hasMore ? 'at least ' : ''}${numberOfJobs(jobs)} that ${jobs === 1 ? 'is' : 'are'} held${is_overtaken ? ' and overtaken' : ''}.`;
  const decide = is_overtaken ? 'Dismiss each of them, because a retry is refused.' : 'Decide on each held job.';
  const facts = { ...group, title, since, cure: showHeld };
  return problem('behind_held', facts, decide, 'The later jobs then continue in order.');
}

function callbackFailing(group: EndedJobs): Problem {
  const title = `Callbacks to ${group.upstream} are not delivered${because(group.status, group.message)}.`;
  return problem('callback_failing', { ...group, title, since: group.first_at, cure: editUpstream });
}

/** The overview adds the step of their cause to these notes (overview/next-steps.ts). */
function held(snapshot: Snapshot): Problem[] {
  return snapshot.held.flatMap(({ tenant, upstream, is_overtaken, jobs: counted, outdated, scale, ...calls }) => {
    if (counted === outdated) return [];
    const jobs = Math.round((counted - outdated) * scale);
    const state = is_overtaken
      ? `${jobs === 1 ? 'is' : 'are'} held and overtaken`
      : `need${jobs === 1 ? 's' : ''} your decision`;
    const facts = { title: `${numberOfJobs(jobs)} for ${upstream} ${state}.`, jobs, tenant, upstream, cure: showHeld };
    if (is_overtaken) return problem('held_overtaken', facts);
    const lookups = !calls.all_accepted && 'For creates, an entry of "lookups" lets Sluice search for the records.';
    return problem('held', facts, calls.has_slow_upload && slowUploadAdvice, lookups);
  });
}

function failed(group: Snapshot['failures'][number]): Problem {
  const { upstream, reason, status, message, jobs, is_overtaken, has_more } = group;
  const example = jobs > 1 && message !== null ? `for example “${message}”` : message;
  const overtaken = is_overtaken ? ` and ${jobs === 1 ? 'is' : 'are'} overtaken` : '';
  const title = `${has_more ? 'At least ' : ''}${numberOfJobs(jobs)} for ${upstream} failed in the last hour${overtaken}${because(status, example ?? reason?.replaceAll('_', ' ') ?? null)}.`;
  const facts = { ...group, title, since: group.first_at };
  return is_overtaken ? problem('failed_overtaken', facts) : problem('failed', facts, '');
}

function suspect(group: EndedJobs, hasMore: boolean): Problem {
  const { upstream, status, message, jobs, first_at: since } = group;
  const title = `${hasMore ? 'At least ' : ''}${numberOfJobs(jobs)} for ${upstream} succeeded with a response that looks like an error${because(status, message)}.`;
  const advice = 'Look at the response, and decide what it means.';
  const cure = { action: 'suspects', label: 'Show the responses', advice } as const;
  return problem('suspects', { ...group, title, since, cure }, 'Look at the response.');
}

function differs(difference: Difference): Problem {
  const { kind, name } = difference;
  const advice = 'Change the config file and restart, or change the stored definition.';
  const subject = {
    upstreams: { upstream: name, cure: { ...editUpstream, advice } },
    rate_limits: { limit: name, cure: { ...openLimit, advice } },
    queues: { queue: name },
    accounts: {},
  }[kind];
  return problem('config_differs', { title: describeDifference(difference), ...subject }, remedyOf(difference));
}
