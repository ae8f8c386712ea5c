/**
 * The unfinished jobs of a batch whose calls fail, in groups by cause (sql/reports/failing-groups.sql). Sluice still tries them,
 * so their advice has no retry. It names the way out of an error that stays.
 */

import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { lastingFailure } from '../../engine/model/jobs/connection-failure.ts';
import { instant, sample } from '../../http/schemas.ts';
import { receipt } from '../advice/words.ts';

/** More causes than a person would read. */
const maxGroups = 100;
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
    gives_up_at: instant.nullable().describe('When `retry.for_s` ends for `job_id`; null: only its attempts count'),
    job_id: z.uuid().describe('One of the jobs, as an example'),
    label: z.string().nullable().describe('The label of its item in this batch; null: none'),
    advice: z.string().describe('What to do, for people'),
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
      },
    ],
  });

export const failingSchema = z.object({
  failing: z
    .array(failingGroupSchema)
    .optional()
    .describe(
      'Unfinished jobs whose calls fail, and that Sluice still tries. A 429 counts only at an API with keys, after ten in a row while other calls succeeded. The largest groups first, at most 100. Only a batch has this member',
    ),
  failing_sampled: z
    .boolean()
    .optional()
    .describe('`failing` covers only a sample of at most 1,000 jobs, so more may be failing. Absent: false'),
});

export type Failing = z.output<typeof failingSchema>;

interface Row extends Omit<z.output<typeof failingGroupSchema>, 'advice' | 'first_at' | 'gives_up_at'> {
  readonly first_at: Date;
  readonly gives_up_at: Date | null;
  /** This and the following fields describe the job `job_id`. */
  readonly key: string;
  readonly was_sent: boolean;
  readonly waits_at_conflict: boolean;
  /** It is a POST or PATCH, and has got a 504 more than once. */
  readonly repeats_after_504: boolean;
  /** It gets only 429s while other calls succeed. */
  readonly is_throttled: boolean;
  readonly holds_replacement: boolean;
}

export async function readFailing(database: Database, batchId: string): Promise<Failing> {
  const [found] = await database.query<{ job_ids: string[]; is_sample: boolean }>(
    `select * from ${fn}.failing_in_batch($1, $2)`,
    [batchId, maxJobs],
  );
  const rows = await database.query<Row>(
    `select g.*, ${fn}.label_in($1, g.job_id) as label from ${fn}.failing_groups($2, $3) g`,
    [batchId, found!.job_ids, maxGroups],
  );
  const failing = rows.map((row) =>
    failingGroupSchema.parse({
      ...row,
      first_at: row.first_at.toISOString(),
      gives_up_at: row.gives_up_at?.toISOString() ?? null,
      advice: adviceOf(row),
    }),
  );
  return { failing, ...(found!.is_sample && { failing_sampled: true }) };
}

function adviceOf(row: Row): string {
  const { upstream, message, in_doubt, key, was_sent, waits_at_conflict, repeats_after_504 } = row;
  if (waits_at_conflict)
    return 'The API is probably still working on an earlier call with the same key. Sluice waits for its result, so send nothing.';
  if (repeats_after_504)
    return `Each repeat after a 504 can store another record, so look for the record of ${JSON.stringify(key)} at the API now. To stop the repeats, put {"status":504,"then":"hold"} first in the rules of ${upstream}.`;
  const goesOn = row.is_throttled
    ? 'Other calls have succeeded between these 429s, so the API may replay a stored one. Sluice tries again until retry.max_throttles is spent.'
    : 'Sluice tries again by itself.';
  if (!was_sent)
    return `${goesOn} ${lastingFailure(message ?? '')?.advice ?? `The calls do not reach the API, so check its status and the base_url of ${upstream}.`}`;
  // A new key also escapes an error that the API has stored, and replays without saying so.
  const replace = `submit the item under a new key with "replaces":${JSON.stringify(key)}`;
  if (in_doubt === 0) return `${goesOn} If the error stays for five minutes while other calls succeed, ${replace}.`;
  const held = row.holds_replacement ? ' The new job is held until you retry it, as the advice of its batch says.' : '';
  return `${goesOn} If the error stays for five minutes, look for the record at the API. If it is missing, ${replace}.${held} If it exists, end the job: ${receipt({ key })}`;
}
