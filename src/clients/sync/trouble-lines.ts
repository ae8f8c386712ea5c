/** Describes the records that are not confirmed, for `--json` and in lines. */

import { quoted } from '../../system/errors.ts';
import { batchArguments } from '../commands/batch-arguments.ts';
import { shortMessage } from '../commands/failure-lines.ts';
import type { Step } from './next-step.ts';
import { callOf } from './record.ts';
import { describeResponse } from './response.ts';
import type { Run } from './run.ts';
import { stepsWithoutRow, type Trouble, troubles, wrongMethodStep } from './troubles.ts';

export interface TroubledRecord {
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

/** `--json` has them all. */
const [maxCauses, maxKeysOfCause] = [50, 20];

export function describeTrouble(key: string, step: Step, { rounds, parts, options }: Run): TroubledRecord {
  const { source, ledger, jobs, sightings } = parts;
  const trouble = step.do === 'report' ? step.trouble : step.do === 'read' ? 'missing' : 'unfinished';
  const rejection = rounds.rejections.get(key);
  const job = rejection === undefined ? jobs.of(key) : undefined;
  const call = callOf(ledger.records.get(key));
  const row = source.rows.get(key)?.number ?? null;
  const { needsPerson, step: advice } = troubles[trouble];
  const record = ledger.records.get(key);
  const crossing = record?.is === 'crossed' ? `ids ${quoted(record.id)} and ${quoted(record.otherId)}` : undefined;
  const sighting = trouble === 'unproven' ? sightings.of(key)?.message : undefined;
  const isWrongMethod = trouble === 'refused' && job?.status === 405;
  return {
    key,
    row,
    trouble,
    needs_person: needsPerson,
    status: job?.status ?? null,
    message: rejection ?? crossing ?? sighting ?? job?.message ?? null,
    step: (isWrongMethod ? wrongMethodStep : (row === null && stepsWithoutRow[trouble]) || advice).replace(
      'BATCH',
      batchArguments(call?.batchId ?? 'BATCH', options),
    ),
    job_id: call?.jobId ?? null,
    batch_id: call?.batchId ?? null,
  };
}

/** One line for each cause. Those that need a person come first. */
export function troubleLines(troubled: readonly TroubledRecord[], unit: string): string[] {
  const causes = new Map<string, string[]>();
  for (const { key, row, trouble, status, message, step } of troubled.toSorted(
    (a, b) => +b.needs_person - +a.needs_person,
  )) {
    // These messages differ for each record, although their cause is one.
    const [own, shared] = trouble === 'wrong_id' ? [`, ${message}`, null] : ['', message];
    const response = describeResponse(status, shared && shortMessage(shared));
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
