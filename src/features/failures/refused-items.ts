/** The items of a batch that were not accepted, in groups by their first error. Index used: batch_items_pkey. */
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { correctItem } from '../batches/advice.ts';
import type { BatchProgress } from '../batches/get-batch.ts';

/** More causes than a person would read. */
const maxGroups = 100;
/** Each item costs the parsing of its errors. */
const maxGrouped = 100_000;

export const refusedGroupSchema = z
  .object({
    verdict: z.enum(['rejected', 'conflict']).describe('The verdict of the items'),
    code: z.string().describe('The code of their first error, such as `invalid_key`'),
    field: z.string().describe('Where that error is, as a JSON pointer into the item. Empty: the whole item'),
    message: z.string().describe('The message of that error for the item `index`'),
    items: z.number().int().describe('Number of items with this error'),
    index: z.number().int().describe('The position of the first of them, as an example'),
    idempotency_key: z.string().nullable().describe('The key of that item; null: it has no valid key'),
    label: z.string().nullable().describe('The label of that item; null: none'),
    advice: z.string().describe('What to do, for people'),
  })
  .meta({
    id: 'RefusedGroup',
    description: 'Items that were not accepted for the same reason',
    examples: [
      {
        verdict: 'rejected',
        code: 'invalid_key',
        field: '/idempotency_key',
        message: 'must be a string',
        items: 3,
        index: 0,
        idempotency_key: null,
        label: null,
        advice: 'Nothing was sent for these items. Correct them, and submit only them in a new batch.',
      },
    ],
  });

export type RefusedGroup = z.output<typeof refusedGroupSchema>;

type Row = Pick<RefusedGroup, 'verdict' | 'items' | 'index' | 'idempotency_key' | 'label'> & { errors: string | null };

/** The largest groups first. */
export async function readRefusedGroups(
  database: Database,
  { batchId, counts }: Pick<BatchProgress, 'batchId' | 'counts'>,
): Promise<RefusedGroup[]> {
  const refused = Math.min(counts.rejected + counts.conflict, maxGrouped);
  if (refused === 0) return [];
  const rows = await database.query<Row>(`select * from ${fn}.refused_groups($1, $2, $3)`, [
    batchId,
    refused,
    maxGroups,
  ]);
  return rows.map(({ errors, ...row }) => {
    const [first]: Array<{ pointer?: string; code?: string; message?: string }> = JSON.parse(errors ?? '[]');
    const { pointer = '', code = 'invalid', message = 'the item was not accepted' } = first ?? {};
    const list = `GET /v1/batches/${batchId}/items?verdict=${row.verdict} lists them.`;
    const advice = `Nothing was sent for these items. ${repairOf(row.verdict, code)} ${list}`;
    return { ...row, code, field: pointer.replace(/^\/items\/\d+/, ''), message, advice };
  });
}

function repairOf(verdict: RefusedGroup['verdict'], code: string): string {
  if (verdict === 'conflict')
    return `To correct the earlier request with that key, ${correctItem}; Sluice refuses that if the earlier call has succeeded. Leave out "replaces" only if the item is another call.`;
  if (code === 'cannot_replace')
    return 'Look at the earlier job with GET /v1/receipts?key=OLD_KEY. Without "replaces", the item would be sent in addition to it.';
  return 'Correct them, and submit only them in a new batch.';
}
