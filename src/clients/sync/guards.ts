/** The checks that stop a run before it sends anything. Each throws a UsageError that names the way on. */

import { counted } from '../../system/counted.ts';
import { quoted } from '../../system/errors.ts';
import { UsageError } from '../commands/run-client-command.ts';
import { normalForms, quotedSpelling } from '../spreadsheet/calls/normal-forms.ts';
import { errorsOfOrderedSample } from '../spreadsheet/calls/ordered-sample.ts';
import type { Service } from './journal.ts';
import type { SyncOptions } from './options.ts';
import type { Parts } from './parts.ts';
import { callOf } from './record.ts';
import type { State } from './state-file.ts';
import { newStateAdvice } from './target.ts';

const maxListed = 5;

/** A lost state must stop a nightly job, and must not create every record again. */
export function refuseWrongStart(hasFile: boolean, { state, new: isNew, adopt, list }: SyncOptions): void {
  if (hasFile && isNew)
    throw new UsageError(`${state} exists already. --new is only for the first run, so leave it out.`);
  // With a list, the refusal comes after the reading, and shows its numbers.
  if (hasFile || isNew || adopt !== undefined || list !== undefined) return;
  throw new UsageError([
    `there is no state ${state}. If it is lost, restore a copy. Nothing was sent.`,
    'To start one, add --new if the API has none of these records, or --adopt FILE with the ids of those that it has. With --list, the sync finds these ids itself.',
  ]);
}

/** Only a list can end the trial, and without it, the run would send all creates. */
export function refuseTrialWithoutList(stored: State | undefined, { state, list }: SyncOptions): void {
  if (stored?.trial === undefined || list !== undefined) return;
  throw new UsageError([
    `${state} was started with --list, and no create has shown yet that the list is whole. Nothing was sent.`,
    'Run again with --list.',
  ]);
}

/** With `--yes`, it only warns. */
export function refuseDoubts(
  doubts: readonly string[],
  stored: State | undefined,
  { yes }: SyncOptions,
  say: (line: string) => void,
): void {
  const trial = stored?.trial
    ? ' That also ends the test of the list by a first create, so all missing rows are created.'
    : '';
  if (doubts.length > 0 && !yes)
    throw new UsageError([...doubts, `Nothing was sent. To send the file as it is, add --yes.${trial}`]);
  for (const doubt of doubts) say(`Warning: ${doubt}`);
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

/** With other keys, the run would create each record again. */
export function refuseOtherKeys({ source, ledger }: Parts, { state, keyColumn }: SyncOptions): void {
  const keys = [...ledger.records].flatMap(([key, record]) => (record.is === 'kept' ? [] : key));
  const shared = keys.filter((key) => source.rows.has(key)).length;
  if (keys.length === 0 || shared > keys.length / 2) return;
  throw new UsageError([
    `the column ${quoted(keyColumn)} has only ${shared} of the ${keys.length} keys of ${state}, so --moved does not apply. Nothing was sent.`,
    newStateAdvice,
  ]);
}

/**
 * @param otherKeys keys that the API has, although the state lacks them
 * @param isListed whether a list gives the key a record of its own
 */
export function refuseRespelledKeys(
  { source, ledger }: Parts,
  otherKeys: Iterable<string>,
  isListed: (key: string) => boolean,
): void {
  const absent = new Map<string, string>();
  for (const keys of [ledger.records.keys(), otherKeys]) {
    for (const key of keys) if (!source.rows.has(key)) for (const form of normalForms(key)) absent.set(form, key);
  }
  const lines: string[] = [];
  for (const [key, { number }] of absent.size === 0 ? [] : source.rows) {
    const known =
      ledger.records.has(key) || isListed(key)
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
    if (source.rows.has(key) || record.is === 'kept') continue;
    const job = jobs.of(key);
    const isSubmitted = callOf(record)?.action === 'delete' && job!.state !== 'cancelled';
    const wasNeverCreated = record.is === 'creating' && job!.is === 'failed' && !job!.isInDoubt;
    if (!isSubmitted && !wasNeverCreated) keys.push(key);
  }
  if (!isTooMany(keys.length)) return;
  throw new UsageError([
    `the file lacks ${keys.length} of ${counted(ledger.countKnown(), 'record')}, such as ${firstOf(keys)}. Nothing was sent.`,
    `Check that the file is whole. To delete them, run once with --max-missing ${keys.length}.`,
  ]);
}

/** For a message. */
export function firstOf(keys: readonly string[]): string {
  return keys.slice(0, maxListed).map(quoted).join(', ');
}

export function isTooMany(count: number, known: number, { maxMissing }: SyncOptions): boolean {
  if (maxMissing !== undefined) return count > maxMissing;
  return (count > 10 && count > known / 10) || (count > 1 && count > known / 2);
}
