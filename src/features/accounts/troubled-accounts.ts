/** Lists the accounts that cannot send before the others (sql/reports/troubled-accounts.sql). */
import type { z } from 'zod';
import { fn } from '../../db/functions.ts';
import { readAccounts, type StoredAccount } from '../../engine/accounts/stored-accounts.ts';
import { type DefinitionDependencies, getDefinition } from '../definitions/manage-definitions.ts';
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

/** Throws ProblemError `not_found` for an unknown upstream. */
export async function pageByTrouble(
  deps: DefinitionDependencies,
  upstream: string,
  { trouble, after: [after, isAfterTroubled], limit }: TroubleQuery,
): Promise<{ items: Array<StoredAccount & { trouble: AccountTrouble | null }>; next: TroubleCursor | null }> {
  await getDefinition(deps, 'upstreams', upstream);
  const rows = await deps.database.query<{ partitionKey: string; trouble: AccountTrouble | null }>(
    `select * from ${fn}.troubled_accounts_first($1, $2, $3, $4, $5, $6)`,
    [upstream, trouble === 'refused', trouble === undefined, isAfterTroubled, after, limit + 1],
  );
  const page = rows.slice(0, limit);
  const keys = page.map(({ partitionKey }) => partitionKey);
  const stored = new Map((await readAccounts(deps.database, upstream, keys)).map((each) => [each.partitionKey, each]));
  // An account may have been deleted between the two statements.
  const items = page.flatMap((row) =>
    stored.has(row.partitionKey) ? [{ ...stored.get(row.partitionKey)!, ...row }] : [],
  );
  const last = rows.length > limit ? page.at(-1)! : null;
  return { items, next: last && [last.partitionKey, last.trouble !== null] };
}
