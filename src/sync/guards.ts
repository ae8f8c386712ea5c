/** The checks that stop a run before it sends anything. Each throws a UsageError that names the way on. */

import { batchArguments } from '../cli/batch-arguments.ts';
import { UsageError } from '../cli/run-client-command.ts';
import type { JobSummary } from '../client/index.ts';
import { normalForms, quotedSpelling } from '../spreadsheet/calls/normal-forms.ts';
import { errorsOfOrderedSample } from '../spreadsheet/calls/ordered-sample.ts';
import { counted } from '../system/counted.ts';
import { quoted } from '../system/errors.ts';
import type { Entry, Service } from './journal.ts';
import { findJob } from './open-jobs.ts';
import type { SyncOptions } from './options.ts';
import { callOf } from './record.ts';
import type { Parts } from './rounds.ts';
import type { Source } from './source.ts';
import { correlationIdOf, type Target } from './target.ts';

const maxListed = 5;

/** A lost state must stop a nightly job, and must not create every record again. */
export function refuseWrongStart(hasFile: boolean, { state, new: isNew, adopt }: SyncOptions): void {
  if (hasFile && isNew)
    throw new UsageError(`${state} exists already. --new is only for the first run, so leave it out.`);
  if (hasFile || isNew || adopt !== undefined) return;
  throw new UsageError([
    `there is no state ${state}. If it is lost, restore a copy. Nothing was sent.`,
    'To start one, add --new if the API has none of these records, or --adopt FILE with the ids of those that it has.',
  ]);
}

/** The service would reject every call, for example in a FIFO queue. A key that cannot submit is refused here too. */
export async function refuseUnfitLane({ client, signal }: Service, options: SyncOptions): Promise<void> {
  const all = await errorsOfOrderedSample(client, { ...options, partition_key: options.partitionKey }, signal);
  const errors = all.filter(({ pointer }) => /\/(queue|ordering_key|partition_key)$/.test(pointer ?? ''));
  if (errors.length === 0) return;
  throw new UsageError([
    ...errors.map(({ pointer, message }) => `Sluice would reject each call: ${pointer!.split('/').at(-1)}: ${message}`),
    'Nothing was sent. Check --partition-key, and name a --queue that is not fifo.',
  ]);
}

/** A retry of such a job could create a record that the new state does not know, or overwrite a newer value. */
export async function refuseOpenJobsOfOthers(service: Service, target: Target, { rows }: Source): Promise<void> {
  const { client, signal } = service;
  const correlation_id = correlationIdOf(target);
  const filters = new Set<string>();
  const newerJobs = new Set<string>();
  for await (const listed of client.listJobs({ correlation_id }, { signal })) {
    newerJobs.add(listed.job_id);
    const entry = listed.metadata as Entry | null;
    if (entry === null || !rows.has(entry.key)) continue;
    const ofState = `--correlation-id ${correlation_id} --metadata '${JSON.stringify({ sync: entry.sync })}'`;
    if (isOpen(listed)) filters.add(ofState);
    // A person's replacement has only the ordering key in common with its job.
    let job: JobSummary | undefined = listed;
    while (job?.replaced_by != null && !newerJobs.has(job.replaced_by)) {
      job = await findJob(service, job.replaced_by);
      if (job !== undefined && isOpen(job)) filters.add(`--ordering-key ${listed.ordering_key}`);
    }
  }
  if (filters.size === 0) return;
  const commands = [...filters].flatMap((filter) =>
    ['cancel', 'dismiss'].map((action) => `  sluice jobs ${action} ${batchArguments(filter, client)}`),
  );
  throw new UsageError([
    'another state has unfinished or failed jobs for these records. Nothing was sent. Use that state, or end its jobs:',
    ...commands,
    'Then wait for its running calls, export the keys and ids from the API, and start the new state with --adopt.',
  ]);
}

/** A held job stays held when it is dismissed. */
function isOpen({ state, superseded_by, dismissed_at, ended_at }: JobSummary): boolean {
  return state !== 'succeeded' && superseded_by === null && (dismissed_at === null || ended_at === null);
}

/** @param otherKeys keys that the API has, although the state lacks them */
export function refuseRespelledKeys({ source, ledger }: Parts, otherKeys: Iterable<string>): void {
  const absent = new Map<string, string>();
  for (const keys of [ledger.records.keys(), otherKeys]) {
    for (const key of keys) if (!source.rows.has(key)) for (const form of normalForms(key)) absent.set(form, key);
  }
  const lines: string[] = [];
  for (const [key, { number }] of absent.size === 0 ? [] : source.rows) {
    const known = ledger.records.has(key)
      ? undefined
      : normalForms(key)
          .map((form) => absent.get(form))
          .find(Boolean);
    if (known !== undefined)
      lines.push(
        `${source.unit} ${number}: the new key ${quotedSpelling(key)} is another spelling of ${quotedSpelling(known)}`,
      );
  }
  if (lines.length === 0) return;
  throw new UsageError([
    ...lines.slice(0, maxListed),
    ...(lines.length > maxListed ? [`… and ${lines.length - maxListed} more`] : []),
    'Nothing was sent. For the same record, restore the spelling. For a new one, add --spelling new.',
  ]);
}

/** An export that has broken off looks like many deletes. Those that an earlier run has submitted were allowed then. */
export function refuseManyDeletes({ source, ledger, jobs, isTooMany }: Parts): void {
  const keys: string[] = [];
  for (const [key, record] of ledger.records) {
    if (source.rows.has(key)) continue;
    const job = jobs.of(key);
    const isSubmitted = callOf(record)?.action === 'delete' && job!.state !== 'cancelled';
    const wasNeverCreated = record.is === 'creating' && job!.is === 'failed' && !job!.isInDoubt;
    if (!isSubmitted && !wasNeverCreated) keys.push(key);
  }
  if (!isTooMany(keys.length)) return;
  throw new UsageError([
    `the file lacks ${keys.length} of ${counted(ledger.records.size, 'record')}, such as ${keys.slice(0, maxListed).map(quoted).join(', ')}. Nothing was sent.`,
    `Check that the file is whole. To delete them, run once with --max-missing ${keys.length}.`,
  ]);
}

export function isTooMany(count: number, known: number, { maxMissing }: SyncOptions): boolean {
  if (maxMissing !== undefined) return count > maxMissing;
  return (count > 10 && count > known / 10) || (count > 1 && count > known / 2);
}
