/** A next step in the API: its name, and its requests. */
import { z } from 'zod';
import { instant } from '../../http/schemas.ts';
import { signsOfEffect } from '../../system/effect-question.ts';

export const stepSchema = z
  .enum([
    'retry',
    'correct',
    'fresh_key',
    'replace',
    'resubmit',
    'retry_pack',
    'judge',
    'look_only',
    'search',
    'poll_again',
    'dismiss',
    'see_replacement',
    'correction_unsent',
    'none',
  ])
  .describe(
    'The step that `advice` describes. `correct`: fix the cause and retry, or replace the item. `retry_pack`: only one retry of the whole pack is safe. `judge`: apply the corrected definition to the stored responses. `look_only`: let Sluice search. `search`: check at the API whether the call has taken effect, before any retry. `none`: send nothing. Later releases may add steps',
  );

export const stepJobSchema = z
  .uuid()
  .optional()
  .describe(
    '`step` is only for this job, which comes first in an ordering key or a FIFO lane. Another retry could overtake it',
  );

const advisedRequestSchema = z
  .object({
    method: z.enum(['POST', 'PUT']).describe('HTTP method'),
    path: z.string().describe('Path in this API, with its query'),
    headers: z.record(z.string(), z.string()).optional().describe('Headers to send, such as `Sluice-Tenant`'),
    body: z.record(z.string(), z.unknown()).describe('Body to send'),
    when: z
      .enum([
        'record_exists',
        'record_absent',
        'cause_fixed',
        'still_wanted',
        'record_absent_and_still_wanted',
        'record_absent_and_cause_fixed',
        'not_wanted',
      ])
      .nullable()
      .describe(
        `Send the request only if this is true. null: it is safe and useful without a question. \`record_exists\` means that the call has taken effect, and \`record_absent\` that it has not. ${signsOfEffect()} Later releases may add values; send no request whose \`when\` you do not know`,
      ),
    idempotency_key: z
      .string()
      .optional()
      .describe(
        'The key of the job that `when` asks about. If that job replaces others, search for their items too. Absent: many jobs',
      ),
    search_after: instant
      .optional()
      .describe(
        'Present if `when` needs a call without an effect. A search before this time does not prove that, because the API may still apply the call',
      ),
  })
  .meta({
    id: 'AdvisedRequest',
    description: 'An action that the advice names',
    examples: [
      {
        method: 'PUT',
        path: '/v1/receipts?key=inv-4',
        headers: { 'Sluice-Tenant': 'default' },
        body: {},
        when: 'record_exists',
        idempotency_key: 'inv-4',
      },
    ],
  });

export type AdvisedRequest = z.output<typeof advisedRequestSchema>;

export const advisedRequestsSchema = z
  .array(advisedRequestSchema)
  .describe(
    'The actions in `advice`, for programs. They are alternatives: send one, and poll again. Reads, new items and changes of definitions are not listed',
  );
