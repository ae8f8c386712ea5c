/** Adds the present conditions to the rows of a snapshot, which may be some seconds old. */
import type { Database } from '../../db/database.ts';
import { readLimitConditions, readUpstreamConditions } from '../../engine/conditions/read-conditions.ts';
import { glanceAtUpstreams, glanceAtWindows } from './glance.ts';
import type { Problem, ProblemKind } from './problems.ts';
import type { ServiceState } from './service-state.ts';

/** An upstream or a limit with such a problem is not open. */
const closing: ReadonlySet<ProblemKind> = new Set(['stopped', 'cooling', 'paused']);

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
    // A pace does not matter while something graver closes the upstream.
    return now !== undefined && (kind === 'slowed' ? now !== 'slowed' : closing.has(kind) && now === 'open');
  };
  return { upstreams, windows, problems: problems.filter((each) => !hasEnded(each)) };
}
