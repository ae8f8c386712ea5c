/**
 * Applies a JSON merge patch (RFC 7396) to a definition or an account, and leaves the check of the result to the caller. It differs
 * from the RFC in these points:
 * - Where null is a value of a field, such as `idempotency_header`, a patch stores it. The default would mean the opposite.
 * - A new `type` of credentials drops the stored members that this type lacks, because no response names them.
 * - A new `algorithm` of a rate limit drops the stored fields that this algorithm refuses, such as `calendar`.
 * - null for an unknown field stays in the result, so that the check reports the typo.
 */
import { z } from 'zod';
import type { Queryable } from '../../db/database.ts';
import { type Credentials, credentialsSchema } from '../../engine/decisions/credentials/schema.ts';
import { type AccountRef, Vault } from '../../engine/decisions/credentials/vault.ts';
import { openCredentials } from '../../engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import { rateLimitSchema } from '../../engine/model/definitions/definitions.ts';
import { algorithmNames, foreignFieldsOf } from '../../engine/model/windows/rate-window.ts';
import type { Issue } from '../../system/errors.ts';
import { isObject, membersOf } from '../../system/json/members.ts';

export const mergePatchType = 'application/merge-patch+json';

const fieldsOfType = new Map<unknown, string[]>(
  credentialsSchema.options.map(({ shape }) => [shape.type.value, Object.keys(shape)]),
);
const credentialFields = [...fieldsOfType.values()].flat();

/**
 * The body of the PUT that has the effect of the patch. It has `credentials` only if the patch names them.
 * @param stored the credentials as they were given, so without a rotated refresh token; undefined: none
 */
export function applyPatch(
  { shape }: z.ZodObject,
  definition: object,
  stored: Credentials | undefined,
  patch: unknown,
): unknown {
  if (!isObject(patch)) return patch;
  const { credentials, ...fields } = patch;
  const removable = Object.keys(shape).filter((field) => !z.safeParse(shape[field], null).success);
  return {
    ...merged(definition, fields, removable),
    ...(credentials !== undefined && { credentials: patchedCredentials(stored, credentials) }),
  };
}

export function patchLimit(stored: object, patch: unknown): unknown {
  const algorithm = algorithmNames.find((name) => name === membersOf(patch).algorithm);
  const refused = algorithm === undefined ? [] : foreignFieldsOf(algorithm);
  const kept = Object.entries(stored).filter(([field]) => !refused.includes(field));
  return applyPatch(rateLimitSchema, Object.fromEntries(kept), undefined, patch);
}

function patchedCredentials(stored: Credentials | undefined, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const fields = fieldsOfType.get(patch.type ?? stored?.type) ?? [];
  const kept = Object.entries(stored ?? {}).filter(([field]) => fields.includes(field));
  return merged(Object.fromEntries(kept), patch, credentialFields);
}

/** @param removable the members that null removes; undefined: all */
function merged(target: unknown, patch: object, removable?: readonly string[]): object {
  // A Map, because a header can have the name `constructor`.
  const members = new Map(isObject(target) ? Object.entries(target) : []);
  for (const [name, value] of Object.entries(patch)) {
    if (value === null && (removable?.includes(name) ?? true)) members.delete(name);
    else members.set(name, isObject(value) ? merged(members.get(name), value) : value);
  }
  return Object.fromEntries(members);
}

interface CredentialsToPatch {
  /** undefined: none are stored, the patch does not need them, or no key opens them. */
  readonly credentials: Credentials | undefined;
  /** Adds the reason why values are missing, if no key opens the stored ones. */
  readonly explain: (issues: Issue[]) => Issue[];
}

export async function readCredentialsToPatch(
  database: Queryable,
  { vault = new Vault([]) }: { readonly vault?: Vault | undefined },
  accountRef: AccountRef,
  patch: unknown,
): Promise<CredentialsToPatch> {
  const [state] = isObject(membersOf(patch).credentials) ? await readCredentialStates(database, [accountRef]) : [];
  const credentials = state ? openCredentials(vault, state.sealed, accountRef) : undefined;
  const explain = (issues: Issue[]): Issue[] => {
    if (!state || credentials || !issues.some(({ pointer }) => pointer?.startsWith('/credentials/'))) return issues;
    const message = vault.whyClosed(state.sealed, 'send them complete');
    return [{ pointer: '/credentials', code: 'invalid', message }, ...issues];
  };
  return { credentials, explain };
}

/** Describes the members of a merge patch: they have no defaults, and each may be missing or null. */
export function membersOfPatch({ shape }: z.ZodObject): Record<string, z.ZodType> {
  return Object.fromEntries(
    Object.entries<z.ZodType>(shape).map(([name, member]) => [
      name,
      patchOf(member).nullable().optional().meta({ description: member.description }),
    ]),
  );
}

function patchOf(schema: z.ZodType): z.ZodType {
  if (schema instanceof z.ZodDefault || schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) {
    return patchOf(schema.unwrap() as z.ZodType);
  }
  if (schema instanceof z.ZodRecord) return z.record(schema.keyType, patchOf(schema.valueType as z.ZodType).nullable());
  return schema instanceof z.ZodObject ? z.strictObject(membersOfPatch(schema)) : schema;
}

/** The member `credentials` of a PATCH. */
export const patchCredentialsSchema = z
  .union(credentialsSchema.options.map(patchOf))
  .describe('Merged into the stored credentials. A new `type` keeps only the members that it has too')
  .nullable()
  .optional()
  .describe('null removes them');
