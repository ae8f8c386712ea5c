/**
 * Computes three fields of Sluice's API from the obstacles:
 *
 * - `state` of an upstream, such as `cooling` after a 429.
 * - `state` of a window, such as `exhausted`.
 * - `held_by` of a batch: the response, such as a 401, that has stopped its jobs.
 *
 * The gravest obstacle decides. These fields have fewer values than `condition` (`condition.ts`). An outage, for
 * example, shows here as `cooling` or `probing`. Pure.
 */
import { type CoveringLimit, isOfAccounts, obstaclesOf, obstaclesOverLimit } from './condition.ts';
import type { Obstacle } from './obstacle.ts';
import { statedLimitRule } from './stated-limit.ts';
import { traitsOf } from './traits.ts';

/** The gravest first. */
const upstreamStates = ['paused', 'stopped', 'cooling', 'probing', 'slowed', 'open'] as const;
const windowStates = ['paused', 'cooling', 'probing', 'exhausted', 'open'] as const;
export type UpstreamState = (typeof upstreamStates)[number];
export type WindowState = (typeof windowStates)[number];

export type HeldBy = ReturnType<typeof heldByOf>;
export type Cooldown = Extract<Obstacle, { closed_until: string }>;

export function upstreamState(
  obstacles: readonly Obstacle[],
  name: string,
  now: Date,
): { state: UpstreamState; until: string | null } {
  const own = obstaclesOf(obstacles, 'upstream', name);
  const isSlowed = own.some((each) => stateOf(each, now) === 'slowed');
  // Two obstacles are not shown. Bad credentials of single accounts say nothing about the upstream. And `probing`, the
  // test calls after a pause, gives way to `slowed` once the first test call has a response (`is_answered`).
  const shown = own.filter((each) => !isOfAccounts(each) && !(isSlowed && each.is === 'probing' && each.is_answered));
  const state = gravestOf(upstreamStates, shown, now);
  const until = shown.find((each) => stateOf(each, now) === state)?.until;
  return { state, until: state === 'cooling' && until != null ? new Date(until).toISOString() : null };
}

/** @param isOneWindow the limit counts each account separately, and the obstacles were read for one account */
export function windowState(
  obstacles: readonly Obstacle[],
  limit: CoveringLimit,
  now: Date,
  isOneWindow = false,
): WindowState {
  const cooldown = windowCooldown(obstacles, limit, isOneWindow);
  return gravestOf(windowStates, obstaclesOf(obstacles, 'limit', limit.name).concat(cooldown ?? []), now);
}

/**
 * The cooldown that a rate limit shows. The limit can have its own. It is also paused while all of its upstreams are.
 * If its two upstreams wait until 10:01 and 10:05, that lasts until 10:01. If the limit's own cooldown lasts until
 * 10:03, this returns that one, because it ends later.
 */
export function windowCooldown(
  obstacles: readonly Obstacle[],
  limit: CoveringLimit,
  isOneWindow: boolean,
): Cooldown | null {
  const { own, ofUpstreams } = obstaclesOverLimit(obstacles, limit, isOneWindow);
  const inOrder = (list: readonly Obstacle[]) =>
    list.filter(isCooldown).sort((a, b) => Date.parse(a.closed_until) - Date.parse(b.closed_until));
  const latest = ofUpstreams.flatMap((each) => inOrder(each).slice(-1));
  const ofAll = latest.length === ofUpstreams.length ? inOrder(latest).slice(0, 1) : [];
  return inOrder([...own, ...ofAll]).at(-1) ?? null;
}

function isCooldown(obstacle: Obstacle): obstacle is Cooldown {
  return 'closed_until' in obstacle && (obstacle.is !== 'probing' || obstacle.after_cooldown);
}

/**
 * The field `held_by`: the latest response that has stopped jobs. null: none are stopped. If the response only reports
 * a rate limit, `rule` proposes a rule that makes the jobs wait instead (stated-limit.ts).
 */
export function heldByOf(obstacles: readonly Obstacle[]) {
  const stops = obstacles.filter((each) => each.is === 'stop').filter(({ job_id }) => job_id !== null);
  const [stop] = stops.sort((a, b) => Date.parse(b.since!) - Date.parse(a.since!));
  if (stop === undefined) return null;
  const { name: upstream, status, message } = stop;
  const lane = { reason: 'stopped' as const, upstream, partition_key: stop.partition_keys[0] || null };
  const rule = statedLimitRule(stop.response);
  return {
    ...lane,
    job_id: stop.job_id!,
    status,
    message,
    at: new Date(stop.since!).toISOString(),
    ...(rule && { rule }),
  };
}

function gravestOf<State extends string>(
  states: readonly State[],
  obstacles: readonly Obstacle[],
  now: Date,
): State | 'open' {
  const shown: readonly string[] = obstacles.map((each) => stateOf(each, now));
  return states.find((state) => shown.includes(state)) ?? 'open';
}

function stateOf(obstacle: Obstacle, now: Date): UpstreamState | WindowState {
  const { state = 'open' } = traitsOf(obstacle);
  const isOver = obstacle.until === null || Date.parse(obstacle.until) <= now.getTime();
  return state === 'cooling' && isOver ? 'probing' : state;
}
