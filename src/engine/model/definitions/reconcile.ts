/** `reconcile` of an upstream: the one search that judges each call in doubt for which `lookups` has no entry. */
import { z } from 'zod';
import { conditionsSchema } from './conditions.ts';
import { status } from './field-forms.ts';

const reconcileEntry = z.union(
  [status, conditionsSchema],
  'must be a status such as 404, or conditions such as { "status": 200, "body": { "": { "empty": true } } }',
);

export const reconcileSchema = z.strictObject({
  path: z
    .string()
    .regex(/^\//, 'must start with /')
    .describe(
      "Sluice sends a GET to this path. `{key}` is the outbound key, percent-encoded, or the item's key if the request contains only that",
    ),
  applied_when: z
    .array(reconcileEntry)
    .min(1)
    .default([200])
    .describe(
      'Statuses, or conditions as in a rule, that mean the call took effect, so the job succeeds. A bare status does not match an empty JSON list',
    ),
  absent_when: z
    .array(reconcileEntry)
    .default([])
    .describe(
      'Statuses, or conditions as in a rule, that mean the call had no effect, so the job is sent again. List only what proves that, because a search can lag. The conditions of both lists are tried before their bare statuses',
    ),
});

export type Reconcile = z.output<typeof reconcileSchema>;
