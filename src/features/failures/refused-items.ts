/** The items of a batch that were not accepted, in groups by their first error. Index used: batch_items_pkey. */

import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { inDoubtOfRows, jobRows } from '../../engine/io/jobs/job-state.ts';
import { askForEffect } from '../../system/effect-question.ts';
import { advisedRequestsSchema } from '../advice/schemas.ts';
import type { BatchProgress } from '../batches/get-batch.ts';
import { maxGroups } from './max-groups.ts';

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
    advised_requests: advisedRequestsSchema,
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
        advised_requests: [],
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
  const ofConflicts =
    counts.conflict === 0 ? '' : adviseOnConflicts(await countFirstJobs(database, batchId, counts.conflict));
  return rows.map(({ errors, ...row }) => {
    const [first]: Array<{ pointer?: string; code?: string; message?: string }> = JSON.parse(errors ?? '[]');
    const { pointer = '', code = 'invalid', message = 'the item was not accepted' } = first ?? {};
    const list = `GET /v1/batches/${batchId}/items?verdict=${row.verdict} lists them.`;
    const repair = row.verdict === 'conflict' ? ofConflicts : adviseOnRejected(code);
    const advice = `Nothing was sent for these items. ${repair} ${list}`;
    return { ...row, code, field: pointer.replace(/^\/items\/\d+/, ''), message, advice, advised_requests: [] };
  });
}

/** Items in conflict, by the present state of the job that has their key, or of its last replacement. */
type FirstJobs = Readonly<Record<'items' | 'succeeded' | 'inDoubt', number>>;

const mayHaveActed = `${inDoubtOfRows} or done.state <> 'succeeded' and ${fn}.has_unrefused_call(job.id)`;

async function countFirstJobs(database: Database, batchId: string, conflicts: number): Promise<FirstJobs> {
  const [row] = await database.query<FirstJobs>(
    `select count(*)::int as items, count(*) filter (where ${mayHaveActed})::int as "inDoubt",
            count(*) filter (where coalesce(done.state, (select r.state from sluice.receipts r where r.job_id = last.job_id))
                                   = 'succeeded')::int as succeeded
       from (select x.job_id from sluice.stored_items x where x.batch_id = $1 and x.verdict = 'conflict'
              order by x.index limit $2) i
       cross join lateral ${fn}.last_replacement(i.job_id) last
       ${jobRows('last.job_id')}`,
    [batchId, Math.min(conflicts, maxGrouped)],
  );
  return row!;
}

function adviseOnConflicts({ items, succeeded, inDoubt }: FirstJobs): string {
  const subject = (count: number) =>
    count === items ? 'The earlier job for each key' : `For ${count} of them, the earlier job`;
  const sentences: string[] = [];
  if (succeeded > 0) sentences.push(`${subject(succeeded)} has succeeded, so a new key would be a second call.`);
  if (inDoubt > 0)
    sentences.push(
      `${subject(inDoubt)} is in doubt. ${askForEffect()} If the call has taken effect, a new key would be a second call.`,
    );
  const others = items - succeeded - inDoubt;
  if (others > 0) sentences.push(`${subject(others)} has not succeeded, and is not in doubt.`);
  if (succeeded < items)
    sentences.push(
      'To correct a job that had no effect, submit the item under a new key with "replaces" set to the old key, then poll and test the new batch, because this one keeps its advice.',
    );
  return sentences.join(' ');
}

function adviseOnRejected(code: string): string {
  if (code === 'cannot_replace')
    return 'The error of each item says what became of the earlier job. Without "replaces", the item would be sent in addition to that job.';
  return 'Correct them, and submit only them in a new batch.';
}
