/** Which problems concern only some accounts of an upstream that works. They open a ticket instead of a page. Pure. */
import { isFaultOfService } from '../../engine/model/jobs/connection-failure.ts';
import { overviewKindOf, type Problem } from '../advice/problem.ts';
import type { OverviewKind } from '../advice/schemas.ts';
import type { Snapshot } from '../advice/snapshot.ts';

/** The kinds that `fn.signs_of_trouble` knows. */
const kindsOfAccounts: readonly OverviewKind[] = [
  'stopped',
  'cannot_connect',
  'no_token',
  'live_refused',
  'order_blocked',
  'cooling',
];

export function isOfSomeAccounts(found: Problem, { partial_troubles, obstacles }: Snapshot): boolean {
  const [kind, { upstream }] = [overviewKindOf(found), found];
  const shared = partial_troubles.find((each) => each.upstream === upstream)?.shared;
  if (shared === undefined || !kindsOfAccounts.includes(kind) || shared.includes(kind)) return false;
  if (kind !== 'cannot_connect') return true;
  // The overview shows this problem in place of the upstream's outage.
  if (shared.includes('cooling')) return false;
  return !obstacles.some((each) => each.is === 'unsent' && each.name === upstream && isFaultOfService(each.error));
}
