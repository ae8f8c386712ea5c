/**
 * Stored API keys, and the names of tenants. Only the hashes of keys are stored. Each request reads its key from the database,
 * so after a key was deleted, every replica refuses it. Indexes used: api_keys_pkey, revoked_keys_pkey.
 */

import { and, desc, eq, lt, sql } from 'drizzle-orm';
import type { Database, Queryable } from '../../db/database.ts';
import { isoTime, orm } from '../../db/orm.ts';
import { apiKeys } from '../../db/schema.ts';
import { defaultTenant } from '../../system/access.ts';
import type { ApiKey } from './schemas.ts';

const { id, name, tenant, scopes, hash } = apiKeys;
const fields = { id, name, tenant, scopes, created_at: isoTime(apiKeys.createdAt) };

export async function insertApiKey(database: Queryable, key: typeof apiKeys.$inferInsert): Promise<ApiKey> {
  const [row] = await orm(database).insert(apiKeys).values(key).returning(fields);
  return row!;
}

/** The fields that a request needs. Each request waits for this statement, so it is built once. */
export function knownKeyQuery(database: Database) {
  return orm(database, 'read-known-key')
    .select({ name, tenant, scopes, hash })
    .from(apiKeys)
    .where(eq(id, sql.placeholder('id')))
    .prepare('read-known-key');
}

export async function readApiKey(database: Database, keyId: string): Promise<ApiKey | undefined> {
  const [row] = await orm(database).select(fields).from(apiKeys).where(eq(id, keyId));
  return row;
}

/** Newest first. `next` is the id to pass as `before` for the next page, or null at the end. */
export async function listApiKeys(database: Database, before: string | undefined, limit: number, owner?: string) {
  const keys = await orm(database)
    .select(fields)
    .from(apiKeys)
    .where(and(before === undefined ? undefined : lt(id, before), owner === undefined ? undefined : eq(tenant, owner)))
    .orderBy(desc(id))
    .limit(limit + 1);
  return { items: keys.slice(0, limit), next: keys.length > limit ? keys[limit - 1]!.id : null };
}

/** Long enough for a weekly task to try its key. After that, a leaked key can raise no alert. */
const isRecent = `revoked_at > now() - interval '7 days'`;

/** Returns whether the key existed. */
export async function removeApiKey(database: Database, keyId: string): Promise<boolean> {
  const rows = await database.query(
    `with forgotten as (delete from sluice.revoked_keys where not ${isRecent}),
     removed as (delete from sluice.api_keys where id = $1 returning id, hash)
     insert into sluice.revoked_keys (id, hash) select id, hash from removed returning id`,
    [keyId],
  );
  return rows.length > 0;
}

/** undefined: no key with this id was revoked recently. */
export async function readRevokedHash(database: Database, keyId: string): Promise<Buffer | undefined> {
  const text = `select hash from sluice.revoked_keys where id = $1 and ${isRecent}`;
  return (await database.query<{ hash: Buffer }>(text, [keyId]))[0]?.hash;
}

/**
 * Tenants have no table: a tenant exists while a key, an account or a batch names it. The query reads one entry of
 * batches_newest for each tenant, so its cost does not depend on the number of batches.
 */
const tenantsAfter = `
  with recursive with_batches (name) as (
    (select tenant from sluice.batches where tenant > $1::text order by tenant limit 1)
    union all
    select following.tenant
      from with_batches
     cross join lateral (select tenant from sluice.batches where tenant > with_batches.name order by tenant limit 1) following
  )
  select name
    from ((select name from with_batches limit $2::int)
          union select tenant from sluice.api_keys
          union select tenant from sluice.accounts
          union select $3::text) tenants
   where name > $1::text
   order by name
   limit $2::int`;

/** By name. `next` is the name to pass as `after` for the next page, or null at the end. */
export async function listTenants(
  database: Database,
  after: string | undefined,
  limit: number,
): Promise<{ items: { name: string }[]; next: string | null }> {
  const tenants = await database.query<{ name: string }>(tenantsAfter, [after ?? '', limit + 1, defaultTenant]);
  return { items: tenants.slice(0, limit), next: tenants.length > limit ? tenants[limit - 1]!.name : null };
}
