/**
 * The entry point for reading a file of calls. It takes the file's bytes, decides which of three kinds it is, and hands
 * it to the reader that checks that kind and turns it into the items of a batch:
 * - Rows: a CSV file, a workbook, or plain JSON objects. Templates such as `--path '/customers/{id}'` make their
 *   requests.
 * - Items that are already in Sluice's format, such as `{"method":"GET","path":"/customers/7"}`.
 * - Lines in the batch format of OpenAI or a similar provider, which have a `custom_id`.
 */
import type { Bytes } from '../../../system/text-file/bytes.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import type { JsonFile } from '../json/open-json.ts';
import { type OpenOptions, openFile } from '../open-file.ts';
import type { CallOptions, Calls } from './calls.ts';
import { planBatchLines } from './plan-batch-lines.ts';
import { planItems } from './plan-items.ts';
import { planRows } from './plan-rows.ts';
import { planTable } from './plan-table.ts';
import { RowItems } from './row-items.ts';
import { objectRows } from './row-sources.ts';

export type PlanOptions = CallOptions & Omit<OpenOptions, 'wanted'>;

const nothing = 'it has no lines: there is nothing to submit';

/** Throws a FileError. Each line of its message is one problem. */
export async function planCalls(bytes: Bytes, options: PlanOptions, signal?: AbortSignal): Promise<Calls> {
  if (bytes.size === 0) throw new FileError(nothing);
  const file = await openFile(bytes, { ...options, wanted: wantedColumns(options) }, signal);
  if ('table' in file) {
    if (options.format === 'openai') throw new FileError('it is not JSON, so it cannot be read with --format openai');
    return planTable(file.table, { ...options, columnNames: file.table.columns }, signal);
  }
  const { json } = file;
  if (json.total === 0) throw new FileError(nothing);
  const kind = kindOf(json.content, options);
  if (kind === 'items') return planItems(json, bytes, options, signal);
  if (kind === 'openai') return planBatchLines(json, bytes, options, signal);
  const maker = new RowItems({ ...options, columnNames: json.names });
  maker.refuseDoubleBraces(json.names);
  return { kind, options, ...(await planRows(objectRows(json), maker, options, signal)) };
}

/**
 * Decides how a file of JSON is read. Plain objects are rows only if an option gives a template for them. Otherwise
 * they count as items, and the service says what is wrong with them.
 */
export function kindOf(
  content: JsonFile['content'],
  { format, defaultPath, path = defaultPath, body, keyColumn }: CallOptions,
): 'rows' | 'items' | 'openai' {
  if (format === 'openai') return 'openai';
  if (body !== undefined || keyColumn !== undefined) return 'rows';
  if (content === 'batch-lines') return 'openai';
  return content === 'objects' && path !== undefined ? 'rows' : 'items';
}

/**
 * The columns that the templates name. An error in a template is ignored here, because the file may turn out to have
 * items, whose `--path` is no template. For rows, the error is raised later.
 */
function wantedColumns(options: CallOptions): string[] {
  try {
    return [...new Set(new RowItems(options).placeholders.map(({ column }) => column))];
  } catch (error) {
    if (error instanceof FileError) return [];
    throw error;
  }
}
