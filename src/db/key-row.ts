/**
 * Builds the SQL that reads one row of `idempotency_keys` by its primary key. Statements that read many keys use it in a
 * lateral join, so that each key costs one index lookup.
 *
 * A plain join can be much slower. If PostgreSQL plans it while the table is almost empty, the plan reads all keys of the
 * tenant. A prepared statement keeps that plan while the table grows. `offset 0` stops PostgreSQL from turning the subquery
 * into such a join.
 */

/**
 * Both arguments are SQL expressions, not values. For example:
 * `from unnest($2::text[]) u (key) cross join lateral ${keyRow('$1', 'u.key')} k`
 */
export function keyRow(tenant: string, key: string): string {
  return `(select * from sluice.idempotency_keys x where x.tenant = ${tenant} and x.key = ${key} offset 0)`;
}
