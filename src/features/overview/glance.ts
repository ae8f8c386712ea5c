/** Builds short lists of queues, upstreams and rate limits for the overview, the most important first. */
import { limitCondition, upstreamCondition } from '../../engine/decisions/reports/condition.ts';
import type { Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { upstreamState, windowState } from '../../engine/decisions/reports/states.ts';
import { instant } from '../advice/problem.ts';
import { type JobGroup, type Snapshot, sum } from '../advice/snapshot.ts';

export const maxShown = 20;

/** Worker processes, their slots, and how many of these are in use. */
export function countWorkers({ workers, running }: Snapshot) {
  return { ...workers, running: running.reduce((slots, { calls }) => slots + calls, 0) };
}

/** All that are paused or have jobs waiting, the fullest first. Ages in seconds; null: no such job. */
export function glanceAtQueues({ waiting, obstacles, takenAt }: Snapshot) {
  const paused = namesOf(
    obstacles.filter(({ is }) => is === 'paused'),
    'queue',
  );
  return [...new Set([...paused, ...waiting.map(({ queue }) => queue)])]
    .map((queue) => {
      const its = waiting.filter((each) => each.queue === queue);
      return {
        queue,
        paused: paused.includes(queue),
        waiting_jobs: sum(its),
        oldest_eligible_age_seconds: oldestAge(its, 'eligible_since', takenAt),
        oldest_throttled_age_seconds: oldestAge(its, 'throttled_since', takenAt),
      };
    })
    .sort((a, b) => b.waiting_jobs - a.waiting_jobs || compare(a.queue, b.queue));
}

/** Upstreams with work or an obstacle. Those in trouble come first, then the busiest. */
export function glanceAtUpstreams({ waiting, running, failures, unreadable = [], ...snapshot }: Snapshot, now: Date) {
  const obstacles = [...snapshot.obstacles, ...unreadable];
  const [waitingOf, runningOf, failedOf] = [waiting, running, failures].map((rows) =>
    grouped<Pick<JobGroup, 'upstream' | 'jobs'>>(rows, 'upstream'),
  );
  const busy = new Set([...failures, ...waiting, ...running].map(({ upstream }) => upstream));
  const cutOff = new Set(failures.filter(({ has_more }) => has_more).map(({ upstream }) => upstream));
  const obstaclesOf = grouped(obstacles, 'name');
  const pausedLimits = obstacles.filter(({ is, kind }) => is === 'paused' && kind === 'limit');
  const isCalm = (row: { state: string; condition: { cause: string | null } }) =>
    row.state === 'open' && row.condition.cause === null;
  return [...new Set([...namesOf(obstacles, 'upstream'), ...busy])]
    .map((upstream) => {
      const its = [...obstaclesOf(''), ...obstaclesOf(upstream)];
      const stops = its.filter((each) => each.is === 'stop' && each.of_account);
      return {
        upstream,
        ...upstreamState(its, upstream, now),
        condition: upstreamCondition([...its, ...pausedLimits], upstream, now),
        stopped_accounts: stops.reduce((accounts, { partitions }) => accounts + partitions, 0),
        waiting_jobs: sum(waitingOf!(upstream)),
        running_jobs: sum(runningOf!(upstream)),
        failed_jobs: sum(failedOf!(upstream)),
        has_more_failed: cutOff.has(upstream),
      };
    })
    .filter((row) => busy.has(row.upstream) || !isCalm(row))
    .sort(
      (a, b) =>
        Number(isCalm(a)) - Number(isCalm(b)) ||
        b.waiting_jobs + b.running_jobs - a.waiting_jobs - a.running_jobs ||
        compare(a.upstream, b.upstream),
    )
    .slice(0, maxShown);
}

/** The fullest first. */
export function glanceAtWindows({ windows, obstacles, waiting, takenAt }: Snapshot, now: Date) {
  const waitingOf = grouped(waiting, 'upstream');
  const free = ({ capacity, remaining }: Snapshot['windows'][number]) =>
    capacity === null || remaining === null ? 1 : remaining / Math.max(1, capacity);
  return windows
    .toSorted((a, b) => free(a) - free(b) || compare(a.name, b.name))
    .slice(0, maxShown)
    .map(({ name, by_partition, upstreams, opens_at, ...level }) => {
      const limit = { name, by_partition, upstreams };
      const state = windowState(obstacles, limit, now);
      // An unused limit may cover only an idle queue of a busy upstream.
      const hasBacklog = level.remaining !== level.capacity && upstreams.some((each) => sum(waitingOf(each)) > 0);
      return {
        limit: name,
        ...level,
        state: state === 'probing' ? 'open' : state,
        condition: limitCondition(obstacles, limit, now, { backlogAt: hasBacklog ? takenAt : null }),
        opens_at: opens_at === 'infinity' ? null : instant(opens_at),
      } as const;
    });
}

/** In seconds; null: no such job waits. */
export function oldestAge(
  waiting: Snapshot['waiting'],
  since: 'eligible_since' | 'throttled_since',
  at: Date,
): number | null {
  const ages = waiting.flatMap(({ [since]: text }) => (text === null ? [] : (at.getTime() - Date.parse(text)) / 1000));
  return ages.length === 0 ? null : Math.max(0, ...ages);
}

function namesOf(obstacles: readonly Obstacle[], kind: Obstacle['kind']): string[] {
  return obstacles.filter((each) => each.kind === kind).map(({ name }) => name);
}

/** A service can have thousands of upstreams, so none may search all rows. */
function grouped<Row>(rows: readonly Row[], field: keyof Row): (value: string) => Row[] {
  const groups = Map.groupBy<unknown, Row>(rows, (row) => row[field]);
  return (value) => groups.get(value) ?? [];
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
