/**
 * Lists the accounts that cannot send before the others (sql/reports/troubled-accounts.sql). An account with one bad job and
 * little other work can also be listed as `failing`.
 */
import type { z } from 'zod';
import type { Queryable } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { readAccounts, type StoredAccount } from '../../engine/io/accounts/stored-accounts.ts';
import type { troubleSchema } from './schemas.ts';

type AccountTrouble = z.output<typeof troubleSchema>;

/** The last account of a page. The first page begins after the empty key, among the troubled accounts. */
export type TroubleCursor = [key: string, isTroubled: boolean];

interface TroubleQuery {
  /** undefined: the other accounts follow the troubled ones. */
  readonly trouble: 'refused' | 'any' | undefined;
  readonly after: TroubleCursor;
  readonly limit: number;
}

/** @param tenant undefined: all tenants */
export async function pageByTrouble(
  database: Queryable,
  upstream: string,
  { trouble, after: [after, isAfterTroubled], limit }: TroubleQuery,
  tenant: string | undefined,
): Promise<{ items: Array<StoredAccount & { trouble: AccountTrouble | null }>; next: TroubleCursor | null }> {
  const rows = await database.query<{ partitionKey: string; trouble: AccountTrouble | null }>(
    `select * from ${fn}.troubled_accounts_first($1, $2, $3, $4, $5, $6, $7)`,
    [upstream, trouble === 'refused', trouble === undefined, isAfterTroubled, after, limit + 1, tenant ?? null],
  );
  const page = rows.slice(0, limit);
  const keys = page.map(({ partitionKey }) => partitionKey);
  const stored = new Map((await readAccounts(database, upstream, keys)).map((each) => [each.partitionKey, each]));
  // An account may have been deleted, or given to another tenant, between the two statements.
  const items = page.flatMap((row) => {
    const account = stored.get(row.partitionKey);
    return account && (tenant === undefined || account.definition.tenant === tenant) ? [{ ...account, ...row }] : [];
  });
  const last = rows.length > limit ? page.at(-1)! : null;
  return { items, next: last && [last.partitionKey, last.trouble !== null] };
}
