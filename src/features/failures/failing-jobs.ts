/** The unfinished jobs of a batch whose calls fail, in groups by cause (sql/reports/failing-groups.sql). */

import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { proveRepeats } from '../../engine/io/jobs/repeats.ts';
import { instant, sample } from '../../http/schemas.ts';
import { adviseOnFailing, type FailingFacts } from '../advice/failing.ts';
import { showAdvice } from '../advice/say.ts';
import { advicePiecesSchema, advisedRequestsSchema } from '../advice/schemas.ts';
import { maxGroups } from './max-groups.ts';

/** Each job costs a read of its attempts, and the masking of its message. */
const maxJobs = 1_000;

const failingGroupSchema = z
  .object({
    upstream: z.string().describe('The upstream that was called'),
    status: z.number().int().nullable().describe('HTTP status of the last failed call; null: there was no response'),
    message: z.string().nullable().describe("The upstream's own message to `job_id`, or what went wrong with its call"),
    jobs: z.number().int().describe('Number of jobs with this cause'),
    in_doubt: z.number().int().describe('How many of them have made a call that may have taken effect'),
    first_at: instant.describe('Since when `job_id` has been failing'),
    gives_up_at: instant
      .nullable()
      .describe('When `retry.for_s`, or a wait at a 409, ends for `job_id`; null: only its attempts count'),
    job_id: z.uuid().describe('One of the jobs, as an example'),
    label: z.string().nullable().describe('The label of its item in this batch; null: none'),
    advice: z.string().describe('What to do, for people'),
    advice_pieces: advicePiecesSchema,
    advised_requests: advisedRequestsSchema,
  })
  .meta({
    id: 'FailingGroup',
    description: 'Unfinished jobs whose calls fail for the same cause',
    examples: [
      {
        upstream: 'practice',
        status: 503,
        message: 'down for maintenance',
        jobs: 2,
        in_doubt: 0,
        first_at: sample.at,
        gives_up_at: null,
        job_id: sample.jobId,
        label: null,
        advice: 'Sluice tries again by itself. …',
        advised_requests: [],
      },
    ],
  });

export const failingSchema = z.object({
  failing: z
    .array(failingGroupSchema)
    .optional()
    .describe(
      `Unfinished jobs whose calls fail, and that Sluice still tries. A 429 counts only at an API with keys, after ten in a row while other calls succeeded. The largest groups first, at most ${maxGroups}. Only a batch has this member`,
    ),
  failing_sampled: z
    .boolean()
    .optional()
    .describe('`failing` covers only a sample of at most 1,000 jobs, so more may be failing. Absent: false'),
});

export type Failing = z.output<typeof failingSchema>;

interface Row extends FailingFacts, Pick<z.output<typeof failingGroupSchema>, 'status' | 'jobs' | 'job_id'> {
  readonly first_at: Date;
  readonly gives_up_at: Date | null;
}

export async function readFailing(database: Database, batchId: string): Promise<Failing> {
  const [found] = await database.query<{ job_ids: string[]; is_sample: boolean }>(
    `select * from ${fn}.failing_in_batch($1, $2)`,
    [batchId, maxJobs],
  );
  const rows = await database.query<Row>(`select * from ${fn}.failing_groups($1, $2, $3)`, [
    found!.job_ids,
    maxGroups,
    batchId,
  ]);
  const proofs = await proveRepeats(
    database,
    rows.map(({ job_id }) => job_id),
  );
  const failing = rows.map((row) =>
    failingGroupSchema.parse({
      ...row,
      label: row.own_call.label,
      first_at: row.first_at.toISOString(),
      gives_up_at: row.gives_up_at?.toISOString() ?? null,
      ...showAdvice(adviseOnFailing(row, proofs.get(row.job_id))),
    }),
  );
  return { failing, ...(found!.is_sample && { failing_sampled: true }) };
}
