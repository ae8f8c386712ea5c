/**
 * While a batch is submitted, reads the account that each item's partition key names, and adapts the checks of that
 * item.
 *
 * For example, an item has the partition key `acme`. If that account belongs to another tenant, the rules get
 * `lacksAccount`, and the item is rejected. Otherwise, the account's own content type and sizes of rate limits replace
 * the usual ones. The usual rules come in a `LaneGroup`, which describes one queue at one upstream.
 *
 * One statement serves a whole batch, and none is needed without accounts. It locks the accounts FOR KEY SHARE, so they
 * cannot be deleted before the jobs are stored.
 */
import { column } from '../../../db/column.ts';
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { isIsolated, type WrittenBy } from '../../model/definitions/written-by.ts';
import type { LaneGroup } from '../definitions/lane-groups.ts';
import { type WindowSize, windowSizeJson } from '../windows/account-sizes.ts';

/** Where an item goes. */
export interface ItemDestination {
  readonly group: LaneGroup;
  /** null: the item has no partition key. undefined: its key is invalid. */
  readonly partitionKey: string | null | undefined;
}

interface AccountRow {
  /** null: there is no account. */
  readonly tenant: string | null;
  /** Other upstreams can route calls to this one. These tenants have an account with this key there. null: none has. */
  readonly routedOwners: readonly string[] | null;
  readonly writtenBy: WrittenBy | null;
  readonly contentType: string | null;
  /** null: it has no credentials. */
  readonly credentialsType: string | null;
  /**
   * The sizes of the rate limits for this key, by their names. null: no account with this key has limits of its own.
   */
  readonly sizes: Record<string, WindowSize> | null;
}

/** The rules for each destination. Where no account changes them, they are the object `group` itself. */
export async function withAccountRules(
  client: Queryable,
  tenant: string,
  destinations: ReadonlyArray<ItemDestination | undefined>,
): Promise<Array<LaneGroup | undefined>> {
  // Items with the same group and key share one row of the query. `numberOf` has each item's index in `asked`.
  const asked: ItemDestination[] = [];
  const numbers = new Map<string, number>();
  const numberOf = destinations.map((destination) => {
    if (destination === undefined || !destination.group.dependsOnAccounts || destination.partitionKey === undefined)
      return undefined;
    const name = `${destination.group.id}/${destination.partitionKey ?? ''}`;
    return numbers.getOrInsertComputed(name, () => asked.push(destination) - 1);
  });
  const rows = asked.length === 0 ? [] : await readAccountRows(client, asked);
  const rules = asked.map(({ group }, at) => rulesOf(group, rows[at]!, tenant));
  return numberOf.map((number, at) => (number === undefined ? destinations[at]?.group : rules[number]));
}

function rulesOf(group: LaneGroup, row: AccountRow, tenant: string): LaneGroup {
  const { tenant: owner, routedOwners, contentType, credentialsType, sizes } = row;
  // Without an account, a key is also rejected if only other tenants have it at an upstream that routes calls here. The
  // item would spend their quota.
  const needsAccount = group.requiresAccount || (routedOwners !== null && !routedOwners.includes(tenant));
  // Nothing of another tenant's account may show in the errors of an item.
  if (owner === null ? needsAccount : owner !== tenant) return { ...group, lacksAccount: true };
  const inheritsFields = credentialsType === null && !isIsolated(row) && group.hasBodyCredentials;
  const hasBodyCredentials = credentialsType === 'body' || inheritsFields;
  const own = hasBodyCredentials === group.hasBodyCredentials ? group : { ...group, hasBodyCredentials };
  if (contentType === null && sizes === null && !isIsolated(row)) return own;
  const limits = group.limits.map((limit) => ({ ...limit, ...sizes?.[limit.name] }));
  // An isolated account inherits neither the credentials nor the content type of the upstream.
  return { ...own, contentType: contentType ?? (isIsolated(row) ? null : group.contentType), limits };
}

/** The statement has no EXISTS, because PostgreSQL may answer that with a hash table of all accounts. */
function readAccountRows(client: Queryable, destinations: readonly ItemDestination[]): Promise<AccountRow[]> {
  return client.query<AccountRow>(
    `select a.tenant, a.written_by as "writtenBy", a.credentials_type as "credentialsType",
            case when g.id = any ($3::int[]) and k.partition_key <> ''
                 then (select json_agg(o.tenant) from unnest(${fn}.route_sources(g.upstream)) s (name)
                        cross join lateral (select x.tenant from sluice.accounts x
                                             where x.upstream = s.name and x.partition_key = k.partition_key offset 0) o) end as "routedOwners",
            (select h.value from jsonb_each_text(a.headers) h where lower(h.key) = 'content-type') as "contentType",
            case when (select true from sluice.accounts x where x.partition_key = k.partition_key and x.limits is not null limit 1)
                 then (select json_object_agg(r.name, ${windowSizeJson('r', 'k.partition_key')})
                         from sluice.rate_limits r where r.name = any (g.partition_limits)) end as sizes
       from unnest($1::int[], $2::text[]) with ordinality k (group_id, partition_key, ordinal)
       left join sluice.lane_groups g on g.id = k.group_id
       left join lateral (select x.tenant, x.headers, x.written_by, x.credentials_type from sluice.accounts x
                           where x.upstream = g.upstream and x.partition_key = k.partition_key and k.partition_key <> ''
                             for key share) a on true
      order by k.ordinal`,
    [
      column(destinations.map(({ group }) => group.id)),
      column(destinations.map(({ partitionKey }) => partitionKey ?? '')),
      [...new Set(destinations.filter(({ group }) => group.countsRoutedAccounts).map(({ group }) => group.id))],
    ],
    'find-accounts',
  );
}
