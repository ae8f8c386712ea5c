/**
 * Decides what the config file does to one definition or account, and records it. The file never undoes a change by an operator
 * unless it has a higher revision. A definition counts as changed if it is not what it was when it last agreed with the file.
 */
import { isDeepStrictEqual } from 'node:util';
import type { TransactionClient } from '../../db/transaction.ts';
import type { AccountRef, Vault } from '../../engine/decisions/credentials/vault.ts';
import { compareDefinitions, type Difference, type FiledKind } from '../../engine/decisions/definitions/difference.ts';
import type { GivenCredentials } from '../../engine/decisions/definitions/given-credentials.ts';
import { openCredentials } from '../../engine/io/credentials/store-credentials.ts';
import { type CredentialState, readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import {
  type Compared,
  type CredentialsMark,
  differenceOf,
  type Filed,
  fieldsOf,
  markIn,
  withMark,
  writeFiled,
} from '../../engine/io/definitions/filed-definitions.ts';

export type Fate = 'created' | 'overwritten' | 'kept';

export interface FileEntry {
  readonly kind: FiledKind;
  readonly name: string;
  /** The fields in the file, as a read would return them. */
  readonly fields: object;
  readonly stored: Omit<Compared, 'credentials'> | undefined;
  readonly filed: Filed | undefined;
  /** undefined: this kind has none. */
  readonly credentials?:
    | { readonly accountRef: AccountRef; readonly given: GivenCredentials; readonly stored: CredentialState | null }
    | undefined;
  write(revision: number): Promise<unknown>;
}

export interface AppliedEntry {
  readonly fate: Fate;
  /** Whether it was written with other values than it had. */
  readonly changed: boolean;
  /** How the definition that is kept differs from the file. */
  readonly difference: Difference | null;
}

/** @param fileRevision undefined: the file has none */
export async function applyEntry(
  client: TransactionClient,
  vault: Vault | undefined,
  fileRevision: number | undefined,
  entry: FileEntry,
): Promise<AppliedEntry> {
  const { kind, name, fields, filed, credentials } = entry;
  const stored = entry.stored && { ...entry.stored, credentials: credentials?.stored?.version ?? null };
  const revision = Math.max(fileRevision ?? 0, (stored ?? filed)?.revision ?? 0);
  let mark = markOf(entry, vault);
  const found = differenceOf(kind, { name, wanted: withMark(fields, mark), revision }, stored);
  const fate = fateOf(entry, fileRevision, stored, found !== null);
  if (fate !== 'kept') {
    await entry.write(revision);
    if (mark === 'other') mark = (await readCredentialStates(client, [credentials!.accountRef]))[0]!.version;
  }
  const difference = fate === 'kept' ? found : null;
  const agreed =
    difference === null ? withMark(fields, mark === undefined ? markIn(filed?.agreed) : mark) : (filed?.agreed ?? null);
  const row = { kind, name, agreed, wanted: withMark(fields, mark), revision, difference };
  if (!areEqual(row, filed)) await writeFiled(client, row);
  return { fate, changed: fate !== 'kept' && found !== null, difference };
}

/** Compares the credentials in memory, so that nothing that is derived from them is stored. */
function markOf({ credentials }: FileEntry, vault: Vault | undefined): CredentialsMark {
  if (credentials?.given == null) return credentials?.given as null | undefined;
  const { accountRef, given, stored } = credentials;
  if (stored === null || vault === undefined) return 'other';
  return isDeepStrictEqual(openCredentials(vault, stored.sealed, accountRef), given) ? stored.version : 'other';
}

function fateOf(
  { kind, filed, credentials }: FileEntry,
  revision: number | undefined,
  stored: Compared | undefined,
  differs: boolean,
): Fate {
  if (stored === undefined) {
    const staysDeleted = filed?.wanted != null && (revision ?? 0) <= filed.revision;
    return staysDeleted ? 'kept' : 'created';
  }
  // The queue `default` of a new database has the revision -1, so every file overwrites it.
  if (stored.revision < (revision ?? 0)) return 'overwritten';
  const isUntouched =
    filed?.agreed != null &&
    areEqual(fieldsOf(kind, filed.agreed), stored.definition) &&
    (credentials?.given === undefined || (markIn(filed.agreed) ?? null) === stored.credentials);
  return revision === undefined && differs && isUntouched ? 'overwritten' : 'kept';
}

function areEqual(a: unknown, b: unknown): boolean {
  return compareDefinitions(a, b).length === 0;
}
