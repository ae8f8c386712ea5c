/**
 * Copies accounts and credentials into the database of another cell. Sealed values stay sealed, so that cell needs the same keys.
 *
 * A provider may revoke a grant whose refresh token two cells use. So credentials with a refresh token are moved, and only from a
 * paused upstream. The cell that does not have them stores an empty value, with which it neither calls nor fetches.
 */
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';

const pageRows = 500;

export interface CopiedAccounts {
  /** Rows, including those with the credentials of an upstream itself. */
  copied: number;
  /** Refresh tokens that only the other cell has now. */
  moved: number;
  /** Refresh tokens that stay, because their upstream is not paused or they are being used for a fetch. */
  kept: number;
}

interface Row {
  readonly key: string;
  readonly account: object;
  readonly hasGrant: boolean;
  readonly isElsewhere: boolean;
}

/** What the other cell has changed later stays as it is. A text says why nothing was copied. */
export async function copyAccounts(
  from: Database,
  to: Database,
  upstreams: readonly string[],
): Promise<CopiedAccounts | string> {
  const counts: CopiedAccounts = { copied: 0, moved: 0, kept: 0 };
  const withAccounts = await from.query<{ name: string }>(
    'select name from unnest($1::text[]) name where exists (select from sluice.accounts a where a.upstream = name)',
    [[...new Set(upstreams)]],
  );
  for (const { name } of withAccounts) {
    const [here, there] = [(await accessOf(from, name))!, await accessOf(to, name)];
    if (there === undefined) return `the other cell has no upstream ${name}; create it there with "paused": true`;
    const differs = `the upstream ${name} differs in the other cell`;
    // Otherwise a text that a customer has typed could be a secret there.
    if (here.secrets !== there.secrets) return `${differs}; set "account_secrets": ${here.secrets} there`;
    // Otherwise a misspelt account would be called there with the upstream's credentials.
    if (here.accounts !== null && there.accounts === null)
      return `${differs}; set "accounts": "${here.accounts}" there`;
  }
  for (const { name } of withAccounts) {
    let after: string | null = null;
    do after = await copyPage(from, to, name, after, counts);
    while (after !== null);
  }
  return counts;
}

interface Access {
  readonly accounts: string | null;
  /** `account_secrets` as JSON text, in alphabetical order. */
  readonly secrets: string;
}

/** undefined: the cell has no such upstream. */
async function accessOf(cell: Database, upstream: string): Promise<Access | undefined> {
  const [row] = await cell.query<{ names: string[]; accounts: string | null }>(
    `select definition -> 'account_secrets' as names, definition ->> 'accounts' as accounts
       from sluice.upstreams where name = $1`,
    [upstream],
  );
  return row && { accounts: row.accounts, secrets: JSON.stringify([...new Set(row.names)].sort()) };
}

/**
 * Locks the rows until the other cell has them, so no fetch begins meanwhile. After a crash in between, both cells have a refresh
 * token, but this one is paused, and the next run ends the move. Returns the last key; null: there was no row.
 */
async function copyPage(from: Database, to: Database, upstream: string, after: string | null, counts: CopiedAccounts) {
  const { rows, moved } = await inTransaction(from, async (client) => {
    const rows = await client.query<Row>(
      `select partition_key as key, to_jsonb(a) as account, coalesce(credentials = '', false) as "isElsewhere",
              coalesce(credentials_type = 'oauth2_refresh_token' and credentials <> '', false) as "hasGrant"
         from sluice.accounts a where upstream = $1 and ($2::text is null or partition_key > $2)
        order by partition_key limit ${pageRows} for no key update`,
      [upstream, after],
    );
    const moved = await client.query<{ partition_key: string; refresh_token: string | null }>(
      `delete from sluice.tokens t where t.ctid = any (array(
         select x.ctid from sluice.tokens x where x.upstream = $1 and x.partition_key = any ($2) and x.lease_id is null
            and (select (u.definition ->> 'paused')::boolean from sluice.upstreams u where u.name = $1) for update skip locked))
       returning partition_key, refresh_token::text`,
      [upstream, rows.filter(({ hasGrant }) => hasGrant).map(({ key }) => key)],
    );
    const keys = new Set(moved.map(({ partition_key }) => partition_key));
    const copies = rows
      .filter(({ isElsewhere }) => !isElsewhere)
      .map(({ key, account, hasGrant }) => (hasGrant && !keys.has(key) ? { ...account, credentials: '' } : account));
    await writeCopies(to, upstream, copies, moved);
    await client.query(
      `update sluice.accounts set credentials = '', credentials_version = credentials_version + 1
        where upstream = $1 and partition_key = any ($2)`,
      [upstream, [...keys]],
    );
    return { rows, moved: moved.length };
  });
  counts.copied += rows.filter(({ isElsewhere }) => !isElsewhere).length;
  counts.moved += moved;
  counts.kept += rows.filter(({ hasGrant }) => hasGrant).length - moved;
  return rows.at(-1)?.key ?? null;
}

function writeCopies(to: Database, upstream: string, copies: readonly object[], tokens: readonly object[]) {
  return inTransaction(to, async (client) => {
    const copied = 'jsonb_populate_recordset(null::sluice.accounts, $1)';
    const json = JSON.stringify(copies);
    await client.query(
      `insert into sluice.accounts as a (upstream, partition_key, tenant, base_url, headers, limits, updated_at)
       select upstream, partition_key, tenant, base_url, headers, limits, updated_at from ${copied}
           on conflict (upstream, partition_key) do update
          set (tenant, base_url, headers, limits, updated_at) =
              (excluded.tenant, excluded.base_url, excluded.headers, excluded.limits, excluded.updated_at)
        where a.updated_at < excluded.updated_at`,
      [json],
    );
    await copyWriters(client, json);
    const changed = await client.query<{ key: string }>(
      `update sluice.accounts a
          set credentials_type = c.credentials_type, credentials = c.credentials, credentials_version = a.credentials_version + 1
         from ${copied} c
        where (a.upstream, a.partition_key) = (c.upstream, c.partition_key) and a.credentials is distinct from c.credentials
          and (a.updated_at = c.updated_at
               or a.credentials = '' and (a.written_by is null or c.written_by is not null and a.tenant = c.tenant))
       returning a.partition_key as key`,
      [json],
    );
    const keys = changed.map(({ key }) => key);
    await client.query(`select ${fn}.credentials_changed($1, key) from unnest($2::text[]) key`, [upstream, keys]);
    // Also if the cell has credentials of its own: they may name a refresh token that the provider has replaced since.
    await client.query(
      `update sluice.tokens t set refresh_token = c.refresh_token from jsonb_populate_recordset(null::sluice.tokens, $2) c
        where t.upstream = $1 and t.partition_key = c.partition_key and t.refresh_token is null`,
      [upstream, JSON.stringify(tokens)],
    );
  });
}

/**
 * Without this mark, the account of an application would get the upstream's secrets in the other cell. With an outdated one, an
 * application could read and patch what an operator has written.
 */
async function copyWriters(client: TransactionClient, json: string): Promise<void> {
  await client.query(
    `update sluice.accounts a set written_by = case when a.updated_at = c.updated_at then c.written_by else 'both' end
       from jsonb_populate_recordset(null::sluice.accounts, $1) c
      where (a.upstream, a.partition_key) = (c.upstream, c.partition_key) and a.written_by is distinct from c.written_by
        and (a.updated_at = c.updated_at or a.credentials = '' and c.written_by is not null)`,
    [json],
  );
}
