/**
 * Recognises the file that the held calls were made from. Pure.
 *
 * A table with `email,name` has a row for each held call, whether or not the call has arrived, and so would prove them all.
 * This finds only a plain copy. For any other file, only the person knows where it comes from.
 */
import type { RunRecord } from '../../library/generated/api-types.ts';
import { looksSecret } from '../../spreadsheet/calls/row-label.ts';
import { hasSentColumns } from '../../spreadsheet/result/run-record.ts';
import { columnKey } from '../../spreadsheet/table/table.ts';
import { splitPath } from './calls.ts';
import { simplify } from './near-match.ts';
import type { ApiRecord } from './read-export.ts';
import { type HeldJob, isRow, listKeyCells, shortName } from './table-row.ts';

/** The members of an item that a list of jobs lacks or nests, and the members of OpenAI's format. */
const itemMember = /^(body|headers|metadata|costs|replaces|custom_id|url)\b/;

/** Whether the file has the first hundred held calls of a batch, and nothing from the API. The order of the rows does not count. */
export function isSentFile(jobs: readonly HeldJob[], file: readonly ApiRecord[], runs: readonly RunRecord[]): boolean {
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
