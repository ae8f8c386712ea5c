/**
 * Writes the part of a sync's report that names each record whose change has not succeeded, with the cause and the
 * advice from `troubles.ts`. Records with the same cause share a line, such as
 * `"mug" (row 2), "jug" (row 5): 422 Price is missing. Correct its row. …` With `--json`, each record is one object.
 *
 * `describeTrouble` builds that object, and `troubleLines` turns the objects into lines. They name a record by its
 * value in the file's key column.
 */

import { quoted } from '../../system/errors.ts';
import { batchArguments } from '../commands/batch-arguments.ts';
import { shortMessage } from '../commands/failure-lines.ts';
import { withoutReferences } from './escaped-keys.ts';
import { uncheckedOption } from './list/differences.ts';
import { keyPlaceOf } from './list/listed-record.ts';
import type { ListedRecord } from './list/match-keys.ts';
import type { Step } from './next-step.ts';
import { callOf, lastIdOf } from './record.ts';
import { describeResponse, goneStatuses } from './response.ts';
import type { Run } from './run.ts';
import {
  goneStatusStep,
  renamedStep,
  rewrittenKeysStep,
  stepsWithoutRow,
  type Trouble,
  troubles,
  wrongMethodStep,
} from './troubles.ts';

export interface TroubledRecord {
  readonly key: string;
  readonly row: number | null;
  /** Its id at the API. If the list has only a record that may be this one, it is the id of that record. */
  readonly id: string | null;
  /** The key that the list shows for that id, as after a rename. null: it shows no other key. */
  readonly listed_key: string | null;
  readonly trouble: Trouble;
  readonly needs_person: boolean;
  readonly status: number | null;
  readonly message: string | null;
  /** The advice for the user. */
  readonly step: string;
  readonly job_id: string | null;
  readonly batch_id: string | null;
}

/** The text is cut at these numbers. `--json` has all records. */
const [maxCauses, maxKeysOfCause] = [50, 20];

/** @param step what the sync would do next for this record (next-step.ts). In the result, `step` is the advice. */
export function describeTrouble(key: string, step: Step, run: Run): TroubledRecord {
  const { rounds, parts, options } = run;
  const { source, ledger, jobs, sightings } = parts;
  const trouble = step.do === 'report' ? step.trouble : step.do === 'read' ? 'missing' : 'unfinished';
  // `rejection` is set if Sluice itself has not accepted the call, which then has no job.
  const rejection = rounds.rejections.get(key);
  const job = rejection === undefined ? jobs.of(key) : undefined;
  const call = callOf(ledger.records.get(key));
  const row = source.rows.get(key)?.number ?? null;
  const { needsPerson, step: advice } = troubles[trouble];
  const record = ledger.records.get(key);
  // Two troubles have a message of their own. `crossed`: an update was answered with the id of another record.
  // `unproven`: no GET has shown that the record is gone, so the message is that of the GET.
  const crossing = record?.is === 'crossed' ? `ids ${quoted(record.id)} and ${quoted(record.otherId)}` : undefined;
  const sighting = trouble === 'unproven' ? sightings.of(key)?.message : undefined;
  const isWrongMethod = trouble === 'refused' && job?.status === 405;
  const { id, key: listedKey } = namesAtApi(key, run);
  const batch = batchArguments(call?.batchId ?? 'BATCH', options);
  // Each trouble has its usual advice. A renamed record, a record without a row and a 405 get their own.
  const isRenamed = trouble === 'id_reused' && listedKey !== undefined && row !== null;
  const mainAdvice = isRenamed
    ? renamedStep
    : (row === null && stepsWithoutRow[trouble]) || advice.replace('BATCH', batch);
  return {
    key,
    row,
    id: id ?? null,
    listed_key: listedKey ?? null,
    trouble,
    needs_person: needsPerson,
    status: job?.status ?? null,
    message: rejection ?? crossing ?? sighting ?? job?.message ?? null,
    step: [isWrongMethod ? wrongMethodStep : mainAdvice, ...optionAdvice(key, trouble, listedKey, run)].join('. '),
    job_id: call?.jobId ?? null,
    batch_id: call?.batchId ?? null,
  };
}

/**
 * The record's id, and any other key that the list shows for it. If Sluice has hidden a secret in a listed key
 * (`redacted`), both come from the listed record that may be this one.
 */
function namesAtApi(key: string, { parts, list }: Run): Pick<ListedRecord, 'id' | 'key'> {
  const match = list?.matches.byKey.get(key);
  const id = match?.is === 'redacted' ? match.fits.id : lastIdOf(parts.ledger.records.get(key));
  const listedKey = match?.is === 'redacted' ? match.fits.key : parts.sightings.listed.get(id)?.key;
  return { id, key: listedKey === key ? undefined : listedKey };
}

/**
 * Advice to add `--gone-status` or `--unchecked`. Each of them turns off a safety check, so it is suggested only if the
 * API's responses show that it is needed.
 */
function optionAdvice(key: string, trouble: Trouble, listedKey: string | undefined, run: Run): string[] {
  const { parts, options, state } = run;
  const goneStatus = goneStatuses.find((status) => Number(status) === parts.sightings.of(key)?.status);
  if (trouble === 'unproven' && goneStatus !== undefined) return [goneStatusStep(goneStatus)];
  if (trouble !== 'id_reused' || listedKey === undefined) return [];
  // The list shows the record under another key. Either a person has renamed it, or the API rewrites keys. It is the
  // API if both keys have the same letters, or if this run has only just written the record. The second sign counts
  // only once `--list-key` is known to be right (`trial.ts`).
  const isRewritten =
    (parts.tally.confirmed.has(key) && state.trial === undefined) || lettersOf(key) === lettersOf(listedKey);
  return isRewritten ? [rewrittenKeysStep(uncheckedOption(keyPlaceOf(options)))] : [];
}

/** What is left of a key after an API has escaped it for HTML, or turned it into a slug. */
function lettersOf(key: string): string {
  return withoutReferences(key)
    .normalize('NFKD')
    .replace(/[^\p{L}\p{N}]/gu, '')
    .toLowerCase();
}

/** One line for each cause. Those that need a person come first. */
export function troubleLines(troubled: readonly TroubledRecord[], unit: string): string[] {
  const causes = new Map<string, string[]>();
  for (const { key, row, id, listed_key, trouble, status, message, step } of troubled.toSorted(
    (a, b) => +b.needs_person - +a.needs_person,
  )) {
    // The message of `wrong_id` names each record's own ids. So it goes beside the key, and the records still share a
    // line.
    const atApi =
      (id === null ? '' : `, id ${quoted(id)}`) + (listed_key === null ? '' : `, listed as ${quoted(listed_key)}`);
    const [own, shared] = trouble === 'wrong_id' ? [`, ${message}`, null] : [atApi, message];
    const response = describeResponse(status, shared && shortMessage(shared));
    const cause = response === '' ? step : `${response}. ${step}`;
    const names = causes.getOrInsert(cause, []);
    names.push(`${quoted(key)} (${row === null ? 'not in the file' : `${unit} ${row}`}${own})`);
  }
  const lines = [...causes].slice(0, maxCauses).map(([cause, names]) => {
    const more = names.length > maxKeysOfCause ? ` and ${names.length - maxKeysOfCause} more (--json lists all)` : '';
    return `${names.slice(0, maxKeysOfCause).join(', ')}${more}: ${cause}`;
  });
  return causes.size > maxCauses
    ? [...lines, `… and ${causes.size - maxCauses} more causes (--json lists all)`]
    : lines;
}
