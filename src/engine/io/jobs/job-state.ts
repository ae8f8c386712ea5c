/**
 * Pieces of SQL with which other queries read the state of a job.
 *
 * A job has no column for its state. In any snapshot, it has a row in exactly one of four tables: `ready_jobs`,
 * `running_jobs`, `parked_jobs` (scheduled or held) and `done_jobs`. `jobRows` joins all four by their primary keys. A
 * ready row is found by its position in its lane, which the job's main row contains. Each `…OfRows` is an expression
 * over these joins, as in `select ${stateOfRows} from unnest($1::uuid[]) asked (id) ${jobRows('asked.id')}`.
 */
import { fn } from '../../../db/functions.ts';
import type { JobState } from '../../model/jobs/job.ts';

/**
 * Joins for a FROM clause. They add `job` (sluice.jobs), `done`, `running`, `parked` and `ready`, each null where there is
 * no such row.
 * @param jobId the SQL expression that names the job
 */
export function jobRows(jobId: string): string {
  return `
    left join lateral (select * from sluice.jobs x where x.id = ${jobId} offset 0) job on true
    left join lateral (select * from sluice.done_jobs x where x.job_id = ${jobId} offset 0) done on true
    left join lateral (select * from sluice.running_jobs x where x.job_id = ${jobId} offset 0) running on true
    left join lateral (select * from sluice.parked_jobs x where x.job_id = ${jobId} offset 0) parked on true
    left join lateral (
      select * from sluice.ready_jobs x
       where x.lane_id = job.lane_id and x.rank = job.rank and x.seq = job.seq and x.job_id = job.id offset 0) ready on true`;
}

/**
 * When an idempotency key of the job's batch was last submitted again, which restarts the batch's retention; null:
 * never. Besides `jobRows`, the query must join `receipt`: the short record that outlasts a deleted job.
 */
export const renewedAtOfRows = `
  coalesce((select x.renewed_at from sluice.batches x where x.id = job.batch_id), receipt.renewed_at)`;

/** The state by the rows of `jobRows`; null: the job's rows are gone. */
export const stateOfRows = `
  case when done.job_id is not null then done.state
       when running.job_id is not null then 'running'
       when parked.job_id is not null then parked.state
       when ready.job_id is not null then 'ready' end`;

/** Where a running job stands in a run. `follower`: its call has not left. `noted`: it has succeeded. Otherwise null. */
export const inRunOfRows = `
  case when running.run_stamp is not null then 'follower' when running.note is not null then 'noted' end`;

/**
 * The reason for the state. `following`: the API has accepted the call, as with a 202, and the job polls for the result
 * of that operation. The job has this reason also while a poll is due or running.
 */
export const reasonOfRows = `
  coalesce(done.reason, parked.reason, case when done.job_id is null and job.operation is not null then 'following' end)`;

/** The job that has replaced it, by the same rows; null: none. A job that supersedes another is no replacement. */
export const replacedByOfRows = `case when done.reason is distinct from 'superseded' then done.replaced_by end`;

/** Whether a retry of the job only polls its operation, by the same rows. */
export const retryPollsOfRows = `
  case when job.operation is not null and (done.state = 'cancelled' and done.replaced_by is null or parked.state = 'held')
       then (select ${fn}.retry_polls(x, parked.reason) from sluice.jobs x where x.id = job.id) else false end`;

/** `outcome_unknown`, by the same rows. */
const outcomeUnknownOfRows =
  'coalesce(done.outcome_unknown, running.outcome_unknown, parked.outcome_unknown, ready.outcome_unknown)';

/**
 * Evaluates `question`, a function of sql/jobs/doubts.sql, only for a job that has made a call and has not succeeded.
 * Other jobs cannot be in doubt, so their attempts need not be read.
 */
const ifCalled = (question: string) => `
  case when done.state = 'succeeded' then false
       when ${outcomeUnknownOfRows} or coalesce(done.calls, running.calls, parked.calls, ready.calls) > 0 then ${question}
       else false end`;

const hasOwnDoubtOfRows = ifCalled(`${fn}.own_doubt(job.id, ${outcomeUnknownOfRows}) is not null`);

/** `fn.has_unknown_outcome`, by the same rows. */
export const hasUnknownOutcomeOfRows = ifCalled(`${fn}.has_unknown_outcome(job.id, ${outcomeUnknownOfRows})`);

/** `fn.waits_at_conflict`: whether the job waits after a 409. */
export const waitsAtConflictOfRows = ifCalled(`${fn}.waits_at_conflict(job.id)`);

/** Whether a new job that `replaces` this one would be held for a person, because of this job's own calls. */
export const holdsReplacementOfRows = ifCalled(
  `${fn}.waits_at_conflict(job.id) is true or ${fn}.holds_replacement(job.id, ${outcomeUnknownOfRows}, done.reason)`,
);

/** Whether the job `replaces` one that is in doubt, or is held because that one's call may still be running. */
export const inheritsDoubtOfRows = `
  (job.inherited_doubt_at is not null or parked.reason is not distinct from 'replaced_outcome_unknown')`;

/**
 * Whether the job is in doubt. A job that polls for an operation is not, until it ends or is held without the result.
 */
export const inDoubtOfRows = `
  case when done.state = 'succeeded' then false
       when job.operation is not null and done.job_id is null and parked.state is distinct from 'held' then false
       else ${hasOwnDoubtOfRows} or ${inheritsDoubtOfRows} end`;

/** Type of `stateOfRows`. */
export type StoredState = JobState | null;
