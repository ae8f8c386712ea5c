/**
 * Finds and creates groups, such as the queue `default` at `crm`, with the definitions that apply to its jobs
 * (sql/actions/intake.sql).
 *
 * A submission finds the group of each item. It learns whether the queue and the upstream exist, and which rate limits
 * cover them. The first job for such a pair creates its group. Finding a group locks its queue and its upstream FOR KEY
 * SHARE, so they cannot be deleted before the transaction ends.
 */

import type { Database, Queryable } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import {
  inTransaction,
  type PipelinedClient,
  type TransactionClient,
  type TransactionOptions,
} from '../../../db/transaction.ts';
import type { ItemRules } from '../../decisions/items/item-issues.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { definitionNamePattern } from '../../model/definitions/field-forms.ts';

/** A queue at an upstream. */
export interface LaneGroupKey {
  readonly queue: string;
  readonly upstream: string;
}

export interface LaneGroup extends ItemRules {
  /** null: there is no group yet. */
  readonly id: number | null;
  readonly requiresAccount: boolean;
  /** The upstream has an account, or states `accounts`. */
  readonly hasAccounts: boolean;
  /** The upstream also takes requests through Sluice's gateway, whose callers wait for the response. */
  readonly isGateway: boolean;
  readonly routes: Upstream['routes'];
  /**
   * Other upstreams have `routes` that count some of their calls under this upstream's limits. Under a limit with
   * `by_partition`, each account of those upstreams then has its own counter.
   */
  readonly countsRoutedAccounts: boolean;
  /** Whether the rules for an item can depend on its partition key (rules-of-accounts.ts). */
  readonly dependsOnAccounts: boolean;
}

/** In the order of `keys`. */
export async function findLaneGroups(
  client: Queryable,
  keys: readonly LaneGroupKey[],
  { locks = true } = {},
): Promise<LaneGroup[]> {
  if (keys.length === 0) return [];
  const groups = await selectValue<object[]>(
    client,
    `${fn}.find_lane_groups($1, $2, $3)`,
    [...namesOfGroups(keys), locks],
    'find-lane-groups',
  );
  return readLaneGroups(keys, groups);
}

/** The first two arguments of `fn.find_lane_groups`. */
export function namesOfGroups(keys: readonly LaneGroupKey[]): [queues: string[], upstreams: string[]] {
  return [keys.map(({ queue }) => legal(queue)), keys.map(({ upstream }) => legal(upstream))];
}

/** @param found the result of `fn.find_lane_groups` */
export function readLaneGroups(keys: readonly LaneGroupKey[], found: readonly object[]): LaneGroup[] {
  return keys.map(({ queue, upstream }, at) => ({ ...found[at], queue, upstream }) as LaneGroup);
}

/** A key for maps, such as `default/crm`. It is unique, because the names of queues and upstreams have no slash. */
export function groupName({ queue, upstream }: LaneGroupKey): string {
  if (queue !== lastNamed.queue || upstream !== lastNamed.upstream)
    lastNamed = { queue, upstream, name: `${queue}/${upstream}` };
  return lastNamed.name;
}

/**
 * The last result of `groupName`. The items of a batch usually share their group, and a Map looks up the same string
 * faster than a new one, which it must hash first.
 */
let lastNamed = { queue: '', upstream: '', name: '/' };

/** Replaces an illegal name by the empty one, which matches nothing. PostgreSQL would refuse a name with NUL. */
const legal = (name: string) => (definitionNamePattern.test(name) ? name : '');

/** Thrown by work in `withLaneGroups`. */
export class LaneGroupsMissing extends Error {
  readonly keys: readonly LaneGroupKey[];
  constructor(keys: readonly LaneGroupKey[]) {
    super('lane groups are missing');
    this.keys = keys;
  }
}

/**
 * Runs `work` in a transaction. If it throws `LaneGroupsMissing`, this creates the groups in a separate transaction and
 * runs `work` again. Changes of definitions must wait for a transaction that creates a group, and `work` can take long,
 * as when it stores a large batch.
 */
export async function withLaneGroups<T>(
  database: Database,
  work: (client: PipelinedClient) => Promise<T>,
  options?: TransactionOptions,
): Promise<T> {
  while (true) {
    try {
      return await inTransaction(database, work, options);
    } catch (error) {
      if (!(error instanceof LaneGroupsMissing)) throw error;
      await makeLaneGroups(database, error.keys);
    }
  }
}

/** Creates the groups that are missing. */
export async function makeLaneGroups(client: Queryable, keys: readonly LaneGroupKey[]): Promise<void> {
  await client.query(`select ${fn}.make_lane_groups($1, $2)`, [
    keys.map(({ queue }) => queue),
    keys.map(({ upstream }) => upstream),
  ]);
}

/** The ids of these groups. Creates missing ones. null: the queue or the upstream does not exist. */
export async function ensureLaneGroups(
  client: TransactionClient,
  keys: readonly LaneGroupKey[],
): Promise<readonly (number | null)[]> {
  const groups = await findOrMakeLaneGroups(client, keys);
  return groups.map(({ id, queueExists, upstreamExists }) => (queueExists && upstreamExists ? id : null));
}

export async function findOrMakeLaneGroups(client: Queryable, keys: readonly LaneGroupKey[]): Promise<LaneGroup[]> {
  const groups = await findLaneGroups(client, keys);
  if (!groups.some(isMissing)) return groups;
  await makeLaneGroups(client, groups.filter(isMissing));
  return findLaneGroups(client, keys);
}

/** Whether the group does not exist but can be created. */
export function isMissing({ id, queueExists, upstreamExists }: LaneGroup): boolean {
  return id === null && queueExists && upstreamExists;
}
