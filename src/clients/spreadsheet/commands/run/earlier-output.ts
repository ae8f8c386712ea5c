/**
 * Reads the file that already exists at `--out`, so that a run does not repeat its POSTs. Suppose that a user has sent
 * orders.csv, and runs the same command in another folder, with the same `--out`. The database of that folder knows no
 * call, so the run would create every order again. Only the old output still shows that they succeeded. The run
 * therefore objects to each POST that it would send although the output shows a success.
 */
import { createReadStream } from 'node:fs';
import { parseJson } from '../../../../system/json/json-pointer.ts';
import { addOption, sentence } from '../../../../system/text-file/sentence.ts';
import { UsageError } from '../../../commands/run-client-command.ts';
import { keyedItems } from '../../../in-process/items.ts';
import type { SluiceClient } from '../../../library/index.ts';
import { textLines } from '../../../library/ndjson.ts';
import { unlessGone } from '../../expected-errors.ts';
import { type Objection, ObjectionRows } from '../../objections/objection.ts';
import { findRecurringRows } from '../../result/recurring-rows.ts';
import { lastTarget } from '../../result/run-record.ts';
import { HashIndex, hashOf } from '../../submission/hash-index.ts';
import { withoutSuffixes } from '../../submission/item-keys.ts';
import { unknownAtOutCause } from '../../submission/plan-remarks.ts';
import type { PlannedSubmission } from '../../submission/submission.ts';
import type { Table } from '../../table/table.ts';
import { customIdOf, openaiForm, plainForm } from '../answer-form.ts';
import { type OpenOptions, openCalls } from '../open-calls.ts';
import { batchName } from '../submission-options.ts';
import { isSameFile, statOf } from './replace-file.ts';

/**
 * For a table: the rows that `out` shows as succeeded, with the idempotency keys that they would have as input.
 * `isInTable` says that the input still has the row, perhaps edited. Yields nothing if `out` has no states, or if it is
 * known to come from a run to another API, method or path.
 */
export async function* succeededRows(
  out: string,
  { file, table, options }: { readonly file: string; readonly table: Table | undefined; readonly options: OpenOptions },
  client: SluiceClient | undefined,
  signal: AbortSignal,
) {
  if (!(await statOf(out))?.isFile() || (await isSameFile(file, out))) return;
  // Excel may have saved the result in another encoding than the input has. An unread result would protect no POST.
  // So UTF-8 is tried first, and then `--encoding` or Windows-1252, which reads any bytes and keeps the ASCII states.
  const open = (encoding?: string) => openCalls(out, { ...options, encoding }, signal).catch(unlessUnusable);
  const result = (await open()) ?? (await open(options.encoding ?? 'windows-1252'));
  if (result?.shownState === undefined) return;
  const records = (await client?.listRuns({ signal })) ?? [];
  const last = lastTarget(records, { columns: result.table!.columns, name: batchName(out) ?? out }, result.options!);
  if (last === 'other') return;
  // An edited row has a new key, so the rows are also matched by their cells. That is skipped if this database has a
  // record of writing `out`: the folder is then the right one, even if its old jobs have been deleted.
  const recurring = last === 'same' ? undefined : await findRecurringRows(result.table!, table!, options.keyColumn);
  for await (const { index, key } of keyedItems(result.items(), {})) {
    const number = result.numberOf(index);
    if (result.shownState(index) === 'succeeded')
      yield { number, key: key!, isInTable: recurring?.has(number) === true };
  }
}

function unlessUnusable(error: unknown): undefined {
  if (!(error instanceof UsageError)) throw error;
}

/**
 * For a file of JSON lines: objects to the POSTs that `out` shows as succeeded, if the service does not know their
 * jobs.
 * @param sending has only the calls that the run is about to send
 */
export async function unknownLines(out: string, sending: PlannedSubmission): Promise<Objection[]> {
  const { client, calls, defaults, signal } = sending;
  const file = await statOf(out);
  if (!file?.isFile() || file.size === 0 || calls.total === 0) return [];
  const [form, idOfKey] = calls.kind === 'openai' ? [openaiForm, customIdOf] : [plainForm, withoutSuffixes];
  const posts = new HashIndex();
  for await (const { index, key, fields } of keyedItems(calls.items(), defaults)) {
    const isPost = (fields.method ?? defaults.method ?? 'POST') === 'POST';
    if (isPost && key !== null) posts.set(hashOf(idOfKey(key)), index);
  }
  if (posts.size === 0) return [];
  const shown = new ObjectionRows();
  for await (const text of textLines(createReadStream(out))) {
    const line = Object(parseJson(text));
    const index = posts.get(hashOf(form.idOf(line, text) ?? ''));
    const { id, hasSucceeded } = form.jobOf(line);
    if (index === undefined || !hasSucceeded) continue;
    // If the service knows the job, the database is the right one, and the line was edited or goes to a second API.
    // Only the first such line is looked up.
    if (shown.count === 0 && (await client?.getJob(String(id), { signal }).catch(unlessGone))) return [];
    shown.add(calls.numberOf(index));
  }
  return shown.objections({
    cause: unknownAtOutCause,
    remedy: sentence`Run the command in the folder of the first run. To send the lines anew, ${addOption('--again')}`,
  });
}
