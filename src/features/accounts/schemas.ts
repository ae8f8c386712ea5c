/** Accounts as the admin API takes and shows them. */
import { z } from 'zod';
import { accountSchema } from '../../engine/accounts/account.ts';
import { credentialsSchema } from '../../engine/credentials/schema.ts';
import { sample } from '../../http/schemas.ts';
import { added } from '../definitions/schemas.ts';
import { putCredentialsSchema, shownCredentialsSchema } from '../definitions/shown-credentials.ts';

export const upstreamParameter = z.object({ name: z.string().describe('Name of the upstream') });
/** Any text: an illegal key is an error of the account when it is put, and unknown otherwise. */
export const accountParameters = upstreamParameter.extend({
  partition_key: z.string().describe('The partition key of its items, percent-encoded'),
});

const example = { tenant: 'default', base_url: 'https://shop-1.example.com', headers: { 'x-shop': 'shop-1' } };

export const putAccountSchema = accountSchema.extend({ credentials: putCredentialsSchema }).meta({
  id: 'AccountDefinition',
  description: 'What differs for the jobs with one partition key at an upstream',
  examples: [{ ...example, credentials: { type: 'header', name: 'x-access-token', value: '${API_KEY}' } }],
});

const credentialsPatchSchema = z
  .union(credentialsSchema.options.map(patchOf))
  .describe('Merged into the stored credentials. A new `type` keeps only the members that it has too');

export const patchAccountSchema = z
  .strictObject({
    ...membersOfPatch(accountSchema),
    credentials: credentialsPatchSchema.nullable().optional().describe('null removes them'),
  })
  .meta({
    id: 'AccountPatch',
    description: 'The members to change. Objects merge by member, and null removes a member or restores its default',
    examples: [{ credentials: { value: 'the-new-token' } }],
  });

export const storedAccountSchema = z
  .object({
    upstream: z.string().describe('Name of its upstream'),
    partition_key: z.string().describe('The partition key of its items'),
    ...accountSchema.shape,
    credentials: shownCredentialsSchema,
    ...added,
  })
  .meta({
    id: 'Account',
    description: 'A stored account, without the values of its credentials',
    examples: [
      {
        upstream: 'shops',
        partition_key: 'shop-1',
        ...example,
        limits: { 'per-shop': { limit: 20 } },
        credentials: { type: 'header', version: 1, refused_at: null, error: null },
        revision: 0,
        updated_at: sample.at,
      },
    ],
  });

/** Describes a merge patch of `schema`: it has no defaults, and each member may be missing or null. */
function patchOf(schema: z.ZodType): z.ZodType {
  if (schema instanceof z.ZodDefault || schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) {
    return patchOf(schema.unwrap() as z.ZodType);
  }
  if (schema instanceof z.ZodRecord) return z.record(schema.keyType, patchOf(schema.valueType as z.ZodType).nullable());
  return schema instanceof z.ZodObject ? z.strictObject(membersOfPatch(schema)) : schema;
}

function membersOfPatch({ shape }: z.ZodObject): Record<string, z.ZodType> {
  return Object.fromEntries(
    Object.entries<z.ZodType>(shape).map(([name, member]) => [
      name,
      patchOf(member).nullable().optional().meta({ description: member.description }),
    ]),
  );
}
