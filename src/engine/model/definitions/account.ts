/**
 * The schema of an account. For example, the jobs with the key `acme` can have their own `base_url`, their own headers
 * and a lower rate limit.
 */
import { z } from 'zod';
import { defaultTenant } from '../../../system/access.ts';
import { baseUrlSchema, headersSchema, int32Max } from './definitions.ts';
import { definitionName } from './field-forms.ts';

const size = z.number().int().min(0).max(int32Max).optional();

/** An account can also have `credentials`. They are stored separately, so this schema does not have them. */
export const accountSchema = z.strictObject({
  tenant: definitionName
    .default(defaultTenant)
    .describe(
      "The only tenant whose items may name the account. Default: `default`, or the tenant of an application's key",
    ),
  base_url: baseUrlSchema.nullable().default(null).describe("Replaces the upstream's; null: that of the upstream"),
  headers: headersSchema.describe(
    "Sent with every call, and replace the upstream's headers of the same names. Stored and shown as written",
  ),
  limits: z
    .record(
      definitionName,
      z.strictObject({
        limit: size.describe('Starts per period; 0 pauses the account. Default: that of the rate limit'),
        burst: size.describe('For `token_bucket`: the size of the bucket. Default: that of the rate limit'),
      }),
    )
    .default({})
    .describe('The sizes that rate limits with `by_partition` have for this account, by their names'),
});

export type Account = z.output<typeof accountSchema>;
