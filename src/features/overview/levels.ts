/** The gauges of `/metrics`: for the whole service from its snapshot, and for this process. */

import { isFaultOfService } from '../../engine/model/jobs/connection-failure.ts';
import type { GaugeName, Level } from '../../system/metrics.ts';
import { catalogue } from '../advice/catalogue.ts';
import { overviewKindOf, type Problem } from '../advice/problem.ts';
import { type OverviewKind, problemKinds } from '../advice/schemas.ts';
import { failingJobs } from '../advice/service-problems.ts';
import { countJobs, type Snapshot } from '../advice/snapshot.ts';
import { oldestAge } from './glance.ts';

export interface ProcessLevels {
  readonly slots: number;
  readonly slotsUsed: number;
  readonly unwritten: number;
}

/** As many upstreams as the other gauges show. A broken network gives each upstream a problem. */
const maxNamed = 1_000;

/** The kinds that `fn.signs_of_trouble` knows. */
const kindsOfAccounts: readonly OverviewKind[] = [
  'stopped',
  'cannot_connect',
  'no_token',
  'live_refused',
  'order_blocked',
  'cooling',
];

export function levelsOf(
  snapshot: Snapshot | undefined,
  problems: readonly Problem[],
  { slots, slotsUsed, unwritten }: ProcessLevels,
): Partial<Record<GaugeName, Level[]>> {
  const open = problems.filter(({ is }) => catalogue[is].overview![1] === 'is_alerted');
  const ofAccounts = open.filter((each) => snapshot && isOfSomeAccounts(each, snapshot));
  return {
    sluice_problems: countByKind(open),
    sluice_account_problems: countByKind(ofAccounts),
    sluice_upstream_problems: countByUpstream(open, new Set(ofAccounts)),
    sluice_worker_slots: [{ value: slots }],
    sluice_worker_slots_used: [{ value: slotsUsed }],
    sluice_unwritten_outcomes: [{ value: unwritten }],
    sluice_snapshot_timestamp_seconds: [{ value: (snapshot?.takenAt.getTime() ?? 0) / 1000 }],
    ...(snapshot === undefined ? {} : levelsOfService(snapshot)),
  };
}

/** Whether the problem concerns only some accounts of an upstream that works. Its alert opens a ticket instead of a page. */
function isOfSomeAccounts(found: Problem, { partial_troubles, obstacles }: Snapshot): boolean {
  const [kind, { upstream }] = [overviewKindOf(found), found];
  const shared = partial_troubles.find((each) => each.upstream === upstream)?.shared;
  if (shared === undefined || !kindsOfAccounts.includes(kind) || shared.includes(kind)) return false;
  if (kind !== 'cannot_connect') return true;
  // The overview shows this problem in place of the upstream's outage.
  if (shared.includes('cooling')) return false;
  return !obstacles.some((each) => each.is === 'unsent' && each.name === upstream && isFaultOfService(each.error));
}

function countByKind(problems: readonly Problem[]): Level[] {
  return Object.keys(problemKinds).map((kind) => ({
    labels: { kind },
    value: problems.filter((each) => overviewKindOf(each) === kind).length,
  }));
}

/** Upstreams are chosen by name, because an alert starts anew if its labels change. The others count without a name. */
function countByUpstream(problems: readonly Problem[], ofAccounts: ReadonlySet<Problem>): Level[] {
  const named = new Set([...new Set(problems.flatMap(({ upstream }) => upstream ?? []))].sort().slice(0, maxNamed));
  const series = problems.map((each) => ({
    kind: overviewKindOf(each),
    upstream: named.has(each.upstream!) ? each.upstream! : '',
    scope: ofAccounts.has(each) ? 'accounts' : 'all',
  }));
  const alike = Map.groupBy(series, (labels) => JSON.stringify(labels));
  return [...alike.values()].map((same) => ({ labels: same[0]!, value: same.length }));
}

function levelsOfService(snapshot: Snapshot): Partial<Record<GaugeName, Level[]>> {
  const { waiting, windows, obstacles, names, takenAt, ageMs } = snapshot;
  const byQueue = (since: 'eligible_since' | 'throttled_since') =>
    [...new Set([...names.queues, ...waiting.map(({ queue }) => queue)])].map((queue) => {
      const its = waiting.filter((each) => each.queue === queue);
      return { labels: { queue }, value: oldestAge(its, since, takenAt) ?? 0 };
    });
  // Later entries replace earlier ones. The whole upstream counts before its partitions.
  const ofUpstreams = obstacles.filter(({ kind }) => kind === 'upstream').sort((a, b) => b.partitions - a.partitions);
  const closed = ofUpstreams.filter(({ is, until }) => (is === 'cooldown' || is === 'outage') && until !== null);
  const opensMs = new Map(closed.map(({ name, until }) => [name, Date.parse(until!)]));
  const evenFirst = ofUpstreams
    .filter((each) => each.is === 'pace' || each.is === 'concurrency')
    .sort((a, b) => Number(a.status !== null) - Number(b.status !== null));
  const paces = new Map(evenFirst.map(({ name, per_second }) => [name, per_second]));
  const byUpstream = (groups: ReadonlyArray<Pick<Problem, 'upstream' | 'jobs'>>) => {
    const sums = new Map(names.upstreams.map((upstream) => [upstream, 0]));
    for (const { upstream, jobs } of groups) sums.set(upstream!, (sums.get(upstream!) ?? 0) + jobs!);
    return [...sums].map(([upstream, value]) => ({ labels: { upstream }, value }));
  };
  return {
    sluice_waiting_jobs: byUpstream(waiting),
    sluice_failing_jobs: byUpstream(failingJobs(snapshot).map(({ name, jobs }) => ({ upstream: name, jobs }))),
    sluice_jobs: Object.entries(countJobs(snapshot)).map(([state, value]) => ({
      labels: { state },
      value,
    })),
    sluice_oldest_eligible_job_age_seconds: byQueue('eligible_since'),
    sluice_oldest_throttled_job_age_seconds: byQueue('throttled_since'),
    sluice_oldest_unfinished_job_age_seconds: snapshot.oldest.map(({ upstream, since }) => ({
      labels: { upstream },
      value: Math.max(0, takenAt.getTime() - Date.parse(since)) / 1000,
    })),
    sluice_rate_window_capacity: windows.flatMap(({ name: limit, capacity }) =>
      capacity === null ? [] : [{ labels: { limit }, value: capacity }],
    ),
    sluice_rate_window_remaining: windows.flatMap(({ name: limit, remaining }) =>
      remaining === null ? [] : [{ labels: { limit }, value: remaining }],
    ),
    sluice_cooldown_seconds: names.upstreams.map((upstream) => ({
      labels: { upstream },
      value: Math.max(0, (opensMs.get(upstream) ?? 0) - takenAt.getTime() - ageMs) / 1000,
    })),
    sluice_pace_per_second: [...paces].map(([upstream, value]) => ({ labels: { upstream }, value })),
    sluice_paused: obstacles.flatMap(({ is, kind, name }) =>
      is === 'paused' ? { labels: { kind, name }, value: 1 } : [],
    ),
  };
}
