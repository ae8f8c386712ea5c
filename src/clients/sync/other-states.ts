/**
 * Keeps `sluice sync` from creating records twice after its state file is lost. That file says which rows the API
 * already has. Suppose that last night's run created `mug`, and tonight's run starts with an empty state file
 * (`--new`). It would POST `mug` again.
 *
 * But the service still has the recent jobs of every sync to the same upstream, account and path. So a run with a new
 * state file first reads these jobs, newest first, and finds the POST of `mug`. The run then sends nothing, unless
 * `--list` or `--adopt` accounts for that record, or `--recreate` says that the API has lost it.
 *
 * Two states that both exist do not know of each other. If a key moves between them at an API that upserts, one state
 * writes `mug`, and the other can then delete it.
 */

import { counted } from '../../system/counted.ts';
import { batchArguments } from '../commands/batch-arguments.ts';
import { UsageError } from '../commands/run-client-command.ts';
import type { JobSummary } from '../library/index.ts';
import { soundsApplied } from './describe-job.ts';
import { firstOf } from './guards.ts';
import type { Entry, Service } from './journal.ts';
import { findJob } from './open-jobs.ts';
import { type GoneStatus, saysMissing } from './response.ts';
import type { Source } from './source.ts';
import { correlationIdOf, type Target } from './target.ts';

/**
 * Returns the keys of the file whose records a sync with another state file may have created. Throws a UsageError while
 * that sync has an unfinished or failed job for a key of the file, because a retry could create a record that the new
 * state does not know, or overwrite a newer value.
 */
export async function readOtherStates(
  service: Service,
  target: Target,
  { rows }: Source,
  goneStatus: GoneStatus | undefined,
): Promise<string[]> {
  const { client, signal } = service;
  const correlation_id = correlationIdOf(target);
  // The options of `sluice jobs` that select those unfinished or failed jobs, for the error's advice.
  const filters = new Set<string>();
  const newerJobs = new Set<string>();
  // For each key, whether its record may exist. The newest job that had an effect decides.
  const exists = new Map<string, boolean>();
  for await (const listed of client.listJobs({ correlation_id }, { signal })) {
    newerJobs.add(listed.job_id);
    const entry = listed.metadata as Entry | null;
    if (entry === null || !rows.has(entry.key)) continue;
    if (isOpen(listed)) filters.add(filterOfState(target, entry.sync));
    // A person may have replaced the job, and then the last replacement counts. It lacks the sync's correlation id and
    // metadata, so only its ordering key can select it.
    let job: JobSummary | undefined = listed;
    while (job?.replaced_by != null && !newerJobs.has(job.replaced_by)) {
      job = await findJob(service, job.replaced_by);
      if (job !== undefined && isOpen(job)) filters.add(`--ordering-key ${listed.ordering_key}`);
    }
    const verdict = job && leavesRecord(job, goneStatus);
    if (verdict !== undefined && !exists.has(entry.key)) exists.set(entry.key, verdict);
  }
  if (filters.size === 0) return [...exists.keys()].filter((key) => exists.get(key));
  const commands = [...filters].flatMap((filter) =>
    ['cancel', 'dismiss'].map((action) => `  sluice jobs ${action} ${batchArguments(filter, client)}`),
  );
  throw new UsageError([
    'another state has unfinished or failed jobs for these records. Nothing was sent. Use that state, or end its jobs:',
    ...commands,
    'Then wait for its running calls, export the keys and ids from the API, and start the new state with --adopt. With --list, it needs only --new.',
  ]);
}

/** @param keys the new state would create these, although another state has created them */
export function refuseRecreation(keys: readonly string[], hasList: boolean): void {
  if (keys.length === 0) return;
  throw new UsageError([
    `the jobs of another state show that ${counted(keys.length, 'record')} of the file may exist already, such as ${firstOf(keys)}. Nothing was sent.`,
    hasList
      ? 'The --state file must be kept between runs. The list lacks these records, so check whether a filter in --list hides them.'
      : 'The --state file must be kept between runs. If it is lost, start the new one with --list, or with an --adopt table that has these keys.',
    'If this API lacks these records, because it has lost them or has another base_url, add --recreate.',
  ]);
}

/** The options of `sluice jobs` that select the calls of a state. */
export function filterOfState(target: Target, name: string): string {
  return `--correlation-id ${correlationIdOf(target)} --metadata '${JSON.stringify({ sync: name })}'`;
}

/** Whether the record may exist after this job. undefined: the job has changed nothing. */
function leavesRecord(
  { state, method, response, suspect, in_doubt }: JobSummary,
  goneStatus: GoneStatus | undefined,
): boolean | undefined {
  const status = response?.status;
  if (method !== 'DELETE') return state === 'succeeded' || in_doubt || soundsApplied(status) || undefined;
  return state === 'succeeded' && suspect === null && !saysMissing(status, goneStatus) ? false : undefined;
}

/** Whether the job can still be sent or retried. Dismissing is not enough for a job that has not ended. */
function isOpen({ state, superseded_by, dismissed_at, ended_at }: JobSummary): boolean {
  return state !== 'succeeded' && superseded_by === null && (dismissed_at === null || ended_at === null);
}
