/**
 * A definition can come from the config file or through the API. The table `filed_definitions` remembers what the file
 * said, and where the stored definition differs.
 *
 * Suppose that the file gives a rate limit `"limit": 100`, and an operator changes it to 50 through the API. The next
 * start sees from this table that the file was not edited, so the 50 stays. It records the difference, which the log
 * and the overview show. A later change through the API updates or ends a difference, but only a start adds one.
 *
 * A start uses the first functions, which read and write the table. A change through the API calls
 * `reviewDifferences`. Credentials are never stored here: a `CredentialsMark` takes their place.
 */
import { and, eq, gt, isNotNull, isNull, lt, not, or, sql } from 'drizzle-orm';
import type { Queryable } from '../../../db/database.ts';
import { anyOf, orm } from '../../../db/orm.ts';
import { filedDefinitions as filed } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { membersOf } from '../../../system/json/members.ts';
import { withoutChecks } from '../../../system/json/without-checks.ts';
import type { AccountRef } from '../../decisions/credentials/vault.ts';
import {
  accountRefOfFiled,
  compareDefinitions,
  type Difference,
  type FiledKind,
} from '../../decisions/definitions/difference.ts';
import { withoutCredentials } from '../../decisions/definitions/given-credentials.ts';
import { withKeptFields } from '../../decisions/definitions/introduced-issues.ts';
import { accountSchema } from '../../model/definitions/account.ts';
import { readCredentialStates } from './credential-states.ts';
import { asRead } from './write-definitions.ts';

/**
 * A row of the table. It has two versions of the file's entry:
 * - `wanted` is what the file said at the last start, or null if the file has dropped the entry. The stored definition
 *   is compared with this one.
 * - `agreed` is what the file said when a start last applied the entry. It is older than `wanted` if a start has read
 *   an edit of the file without applying it.
 */
export type Filed = typeof filed.$inferSelect;

/**
 * Stands for the credentials of a definition in the file:
 * - a number, such as 2: they equal version 2 of the stored credentials.
 * - `other`: they differ from the stored ones.
 * - null: the file removes the credentials.
 * - undefined: the file does not mention them.
 */
export type CredentialsMark = number | 'other' | null | undefined;

/** A stored definition or account, to be compared with the file. */
export interface Compared {
  readonly definition: object;
  readonly revision: number;
  /** The version of the stored credentials; null: there are none. */
  readonly credentials: number | null;
}

/** The rows of these definitions, by name. */
export async function readFiled(
  client: TransactionClient,
  kind: FiledKind,
  names: readonly string[],
): Promise<Map<string, Filed>> {
  const rows = await orm(client)
    .select()
    .from(filed)
    .where(and(eq(filed.kind, kind), anyOf(filed.name, names)));
  return new Map(rows.map((row) => [row.name, row]));
}

export async function writeFiled(client: TransactionClient, row: Filed): Promise<void> {
  await orm(client)
    .insert(filed)
    .values(row)
    .onConflictDoUpdate({ target: [filed.kind, filed.name], set: row });
}

/**
 * Sets `wanted` to null for the definitions that the file has dropped: all of this kind but `names`. Their rows stay,
 * in case they return to the file.
 */
export async function releaseOthers(
  client: TransactionClient,
  kind: FiledKind,
  names: readonly string[],
): Promise<void> {
  await orm(client)
    .update(filed)
    .set({ wanted: null, difference: null })
    .where(and(eq(filed.kind, kind), isNotNull(filed.wanted), not(anyOf(filed.name, names))));
}

/** The names that the file once had and no longer has. Their definitions may be deleted. */
export async function readReleased(client: TransactionClient, kind: FiledKind): Promise<string[]> {
  const rows = await orm(client)
    .select({ name: filed.name })
    .from(filed)
    .where(and(eq(filed.kind, kind), isNull(filed.wanted)));
  return rows.map(({ name }) => name);
}

/** For a start without a config file. */
export async function forgetDifferences(database: Queryable): Promise<void> {
  await orm(database).update(filed).set({ difference: null }).where(isNotNull(filed.difference));
}

/** The name of an account in `filed_definitions`. */
export function filedNameOf({ upstream, partitionKey }: AccountRef): string {
  return `${upstream}/${partitionKey}`;
}

/**
 * Brings a definition from the file into the form in which the API returns it, without `credentials`.
 * @param stored the stored definition. Some fields keep their stored value if the file omits them
 */
export function fieldsOf(kind: FiledKind, definition: unknown, stored?: object): object {
  const fields = withoutCredentials(definition);
  if (kind === 'accounts') return withoutChecks(accountSchema).parse(fields);
  return asRead(kind, withKeptFields(kind, fields, stored));
}

export function withMark(fields: object, credentials: CredentialsMark): object {
  return credentials === undefined ? fields : { ...fields, credentials };
}

export function markIn(definition: unknown): CredentialsMark {
  return membersOf(definition).credentials as CredentialsMark;
}

/**
 * How the stored definition differs from the file; null: they agree.
 *
 * A config file can state a `revision`, and then overwrites the definitions that have a lower one. So if a definition
 * has the revision 3, the result names 4: with that number in the file, a start would undo the API's change.
 * @param stored undefined: it was deleted through the API, so only this table still has its revision
 */
export function differenceOf(
  kind: FiledKind,
  { name, wanted, revision }: Pick<Filed, 'name' | 'wanted' | 'revision'>,
  stored: Compared | undefined,
): Difference | null {
  if (stored === undefined) return { kind, name, fields: null, revision: revision + 1 };
  const mark = markIn(wanted);
  const fields = compareDefinitions(
    withMark(fieldsOf(kind, wanted, stored.definition), mark),
    withMark(stored.definition, mark === undefined ? undefined : stored.credentials),
  );
  return fields.length === 0 ? null : { kind, name, fields, revision: stored.revision + 1 };
}

/**
 * Updates or ends the recorded difference of a definition, in the transaction that changes it through the API.
 * @param stored the new definition; undefined: deleted
 * @param body the request's body, if the change is a PUT
 */
export async function reviewDifferences(
  client: TransactionClient,
  kind: FiledKind,
  name: string,
  stored: Omit<Compared, 'credentials'> | undefined,
  body?: unknown,
): Promise<void> {
  const row = (await readFiled(client, kind, [name])).get(name);
  if (row !== undefined && row.wanted == null && body !== undefined) {
    // The operator takes over a definition that the file no longer has.
    await orm(client)
      .delete(filed)
      .where(and(eq(filed.kind, kind), eq(filed.name, name)));
    return;
  }
  if (row?.difference == null) return;
  // Only a start has the file's credentials, so nothing here can compare them with new ones from a PUT. Their mark is
  // then dropped, and the comparison leaves credentials out until the next start.
  const putsCredentials = membersOf(body).credentials != null;
  const wanted = putsCredentials ? withoutCredentials(row.wanted) : row.wanted;
  const comparesCredentials = markIn(wanted) !== undefined;
  const credentials = comparesCredentials ? await readCredentialsVersion(client, name) : null;
  const difference = differenceOf(kind, { ...row, wanted }, stored && { ...stored, credentials });
  await writeFiled(client, { ...row, wanted, difference });
}

/** The version of the stored credentials of an upstream or account; null: it has none. */
async function readCredentialsVersion(client: TransactionClient, name: string): Promise<number | null> {
  const [credentials] = await readCredentialStates(client, [accountRefOfFiled(name)]);
  return credentials?.version ?? null;
}

/**
 * Runs when an account or an upstream is deleted. `agreed` may say that the file's credentials are the stored version
 * 2. Versions start again after a DELETE, so a later version 2 could be other credentials. The number is therefore
 * replaced by `other`. An empty partition key means the upstream and all its accounts.
 */
export async function forgetAgreedCredentials(client: TransactionClient, accountRef: AccountRef): Promise<void> {
  const { upstream, partitionKey } = accountRef;
  const ofAccounts = eq(filed.kind, 'accounts');
  const named =
    partitionKey !== ''
      ? and(ofAccounts, eq(filed.name, filedNameOf(accountRef)))
      : or(
          and(eq(filed.kind, 'upstreams'), eq(filed.name, upstream)),
          // All names that begin with `crm/` sort before `crm0`, because `0` is the character after the slash.
          and(ofAccounts, gt(filed.name, `${upstream}/`), lt(filed.name, `${upstream}0`)),
        );
  await orm(client)
    .update(filed)
    .set({ agreed: sql`${filed.agreed} || '{"credentials": "other"}'` })
    .where(and(named, sql`jsonb_typeof(${filed.agreed} -> 'credentials') = 'number'`));
}
