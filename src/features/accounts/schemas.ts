/** Accounts as the API takes and shows them. */
import { z } from 'zod';
import { accountSchema } from '../../engine/model/definitions/account.ts';
import { sample } from '../../http/schemas.ts';
import { membersOfPatch, patchCredentialsSchema } from '../definitions/merge-patch.ts';
import { added, warningsSchema } from '../definitions/schemas.ts';
import { putCredentialsSchema, shownCredentialsSchema } from '../definitions/shown-credentials.ts';

export const upstreamParameter = z.object({ name: z.string().describe('Name of the upstream') });
/** Any text: an illegal key is an error of the account when it is put, and unknown otherwise. */
export const accountParameters = upstreamParameter.extend({
  partition_key: z.string().describe('The partition key of its items, percent-encoded'),
});

export const accountListParameters = {
  trouble: z
    .enum(['refused', 'any'])
    .optional()
    .describe(
      '`refused`: only accounts whose grant or credentials the token endpoint has refused. `any`: only accounts with a `trouble`',
    ),
  order: z
    .enum(['key', 'troubled_first'])
    .optional()
    .describe('Default: `key`. `troubled_first` lists the accounts with a `trouble` first'),
};

const example = { tenant: 'default', base_url: 'https://shop-1.example.com', headers: { 'x-shop': 'shop-1' } };

export const putAccountSchema = accountSchema.extend({ credentials: putCredentialsSchema }).meta({
  id: 'AccountDefinition',
  description: 'What differs for the jobs with one partition key at an upstream',
  examples: [{ ...example, credentials: { type: 'header', name: 'x-access-token', value: 'the-token-of-the-shop' } }],
});

export const patchAccountSchema = z
  .strictObject({
    ...membersOfPatch(accountSchema),
    credentials: patchCredentialsSchema,
  })
  .meta({
    id: 'AccountPatch',
    description: 'The members to change. Objects merge by member, and null removes a member or restores its default',
    examples: [{ credentials: { value: 'the-new-token' } }],
  });

const storedExample = {
  upstream: 'shops',
  partition_key: 'shop-1',
  ...example,
  limits: { 'per-shop': { limit: 20 } },
  credentials: { type: 'header', version: 1, refused_at: null, error: null },
  revision: 0,
  updated_at: sample.at,
};

export const storedAccountSchema = z
  .object({
    upstream: z.string().describe('Name of its upstream'),
    partition_key: z.string().describe('The partition key of its items'),
    ...accountSchema.shape,
    credentials: shownCredentialsSchema,
    written_by: z
      .enum(['application', 'both'])
      .optional()
      .describe(
        "`application`: a key with the scope `accounts`. `both`: an operator has changed its values since. In both cases, `${…}` is plain text, and calls get none of the upstream's headers, credentials or client certificate. Absent: an operator",
      ),
    ...added,
    warnings: warningsSchema,
  })
  .meta({
    id: 'Account',
    description: 'A stored account, without the values of its credentials',
    examples: [storedExample],
  });

export const troubleSchema = z.object({
  cause: z
    .enum(['refused', 'stopped', 'no_token', 'outage', 'blocked', 'failing'])
    .describe(
      '`refused`: the token endpoint has refused the grant or the credentials. `stopped`: the API refuses its calls. `no_token`: the token endpoint fails, and Sluice tries again while jobs wait. `outage`: the API is down for the account or its host, and no call has succeeded since. `blocked`: a held job blocks its FIFO lane. `failing`: a job has spent its attempts and is still tried, and no call of the account has succeeded since',
    ),
  status: z.number().int().nullable().describe('HTTP status of the response; null: there was none'),
  message: z.string().nullable().describe('What the API or the token endpoint said; null: nothing'),
  since: z.iso
    .datetime()
    .nullable()
    .describe('The account has been in trouble at least since then, with this cause or another; null: unknown'),
});

export const listedAccountSchema = storedAccountSchema
  .extend({
    trouble: troubleSchema
      .nullable()
      .optional()
      .describe(
        'Why the account cannot send; null: it can. Only with the parameter `trouble` or `order=troubled_first`',
      ),
  })
  .meta({
    id: 'ListedAccount',
    description: 'An account in a list',
    examples: [
      {
        ...storedExample,
        trouble: { cause: 'stopped', status: 401, message: 'Invalid access token', since: sample.at },
      },
    ],
  });
