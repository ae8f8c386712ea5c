/** Adds the present conditions to the rows of a snapshot, which may be some seconds old. */
import type { Database } from '../../db/database.ts';
import type { Condition } from '../../engine/conditions/condition.ts';
import { readLimitConditions, readUpstreamConditions } from '../../engine/conditions/read-conditions.ts';
import { glanceAtUpstreams, glanceAtWindows } from './glance.ts';
import type { Problem, ProblemKind } from './problems.ts';
import type { ServiceState } from './service-state.ts';

/** The states in which a problem of this kind can still hold. A graver state hides a milder one. */
const holdsIn: Partial<Record<ProblemKind, (state: Condition['state']) => boolean>> = {
  paused: (state) => state === 'paused',
  stopped: (state) => state === 'paused' || state === 'stopped',
  cooling: (state) => state !== 'open',
  // A pace does not matter while something graver closes the upstream.
  slowed: (state) => state === 'slowed',
};

/** Also leaves out the problems that have ended since the snapshot. @param database null: it cannot be used */
export async function withConditions(database: Database | null, state: ServiceState, problems: readonly Problem[]) {
  const [upstreamRows, windowRows] = [glanceAtUpstreams(state), glanceAtWindows(state)];
  const names = upstreamRows.map(({ upstream }) => upstream);
  const limits = windowRows.map(({ limit }) => ({ limit, partitionKey: null }));
  const ofUpstreams = database === null ? [] : await readUpstreamConditions(database, names);
  const ofLimits = database === null ? [] : await readLimitConditions(database, limits);
  const upstreams = upstreamRows.map((row, at) => ({ ...row, condition: ofUpstreams[at] ?? null }));
  const windows = windowRows.map((row, at) => ({ ...row, condition: ofLimits[at] ?? null }));
  const hasEnded = ({ kind, upstream, limit }: Problem) => {
    const row = upstreams.find((each) => each.upstream === upstream) ?? windows.find((each) => each.limit === limit);
    const now = row?.condition?.state;
    return now !== undefined && holdsIn[kind]?.(now) === false;
  };
  return { upstreams, windows, problems: problems.filter((each) => !hasEnded(each)) };
}
