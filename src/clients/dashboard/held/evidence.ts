/**
 * What the files of a person say about each held call. Pure.
 * A call with an empty answer gets retried. So it has one only after the person has stated that the files are complete.
 */
import type { JobSummary, RunRecord } from '../../library/generated/api-types.ts';
import { looksSecret } from '../../spreadsheet/calls/row-label.ts';
import { hasSentColumns } from '../../spreadsheet/result/run-record.ts';
import { columnKey } from '../../spreadsheet/table/table.ts';
import { type Answers, undecided } from './answer.ts';
import { splitPath } from './calls.ts';
import { listFields, type Matching, match } from './matchings.ts';
import { simplify } from './near-match.ts';
import { readOwnList } from './own-list.ts';
import type { ApiRecord } from './read-export.ts';
import { type HeldJob, isRow, listKeyCells, shortName } from './table-row.ts';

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

/** The members of an item that a list of jobs lacks or nests, and the members of OpenAI's format. */
const itemMember = /^(body|headers|metadata|costs|replaces|custom_id|url)\b/;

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

/**
 * Recognises the file that the held calls were made from.
 *
 * A table with `email,name` has a row for each held call, whether or not the call has arrived, and so would prove them all.
 * This finds only a plain copy. For any other file, only the person knows where it comes from.
 *
 * Returns whether the file has the first hundred held calls of a batch, and nothing from the API. The order of the rows
 * does not count.
 */
function isSentFile(jobs: readonly HeldJob[], file: readonly ApiRecord[], runs: readonly RunRecord[]): boolean {
  const rows = file.map((record) => ({ record, values: new Set([...record.cells.values()].map(simplify)) }));
  const hasSource = (job: HeldJob) => {
    const keys = isRow(job) ? listKeyCells(job).map(([, text]) => text) : [job.idempotency_key];
    const sought = (keys.length > 0 ? keys : [...(job.cells?.values() ?? [''])]).map(simplify);
    return rows.some(({ record, values }) => sought.some((each) => values.has(each)) && isSourceOf(job, record, runs));
  };
  return [...Map.groupBy(jobs, ({ batch_id }) => batch_id).values()].some((batch) =>
    batch.slice(0, 100).every(hasSource),
  );
}

/** A spreadsheet may have reformatted a cell, and a template may have renamed it. So its name or its value is enough. */
function isSourceOf(job: HeldJob, { cells }: ApiRecord, runs: readonly RunRecord[]): boolean {
  const filled = [...cells].filter(([, cell]) => cell !== '');
  const columns = filled.map(([column]) => column);
  const isItem = columns.some((column) => /^body\b/.test(column));
  if (!isRow(job)) return isItem && columns.every((column) => itemMember.test(column) || column in job);
  const sent = [...(job.cells ?? []), ...listKeyCells(job)];
  const names = sent.map(([name]) => columnKey(shortName(name)));
  const values = [...sent.map(([, text]) => text), ...splitPath(job)].map(simplify);
  const isSent = ([column, cell]: [string, string]) =>
    names.includes(column) || values.includes(simplify(cell)) || looksSecret(column, cell);
  return filled.every(isSent) || hasSentColumns(runs, job.path, columns);
}
