/** Which problems concern only some accounts of an upstream that works. They open a ticket instead of a page. Pure. */
import { isFaultOfService } from '../../engine/model/jobs/connection-failure.ts';
import type { Snapshot } from './read-snapshot.ts';
import type { Problem } from './schemas.ts';

/** The kinds that `fn.signs_of_trouble` knows. */
const kindsOfAccounts: ReadonlyArray<Problem['kind']> = [
  'stopped',
  'cannot_connect',
  'no_token',
  'live_refused',
  'order_blocked',
  'cooling',
];

export function isOfSomeAccounts({ kind, upstream }: Problem, { partial_troubles, obstacles }: Snapshot): boolean {
  const shared = partial_troubles.find((each) => each.upstream === upstream)?.shared;
  if (shared === undefined || !kindsOfAccounts.includes(kind) || shared.includes(kind)) return false;
  if (kind !== 'cannot_connect') return true;
  // The overview shows this problem in place of the upstream's outage.
  if (shared.includes('cooling')) return false;
  return !obstacles.some((each) => each.is === 'unsent' && each.name === upstream && isFaultOfService(each.error));
}
