/**
 * Applies a JSON merge patch (RFC 7396) to an account, and leaves the check of the result to the caller. It differs from the RFC
 * in two points. A new `type` of credentials drops the stored members that this type lacks, because no response names them. And
 * null for an unknown field stays in the result, so that the check reports the typo.
 */
import { type Account, accountSchema } from '../../engine/accounts/account.ts';
import { type Credentials, credentialsSchema } from '../../engine/credentials/schema.ts';
import { isObject } from '../../engine/definitions/sound-fields.ts';

const fieldsOfType = new Map<unknown, string[]>(
  credentialsSchema.options.map(({ shape }) => [shape.type.value, Object.keys(shape)]),
);
const credentialFields = [...fieldsOfType.values()].flat();

/**
 * The body of the PUT that has the effect of the patch. It has `credentials` only if the patch names them.
 * @param stored the credentials as they were given, so without a rotated refresh token; undefined: none
 */
export function patchedAccount(account: Account, stored: Credentials | undefined, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const { credentials, ...fields } = patch;
  return {
    ...merged(account, fields, Object.keys(accountSchema.shape)),
    ...(credentials !== undefined && { credentials: patchedCredentials(stored, credentials) }),
  };
}

function patchedCredentials(stored: Credentials | undefined, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  const fields = fieldsOfType.get(patch.type ?? stored?.type) ?? [];
  const kept = Object.entries(stored ?? {}).filter(([field]) => fields.includes(field));
  return merged(Object.fromEntries(kept), patch, credentialFields);
}

/** @param known the members that null removes; undefined: all */
function merged(target: unknown, patch: object, known?: readonly string[]): object {
  // A Map, because a header can have the name `constructor`.
  const members = new Map(isObject(target) ? Object.entries(target) : []);
  for (const [name, value] of Object.entries(patch)) {
    if (value === null && (known?.includes(name) ?? true)) members.delete(name);
    else members.set(name, isObject(value) ? merged(members.get(name), value) : value);
  }
  return Object.fromEntries(members);
}
