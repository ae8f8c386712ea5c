/** The list of held calls as a file, and the way back: the answers that a person has written into it. Pure. */

import { csvCell } from '../../../system/csv-cell.ts';
import type { JobSummary } from '../../library/generated/api-types.ts';
import { type Answers, undecided } from './answer.ts';
import { firstCallAt, listReferences } from './calls.ts';
import type { ApiRecord } from './read-export.ts';
import type { HeldJob } from './table-row.ts';

/** CSV in which no cell is a formula. The byte order mark tells Excel that it is UTF-8. */
export function listAsCsv(jobs: readonly HeldJob[], answers: Answers): string {
  const rows = jobs.map(
    (job): Record<string, string | null | undefined> => ({
      job_id: job.job_id,
      api: job.upstream,
      account: job.partition_key,
      record: job.ordering_key,
      label: job.label,
      call: `${job.method} ${job.path}`,
      time: firstCallAt(job),
      ...Object.fromEntries(listReferences(job)),
      ...Object.fromEntries(job.cells ?? []),
      answer: answers[job.job_id],
    }),
  );
  const columns = [...new Set(rows.flatMap(Object.keys).filter((name) => name !== 'answer')), 'answer'];
  const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
  const cell = (text: string) => decoder.decode(csvCell(encoder.encode(text.trim())));
  const lines = [columns, ...rows.map((row) => columns.map((name) => row[name] ?? ''))];
  return `\ufeff${lines.map((cells) => `${cells.map(cell).join(',')}\r\n`).join('')}`;
}

/** undefined: the rows are an export. Throws an Error for a list that has lost a column. */
export function readOwnList(jobs: readonly JobSummary[], rows: readonly ApiRecord[]): Answers | undefined {
  const columns = [...rows[0]!.cells.keys()];
  if (!columns.includes('job_id') || !columns.includes('answer')) {
    // As an export, the list would match itself, and each call would count as gone through.
    const ownValues = new Set(jobs.flatMap((job) => [job.job_id, `${job.method} ${job.path}`]));
    const hasOwnValue = rows.some(({ cells }) => [...cells.values()].some((cell) => ownValues.has(cell)));
    const hasOwnColumn = columns.some((name) => name === 'idempotency_key' || name.startsWith('metadata.'));
    if (!hasOwnValue && !(hasOwnColumn && columns.includes('answer'))) return undefined;
    throw new Error(
      'This file comes from Sluice, and not from the API. A filled list needs its columns “job_id” and “answer”.',
    );
  }
  const answers = new Map<string, string>();
  for (const { cells } of rows) {
    const id = cells.get('job_id') ?? '';
    // A spreadsheet writes #N/A where its look-up has found nothing.
    const text = withoutFormulaMarks(cells.get('answer') ?? undecided).replace(/^#N\/A$/, '');
    answers.set(id, (answers.get(id) ?? text) === text ? text : undecided);
  }
  return Object.fromEntries(answers);
}

/** Takes out the apostrophes that `csvCell` has put in. */
function withoutFormulaMarks(cell: string): string {
  return cell.replace(/(^|[;\t\r\n])'(?=[\s"]*[-=+@＝＋－＠])/g, '$1');
}
