/** The plan and the result of a run, as text and as JSON. */
import { batchArguments } from '../cli/batch-arguments.ts';
import { shortMessage } from '../cli/failure-lines.ts';
import { exitCodes } from '../cli/run-client-command.ts';
import { membersOf } from '../spreadsheet/json/json-object.ts';
import { requestLines } from '../spreadsheet/submission/dry-run.ts';
import { counted } from '../system/counted.ts';
import { quoted } from '../system/errors.ts';
import { plannedAction, type Step } from './next-step.ts';
import type { SyncOptions } from './options.ts';
import { callOf } from './record.ts';
import type { Parts, Rounds } from './rounds.ts';
import { refusedDeleteStep, type Trouble, troubles } from './troubles.ts';

export interface Report {
  readonly exitCode: number;
  /** For stdout, or else `json`. */
  readonly lines: readonly string[];
  readonly json: object;
  /** For stderr. */
  readonly notes: readonly string[];
}

interface TroubledRecord {
  readonly key: string;
  readonly row: number | null;
  readonly trouble: Trouble;
  readonly needs_person: boolean;
  readonly status: number | null;
  readonly message: string | null;
  readonly step: string;
  readonly job_id: string | null;
  readonly batch_id: string | null;
}

const requestsShown = 3;
/** `--json` has them all. */
const [maxCauses, maxKeysOfCause] = [50, 20];

/** The report of a dry run. Its notes are the plan that every run prints. */
export function planOf(rounds: Rounds, parts: Parts, options: SyncOptions): Report {
  const { source } = parts;
  const leftOut = new Set<string>();
  const plan = { create: 0, update: 0, delete: 0, unchanged: 0, absent: 0, waiting: 0 };
  const requests: string[][] = [];
  for (const [key, step] of rounds.steps()) {
    const action = plannedAction(step);
    if (action !== undefined) plan[action] += 1;
    else if (step.do === 'nothing' && step.is !== 'kept') plan[step.is] += 1;
    else if (step.do === 'report') plan.waiting += 1;
    if (action === 'update') for (const pointer of leftOutOf(key, parts)) leftOut.add(pointer);
    if (action === undefined || requests.length === requestsShown) continue;
    const { label, members } = rounds.changeOf(key, { action });
    const [first, ...rest] = requestLines(membersOf(`{${members()}}`)!, { target: options.upstream });
    requests.push([`${label}: ${first}`, ...rest.map((line) => `  ${line}`)]);
  }
  const words = [
    `${plan.create} to create, ${plan.update} to update, ${plan.delete} to delete, ${plan.unchanged} unchanged`,
    ...(plan.waiting > 0 ? [`${plan.waiting} waiting for an earlier call or a person`] : []),
    ...absentWords(plan.absent),
  ];
  const notes = [`${counted(source.rows.size, source.unit)}: ${words.join(', ')}`];
  if (leftOut.size > 0)
    notes.push(
      `Warning: some updates leave out ${[...leftOut].slice(0, maxKeysOfCause).map(quoted).join(', ')}, so the API may keep the old values. To clear a value, send null or an empty text, for example with --empty null.`,
    );
  return { exitCode: exitCodes.ok, lines: requests.flat(), json: { plan, requests }, notes };
}

function leftOutOf(key: string, { source, ledger }: Parts): string[] {
  return ledger.records.has(key) ? source.members.leftOutOf(source.rows.get(key)!.request!.updateBody) : [];
}

export function resultOf(rounds: Rounds, parts: Parts, options: SyncOptions): Report {
  const counts = { created: 0, updated: 0, deleted: 0, unchanged: 0, absent: 0, unconfirmed: 0 };
  for (const action of rounds.confirmed.values()) counts[`${action}d`] += 1;
  const troubled: TroubledRecord[] = [];
  for (const [key, step] of rounds.steps()) {
    if (step.do !== 'nothing') troubled.push(describeTrouble(key, step, rounds, parts, options));
    else if (step.is === 'absent') counts.absent += 1;
    else if (step.is === 'unchanged' && !rounds.confirmed.has(key)) counts.unchanged += 1;
  }
  counts.unconfirmed = troubled.length;
  const { created, updated, deleted, unchanged, absent, unconfirmed } = counts;
  const words = [
    `${created} created, ${updated} updated, ${deleted} deleted, ${unchanged} unchanged`,
    ...absentWords(absent),
    ...(unconfirmed > 0 ? [`${unconfirmed} not confirmed`] : []),
  ];
  const withoutPerson = unconfirmed > 0 ? exitCodes.notAll : exitCodes.ok;
  return {
    exitCode: troubled.some((record) => record.needs_person) ? exitCodes.held : withoutPerson,
    lines: [words.join(', ')],
    json: { counts, troubles: troubled },
    notes: [...resultNotes(rounds, options), ...troubleLines(troubled, parts.source.unit)],
  };
}

function resultNotes(rounds: Rounds, { id }: SyncOptions): string[] {
  const earlier = rounds.countEarlierResults();
  const notes = earlier > 0 ? [`The counts include ${counted(earlier, 'result')} of earlier runs.`] : [];
  if (rounds.hasIdFrom202 && id === undefined)
    notes.push(
      "Warning: the id of a new record comes from a 202, where /id often names a task. An update would then reach another record. If it is the record's id, add --id /id. Otherwise, give the upstream a follow rule, and start a new --state with --adopt.",
    );
  return notes;
}

function absentWords(count: number): string[] {
  return count > 0 ? [`${count} not in the file (--delete deletes them)`] : [];
}

function describeTrouble(
  key: string,
  step: Step,
  rounds: Rounds,
  { source, ledger, jobs }: Parts,
  options: SyncOptions,
): TroubledRecord {
  const trouble = step.do === 'report' ? step.trouble : step.do === 'read' ? 'missing' : 'unfinished';
  const rejection = rounds.rejections.get(key);
  const job = rejection === undefined ? jobs.of(key) : undefined;
  const call = callOf(ledger.records.get(key));
  const row = source.rows.get(key)?.number ?? null;
  const { needsPerson, step: advice } = troubles[trouble];
  const record = ledger.records.get(key);
  const crossing = record?.is === 'crossed' ? `ids ${quoted(record.id)} and ${quoted(record.otherId)}` : undefined;
  const sighting = trouble === 'unproven' ? rounds.sightings.get(key)?.message : undefined;
  return {
    key,
    row,
    trouble,
    needs_person: needsPerson,
    status: job?.status ?? null,
    message: rejection ?? crossing ?? sighting ?? job?.message ?? null,
    step: (trouble === 'refused' && row === null ? refusedDeleteStep : advice).replace(
      'BATCH',
      batchArguments(call?.batchId ?? 'BATCH', options),
    ),
    job_id: call?.jobId ?? null,
    batch_id: call?.batchId ?? null,
  };
}

/** One line for each cause. Those that need a person come first. */
function troubleLines(troubled: readonly TroubledRecord[], unit: string): string[] {
  const causes = new Map<string, string[]>();
  for (const { key, row, trouble, status, message, step } of troubled.toSorted(
    (a, b) => +b.needs_person - +a.needs_person,
  )) {
    // These messages differ for each record, although their cause is one.
    const [own, shared] = trouble === 'wrong_id' ? [`, ${message}`, null] : ['', message];
    const response = [status, shared && shortMessage(shared).replace(/\.$/, '')].filter(Boolean).join(' ');
    const cause = response === '' ? step : `${response}. ${step}`;
    const names = causes.get(cause) ?? [];
    names.push(`${quoted(key)} (${row === null ? 'not in the file' : `${unit} ${row}`}${own})`);
    causes.set(cause, names);
  }
  const lines = [...causes].slice(0, maxCauses).map(([cause, names]) => {
    const more = names.length > maxKeysOfCause ? ` and ${names.length - maxKeysOfCause} more (--json lists all)` : '';
    return `${names.slice(0, maxKeysOfCause).join(', ')}${more}: ${cause}`;
  });
  return causes.size > maxCauses
    ? [...lines, `… and ${causes.size - maxCauses} more causes (--json lists all)`]
    : lines;
}
