/**
 * What `sluice sync` prints, as text and as JSON. Before the calls, that is the plan, such as
 * `200 rows: 3 to create, 5 to update, 0 to delete, 192 unchanged`. After them, it is the result, such as
 * `3 created, 4 updated, 0 deleted, 192 unchanged, 1 not confirmed`, with the exit code.
 *
 * `planOf` and `resultOf` both count the next step of each record (next-step.ts): make a call, do `nothing`, `read` the
 * record to see whether it still exists, or `report` a problem. `list` is what the API has, if `--list` is given.
 */

import { counted } from '../../system/counted.ts';
import { quoted } from '../../system/errors.ts';
import { exitCodes } from '../commands/run-client-command.ts';
import { membersOf } from '../spreadsheet/json/json-object.ts';
import { requestLines } from '../spreadsheet/submission/dry-run.ts';
import { firstOf } from './guards.ts';
import { differenceLines, type MemberDifference, sumDifferences, uncheckableLines } from './list/differences.ts';
import type { List } from './list/list.ts';
import { plannedAction } from './next-step.ts';
import type { SyncOptions } from './options.ts';
import type { Parts } from './parts.ts';
import type { Run } from './run.ts';
import type { Tally } from './tally.ts';
import type { TrialStop } from './trial.ts';
import { describeTrouble, type TroubledRecord, troubleLines } from './trouble-lines.ts';

export interface Report {
  readonly exitCode: number;
  /** For stdout. With `--json`, `json` is printed instead. */
  readonly lines: readonly string[];
  readonly json: object;
  /** For stderr. */
  readonly notes: readonly string[];
}

const requestsShown = 3;
const maxMembersShown = 20;

/**
 * The plan. Every run prints its notes, and a dry run also prints the first requests. `changesById` says that the plan
 * leads to updates or deletes, so the caller must first check that the ids name the right records.
 */
export function planOf(run: Run): Report & { readonly changesById: boolean } {
  const { rounds, parts, options, list } = run;
  const { source } = parts;
  const plan = { create: 0, update: 0, delete: 0, unchanged: 0, absent: 0, waiting: 0 };
  const requests: string[][] = [];
  const updated: string[] = [];
  for (const [key, step] of rounds.steps()) {
    const action = plannedAction(step);
    if (action !== undefined) plan[action] += 1;
    // `absent` records have no row in the file. `kept` ones are only remembered by their id, and are not counted.
    else if (step.do === 'nothing' && step.is !== 'kept') plan[step.is] += 1;
    else if (step.do === 'report' || step.do === 'read') plan.waiting += 1;
    if (action === 'update') updated.push(key);
    if (action === undefined || requests.length === requestsShown) continue;
    const { label, members } = rounds.changeOf(key, { action });
    const [first, ...rest] = requestLines(membersOf(`{${members()}}`)!, { target: options.upstream });
    requests.push([`${label}: ${first}`, ...rest.map((line) => `  ${line}`)]);
  }
  const words = [
    `${plan.create} to create, ${plan.update} to update, ${plan.delete} to delete, ${plan.unchanged} unchanged`,
    ...(plan.waiting > 0 ? [`${plan.waiting} waiting for an earlier call or a person`] : []),
    ...absentWords(plan.absent),
    ...strangerWords(list),
  ];
  const notes = [`${counted(source.rows.size, source.unit)}: ${words.join(', ')}`];
  const leftOut = new Set(updated.flatMap((key) => leftOutOf(key, parts)));
  if (leftOut.size > 0)
    notes.push(
      `Warning: some updates leave out ${[...leftOut].slice(0, maxMembersShown).map(quoted).join(', ')}, so the API may keep the old values. To clear a value, send null or an empty text, for example with --empty null.`,
    );
  if (list) notes.push(...uncheckableLines(list, source));
  const differences = list && options.dryRun ? sumDifferences(updated, list, source) : [];
  const json = { plan, requests, ...listMembers(list, differences) };
  // `isCreatePartial`: a create lacks some columns, so an update follows it.
  const changesById = plan.update + plan.delete > 0 || (plan.create > 0 && parts.requests.templates.isCreatePartial);
  return {
    exitCode: exitCodes.ok,
    lines: requests.flat(),
    json,
    notes: [...notes, ...differenceLines(differences), ...(options.dryRun ? dryRunNotes(run) : [])],
    changesById,
  };
}

/**
 * Names the records that have a problem, and the "strangers": records at the API that neither the file nor an earlier
 * sync knows.
 */
function dryRunNotes(run: Run): string[] {
  const troubled: TroubledRecord[] = [];
  for (const [key, step] of run.rounds.steps())
    if (step.do === 'report') troubled.push(describeTrouble(key, step, run));
  const strangers = run.list?.matches.strangers.map(({ key }) => key!) ?? [];
  const never = `The sync never deletes the records that are only at the API, such as ${firstOf(strangers)}.`;
  return [...troubleLines(troubled, run.parts.source.unit), ...(strangers.length > 0 ? [never] : [])];
}

/** The members that the update of this record omits, although the options or other rows have them. */
function leftOutOf(key: string, { source, ledger }: Parts): string[] {
  return ledger.records.has(key) ? source.members.leftOutOf(source.rows.get(key)!.request!.updateBody) : [];
}

/**
 * The report after the calls.
 * @param trialStop usually undefined. A first run tests `--list` with one create (`trial.ts`). If it has stopped there,
 * this says why, and the calls that it has not made count as not confirmed.
 */
export function resultOf(run: Run, trialStop: TrialStop | undefined): Report {
  const { rounds, parts, options, list } = run;
  const { confirmed } = parts.tally;
  const counts = { created: 0, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 0 };
  // An update or delete does not count if the API has accepted it, but its list does not show the change.
  for (const [key, action] of confirmed)
    if (action === 'create' || rounds.marks.get(key) !== 'differs') counts[`${action}d`] += 1;
  const troubled: TroubledRecord[] = [];
  for (const [key, step] of rounds.steps()) {
    if (trialStop !== undefined && step.do !== 'nothing' && step.do !== 'report') counts.unconfirmed += 1;
    else if (step.do !== 'nothing') troubled.push(describeTrouble(key, step, run));
    else if (step.is === 'absent') counts.absent += 1;
    else if (step.is === 'unchanged' && !confirmed.has(key)) counts.unchanged += 1;
  }
  counts.unconfirmed += troubled.length;
  const { created, updated, deleted, unchanged, absent, unconfirmed } = counts;
  const words = [
    `${created} created, ${updated} updated, ${deleted} deleted, ${unchanged} unchanged`,
    ...absentWords(absent),
    ...strangerWords(list),
    ...(unconfirmed > 0 ? [`${unconfirmed} not confirmed`] : []),
  ];
  // If `--list` has not passed that test, its values may belong to other records, so no differences are shown.
  const shown = trialStop === undefined ? troubled : troubled.filter(({ trouble }) => trouble !== 'differs');
  const differing = shown.flatMap(({ key, trouble }) => (trouble === 'differs' ? key : []));
  const differences = list ? sumDifferences(differing, list, parts.source) : [];
  const failure =
    list?.failure && `The results are kept, but the list could not be read after the calls: ${list.failure}`;
  const withoutPerson = unconfirmed > 0 || failure || trialStop ? exitCodes.notAll : exitCodes.ok;
  return {
    exitCode: trialStop?.needsPerson || troubled.some((record) => record.needs_person) ? exitCodes.held : withoutPerson,
    lines: [words.join(', ')],
    json: {
      counts,
      troubles: troubled,
      ...listMembers(list, differences),
      ...(trialStop && { list_error: trialStop.lines.join(' ') }),
    },
    notes: [
      ...resultNotes(parts.tally, options),
      ...troubleLines(shown, parts.source.unit),
      ...differenceLines(differences, list),
      ...(trialStop?.lines ?? (failure ? [failure] : [])),
    ],
  };
}

function resultNotes(tally: Tally, { id }: SyncOptions): string[] {
  const earlier = tally.ofEarlierRuns.size;
  const notes = earlier > 0 ? [`The counts include ${counted(earlier, 'result')} of earlier runs.`] : [];
  if (tally.hasIdFrom202 && id === undefined)
    notes.push(
      "Warning: the id of a new record comes from a 202, where /id often names a task. An update would then reach another record. If it is the record's id, add --id /id. Otherwise, give the upstream a follow rule, and start a new --state with --adopt.",
    );
  return notes;
}

function absentWords(count: number): string[] {
  return count > 0 ? [`${count} not in the file (--delete deletes them)`] : [];
}

function strangerWords(list: List | undefined): string[] {
  const count = list?.matches.strangers.length ?? 0;
  return count > 0 ? [`${count} only at the API`] : [];
}

function listMembers(list: List | undefined, members: readonly MemberDifference[]): object {
  if (list === undefined) return {};
  const only_at_api = list.matches.strangers.map(({ key, id = null }) => ({ key, id }));
  const differences = members.map(({ member, records, example }) => ({ member, records, example }));
  return { only_at_api, differences, list_error: list.failure ?? null };
}
