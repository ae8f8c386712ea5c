/**
 * What the files of a person say about each held call. Pure.
 * A call with an empty answer gets retried. So it has one only after the person has stated that the files are complete.
 */
import type { JobSummary, RunRecord } from '../../library/generated/api-types.ts';
import { type Answers, undecided } from './answer.ts';
import { listFields, type Matching, match } from './matchings.ts';
import { readOwnList } from './own-list.ts';
import type { ApiRecord } from './read-export.ts';
import { isSentFile } from './sent-file.ts';
import type { HeldJob } from './table-row.ts';

export interface Evidence {
  /** By id, as they were when the last file came. A file says nothing about a later call. */
  readonly jobs: ReadonlyMap<string, HeldJob>;
  /** The jobs whose call came after the first page of the export. A later page can have their record, but proves no absence. */
  readonly lateIds: ReadonlySet<string>;
  /** Of all exports so far. Empty for the page's own list. */
  readonly records: readonly ApiRecord[];
  /** All jobs of their batches. */
  readonly others: readonly HeldJob[];
  /** As the person has chosen them. Empty: not yet. */
  readonly field: string;
  readonly column: string;
  readonly chosen: Matching | undefined;
  /** Empty for a call that the files lack. */
  readonly answers: Answers;
  readonly isComplete: boolean;
}

export const noEvidence: Evidence = {
  jobs: new Map(),
  lateIds: new Set(),
  records: [],
  others: [],
  field: '',
  column: '',
  chosen: undefined,
  answers: {},
  isComplete: false,
};

/** An export is a further page of the earlier ones, and the page's own list replaces them. Throws an Error for a person. */
export function addFile(
  earlier: Evidence,
  held: readonly HeldJob[],
  added: readonly ApiRecord[],
  runs: readonly RunRecord[] = [],
  others: readonly HeldJob[] = [],
): Evidence {
  const current = new Map(held.map((job) => [job.job_id, job]));
  const answers = readOwnList(held, added);
  if (answers !== undefined) return { ...noEvidence, jobs: current, answers };
  if (isSentFile(held, added, runs)) {
    throw new Error(
      'This looks like the file that was sent: it has each call, and nothing from the API. Export the API’s records with their ids. If the API has none, look each call up, and write {} as its answer.',
    );
  }
  // An export with all the earlier records needs none of the earlier files.
  const texts = new Set(added.map(({ json }) => json));
  const isFirst = earlier.records.every(({ json }) => texts.has(json));
  if (!isFirst && (lacksColumn(added, earlier.records) || lacksColumn(earlier.records, added))) {
    throw new Error('This export has other columns than the earlier one. To use it alone, choose “Start again”.');
  }
  const jobs = isFirst ? current : new Map([...earlier.jobs, ...current]);
  const unseen = held.filter((job) => !hasSeen(earlier, job)).map(({ job_id }) => job_id);
  const lateIds = new Set(isFirst ? [] : [...earlier.lateIds, ...unseen]);
  // Pages can overlap.
  const records = [...new Map([...earlier.records, ...added].map((record) => [record.json, record])).values()];
  // A choice stays only for a further page, because another file can have another meaning.
  return choose({ ...noEvidence, jobs, lateIds, records, others }, isFirst ? noEvidence : earlier);
}

/** Whether no record has a member that all the others have. A nested object may be null on a whole page. */
function lacksColumn(records: readonly ApiRecord[], others: readonly ApiRecord[]): boolean {
  return [...others[0]!.cells.keys()].some(
    (column) =>
      !column.includes('.') &&
      others.every(({ cells }) => cells.get(column)) &&
      !records.some(({ cells }) => cells.has(column)),
  );
}

export function choose(evidence: Evidence, { field, column }: Pick<Evidence, 'field' | 'column'>): Evidence {
  const calls = column === '' ? undefined : listFields([...evidence.jobs.values()]).get(field);
  const chosen = calls && match(calls, evidence.others, evidence.records, column);
  const answers: Record<string, string> = {};
  for (const [{ job }, record] of chosen?.pairs ?? []) answers[job.job_id] = record.json;
  for (const { job } of chosen?.absent ?? []) answers[job.job_id] = '';
  return { ...evidence, field, column, chosen, answers, isComplete: false };
}

export function answerFor(evidence: Evidence, job: JobSummary): string {
  const answer = evidence.answers[job.job_id];
  if (answer === undefined || !hasSeen(evidence, job)) return undecided;
  return answer === '' && (!evidence.isComplete || evidence.lateIds.has(job.job_id)) ? undecided : answer;
}

/** Why the export decides nothing about a call, even if it is complete. undefined: it does, or no column is chosen. */
export function whyUndecided(evidence: Evidence, job: JobSummary): string | undefined {
  const { chosen, answers } = evidence;
  if (chosen === undefined || answerFor({ ...evidence, isComplete: true }, job) !== undecided) return undefined;
  if (!hasSeen(evidence, job)) return 'The export is older than this call. Give a newer one.';
  if (job.job_id in answers) return 'A page of the export is older than this call. Start again with a newer export.';
  return 'The export neither shows its record nor rules one out, for example because a value is similar, or another row has it too. Look it up.';
}

function hasSeen({ jobs }: Evidence, job: JobSummary): boolean {
  const known = jobs.get(job.job_id);
  return known !== undefined && known.last_call?.ended_at === job.last_call?.ended_at;
}
