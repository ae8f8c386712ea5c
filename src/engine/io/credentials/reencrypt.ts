/**
 * Completes the rotation of the encryption key. The operator puts a new key first in the list of keys. This file then
 * encrypts all stored credentials and OAuth tokens again under that key, so the old keys can be removed.
 *
 * It locks few rows at a time and skips locked ones, so it can run beside PUTs and refreshes of tokens. The version of
 * the credentials stays the same, so no new token is fetched, and jobs that a 401 has stopped stay stopped.
 */

import type { Database } from '../../../db/database.ts';
import { selectPlan } from '../../../db/plans.ts';
import { inTransaction } from '../../../db/transaction.ts';
import type { Clock } from '../../../system/clock.ts';
import { type AccountRef, keyIdOf, labelBytes, type Vault } from '../../decisions/credentials/vault.ts';

const sealedColumns = [
  { table: 'accounts', column: 'credentials' },
  { table: 'tokens', column: 'access_token' },
  { table: 'tokens', column: 'refresh_token' },
] as const;
type SealedColumn = (typeof sealedColumns)[number];

/** Claims that need a row wait while its page is sealed. */
const pageRows = 200;
/** Later passes find the rows that were locked. */
const maxPasses = 3;
const pauseMs = 200;

export interface Reencrypted {
  readonly sealed: number;
  /** Values that are still under another key than the first. `isKnown`: the vault has that key. */
  readonly left: readonly { readonly keyId: string; readonly values: number; readonly isKnown: boolean }[];
}

/** The vault must have a key. */
export async function reencrypt(database: Database, vault: Vault, clock: Clock): Promise<Reencrypted> {
  let sealed = 0;
  for (let pass = 1; ; pass += 1) {
    for (const column of sealedColumns) sealed += await sealColumn(database, vault, column);
    const left = await countLeft(database, vault);
    if (pass === maxPasses || !left.some(({ isKnown }) => isKnown)) return { sealed, left };
    await clock.sleep(pauseMs);
  }
}

async function sealColumn(database: Database, vault: Vault, { table, column }: SealedColumn): Promise<number> {
  let count = 0;
  let last: AccountRef = { upstream: '', partitionKey: '' };
  while (true) {
    const page = await inTransaction(database, async (client) => {
      // The planner cannot know how many rows have an old key, and may read the whole table for each page.
      await client.query(selectPlan('lookups', 'no_sorts'));
      // A sealed value begins with a *label* that names its key. This reads the values under all keys but the first.
      const rows = await client.query<AccountRef & { sealed: Buffer }>(
        `select upstream, partition_key as "partitionKey", ${column} as sealed from sluice.${table}
          where (upstream, partition_key) > ($1, $2) and substring(${column} for ${labelBytes}) = any ($3)
          order by upstream, partition_key limit ${pageRows} for no key update skip locked`,
        [last.upstream, last.partitionKey, vault.labels.slice(1)],
      );
      const fresh = rows.flatMap((row) => {
        const text = vault.open(row.sealed, row);
        return text === undefined ? [] : [{ ...row, sealed: vault.seal(text, row) }];
      });
      await client.query(
        `update sluice.${table} x set ${column} = n.sealed from unnest($1::text[], $2::text[], $3::bytea[]) n (upstream, key, sealed)
          where x.upstream = n.upstream and x.partition_key = n.key`,
        (['upstream', 'partitionKey', 'sealed'] as const).map((field) => fresh.map((row) => row[field])),
      );
      return { last: rows.at(-1), count: fresh.length };
    });
    if (page.last === undefined) return count;
    last = page.last;
    count += page.count;
  }
}

/**
 * Counts the values under other keys than the first. It skips empty values, which stand for credentials that only
 * another database has (deploy/cells/README.md).
 */
async function countLeft(database: Database, vault: Vault): Promise<Reencrypted['left']> {
  const values = sealedColumns.map(({ table, column }) => `select ${column} as sealed from sluice.${table}`);
  const rows = await database.query<{ label: Buffer; count: number }>(
    `select substring(sealed for ${labelBytes}) as label, count(*)::int from (${values.join(' union all ')}) x
      where sealed <> '' and substring(sealed for ${labelBytes}) <> $1 group by 1 order by 1`,
    [vault.labels[0]],
  );
  return rows.map(({ label, count }) => ({
    keyId: keyIdOf(label),
    values: count,
    isKnown: vault.labels.some((known) => known.equals(label)),
  }));
}
