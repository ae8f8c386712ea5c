/**
 * Stores what the config file has said about each definition, and how it differs from the stored one. A start finds the
 * differences. A later change through the API updates or ends them, and adds none.
 */
import { and, eq, isNotNull, not } from 'drizzle-orm';
import type { Queryable } from '../../db/database.ts';
import { anyOf, orm } from '../../db/orm.ts';
import { filedDefinitions as filed } from '../../db/schema.ts';
import type { TransactionClient } from '../../db/transaction.ts';
import type { DefinitionKind } from '../../engine/definitions/definitions.ts';
import { compareDefinitions, type Difference } from '../../engine/definitions/difference.ts';
import { asRead, type Stored } from '../../engine/definitions/stored-definitions.ts';

export type Filed = typeof filed.$inferSelect;

/** By name. */
export async function readFiled(
  client: TransactionClient,
  kind: DefinitionKind,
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

/** Notes that the file has only these names of a kind. The others keep `agreed`, in case they return to the file. */
export async function releaseOthers(
  client: TransactionClient,
  kind: DefinitionKind,
  names: readonly string[],
): Promise<void> {
  await orm(client)
    .update(filed)
    .set({ wanted: null, difference: null })
    .where(and(eq(filed.kind, kind), isNotNull(filed.wanted), not(anyOf(filed.name, names))));
}

/** For a start without a config file. */
export async function forgetDifferences(database: Queryable): Promise<void> {
  await orm(database).update(filed).set({ difference: null }).where(isNotNull(filed.difference));
}

/** null: the file and the stored definition agree. @param stored undefined: deleted */
export function differenceOf(
  kind: DefinitionKind,
  { name, wanted, revision }: Pick<Filed, 'name' | 'wanted' | 'revision'>,
  stored: Stored | undefined,
): Difference | null {
  if (stored === undefined) return { kind, name, fields: null, revision: revision + 1 };
  const fields = compareDefinitions(asRead(kind, wanted), stored.definition);
  return fields.length === 0 ? null : { kind, name, fields, revision: stored.revision + 1 };
}

/** Runs in the transaction of a change through the API. @param stored the new definition; undefined: deleted */
export async function reviewDifferences(
  client: TransactionClient,
  kind: DefinitionKind,
  name: string,
  stored: Stored | undefined,
): Promise<void> {
  const row = (await readFiled(client, kind, [name])).get(name);
  if (row?.difference == null) return;
  const difference = differenceOf(kind, row, stored);
  await writeFiled(client, { ...row, difference, agreed: difference === null ? row.wanted : row.agreed });
}
