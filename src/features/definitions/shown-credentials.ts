/** Credentials as the admin API shows them: their type and their state, and none of their values. A PUT of that form keeps them. */
import { z } from 'zod';
import type { Queryable } from '../../db/database.ts';
import { credentialsSchema } from '../../engine/decisions/credentials/schema.ts';
import type { AccountRef } from '../../engine/decisions/credentials/vault.ts';
import { aboutGivenCredentials, withoutCredentials } from '../../engine/decisions/definitions/given-credentials.ts';
import { keyIssue } from '../../engine/decisions/items/idempotency.ts';
import { readCredentialStates } from '../../engine/io/definitions/credential-states.ts';
import { definitionNamePattern } from '../../engine/model/definitions/field-forms.ts';
import { membersOf } from '../../system/json/members.ts';

const stateSchema = z
  .strictObject({
    type: z.enum(credentialsSchema.options.map(({ shape }) => shape.type.value)).describe('The kind of credentials'),
    version: z.number().int().describe('Grows when a PUT or PATCH changes them'),
    refused_at: z.iso
      .datetime()
      .nullable()
      .describe('When the token endpoint refused them for good, so that you must send new ones; null: it has not'),
    error: z.string().nullable().describe('Why the last request for a token failed; null: it did not'),
  })
  .meta({
    id: 'CredentialsState',
    description: 'Stored credentials without their values. Send it back in a PUT to keep them',
    examples: [{ type: 'header', version: 1, refused_at: null, error: null }],
  });

credentialsSchema.register(z.globalRegistry, {
  id: 'Credentials',
  description: credentialsSchema.description!,
  examples: [{ type: 'header', name: 'authorization', value: 'Bearer ${API_KEY}' }],
});

/** The member `credentials` of a response. */
export const shownCredentialsSchema = stateSchema.nullable().describe('null: there are none');

/** The member `credentials` of a PUT. */
export const putCredentialsSchema = z
  .union([credentialsSchema, stateSchema])
  .nullable()
  .optional()
  .describe(aboutGivenCredentials);

/** In the order of `accountRefs`. */
export async function showCredentials(
  database: Queryable,
  accountRefs: readonly AccountRef[],
): Promise<z.output<typeof shownCredentialsSchema>[]> {
  return (await readCredentialStates(database, accountRefs)).map(
    (state) =>
      state && {
        type: state.type,
        version: state.version,
        refused_at: state.refusedAt?.toISOString() ?? null,
        error: state.error,
      },
  );
}

/**
 * Removes `credentials` from an unchecked definition if a GET of this account or upstream has shown them. A copy from another stays, and
 * fails the check, because it has no values.
 */
export async function withoutShownCredentials(
  database: Queryable,
  accountRef: AccountRef,
  definition: unknown,
): Promise<unknown> {
  const { data: shown } = stateSchema.safeParse(membersOf(definition).credentials);
  const { upstream, partitionKey } = accountRef;
  const isLegal = definitionNamePattern.test(upstream) && (partitionKey === '' || keyIssue(partitionKey) === null);
  if (shown === undefined || !isLegal) return definition;
  const [stored] = await readCredentialStates(database, [accountRef]);
  return stored?.type === shown.type ? withoutCredentials(definition) : definition;
}
