/** The fields of an upstream that say who may use its credentials and secrets. */
import { z } from 'zod';
import { definitionName } from './field-forms.ts';

export const accessFields = {
  tenants: z
    .array(definitionName)
    .max(1000)
    .nullable()
    .overwrite((tenants) => tenants ?? (undefined as never))
    .optional()
    .describe(
      'The tenants that may call it; `[]` admits no one. Default: every tenant may call it, with its headers and credentials',
    ),
  accounts: z
    .enum(['optional', 'required'])
    .default('optional')
    .describe('`required`: an item is rejected unless its partition key names an account of its tenant'),
  account_secrets: z
    .array(z.string().regex(/^[A-Za-z_][A-Za-z0-9_]*$/, 'must be the name of a secret, such as API_KEY'))
    .nullable()
    .default(null)
    .describe(
      'The secrets that its accounts may use. Any other `${…}` in an account is plain text, so `[]` is safe for values that customers type. null: any secret, but a PUT cannot take a secret of other upstreams to a new origin',
    ),
};
