/** Submits the rows of a table as one batch, and stores the file with it. The same file and settings continue the same batch. */

import { systemClock } from '../../../../system/clock.ts';
import { blobBytes } from '../../../../system/text-file/bytes.ts';
import { FileError } from '../../../../system/text-file/file-error.ts';
import { plannedEntry } from '../../../../system/text-file/not-sent.ts';
import {
  type BatchSummary,
  type LineSubmission,
  type SluiceClient,
  SluiceError,
  SluiceLostLinesError,
} from '../../../library/index.ts';
import type { Calls } from '../../../spreadsheet/calls/calls.ts';
import { digestOf, digestOfAll } from '../../../spreadsheet/calls/digest.ts';
import { unlessForbidden } from '../../../spreadsheet/expected-errors.ts';
import { refusedEntry } from '../../../spreadsheet/result/entries.ts';
import { recordOf } from '../../../spreadsheet/result/run-record.ts';
import { carryOut } from '../../../spreadsheet/submission/carry-out.ts';
import { planLine } from '../../../spreadsheet/submission/plan-summary.ts';
import { nameOfBatch } from '../../../spreadsheet/submission/submission.ts';
import type { Table } from '../../../spreadsheet/table/table.ts';
import type { Order, Sent, Upload } from '../tasks.ts';
import { answersName } from './download.ts';
import { lineDefaults, linesOf, tableOptions } from './options.ts';
import { checkRows, compare } from './preview.ts';
import type { Context } from './steps.ts';

const shownRefusals = 5;
/** A stream that a closed page has left holds its batch for 10 seconds. */
const patienceMs = 30_000;

const [firstWaitMs, longestWaitMs] = [250, 2_000];

export async function send(upload: Order<'send'>['input'], context: Context): Promise<Sent> {
  const { client, signal, step } = context;
  const { calls, table } = await checkRows(upload, context);
  // The browser needs the whole body before it sends any, so the lines are made only once.
  const texts: string[] = [];
  for await (const text of calls.items()) step('Writing the requests', texts.push(text) / calls.total);
  async function* items() {
    yield* texts;
  }
  const plan = await compare({ ...calls, items, lines: items }, upload, context);
  if (plan.summary.calls > upload.plannedCalls) {
    throw new FileError(
      `Nothing was sent, because the plan has changed since the preview. It is now ${planLine(plan.summary)}.`,
    );
  }
  const defaults = lineDefaults(upload.settings);
  // Anyone who may read the batch can download its result, at any time.
  const record = recordOf(calls, answersName(upload.file.name, table));
  if (record) await client.recordRun(record, { signal });

  const submit = async (idempotencyKey: string): Promise<Sent & { readonly hasOldRefusals: boolean }> => {
    // The file goes as soon as the batch has an id, because the page may be closed before the last row is stored.
    let stored: Promise<unknown> | undefined;
    const onBatch = (id: string) => {
      stored = storeFile(id, upload, { ...calls, table }, context);
      stored.catch(() => undefined);
    };
    const name = nameOfBatch(upload.file.name);
    const options = { defaults, name, idempotencyKey, onBatch, patienceMs, respondAfterRequest: true };
    const submission = client.submitLines(plan.lines, options);
    const sent = await countVerdicts(submission, calls, context);
    await carryOut(client, plan, submission.batchId!, signal);
    step('Storing the file');
    // A batch with an erased job gets no file.
    await stored?.catch((error: unknown) => {
      if (!(error instanceof SluiceError && error.code === 'conflict')) throw error;
    });
    // A replayed verdict has the first state of its job.
    const { jobs } = await client.getBatch(submission.batchId!, { signal });
    const stoppedRows = Math.min(sent.knownRows, jobs.cancelled + jobs.expired);
    return { ...sent, knownRows: sent.knownRows - stoppedRows, stoppedRows, batchId: submission.batchId! };
  };

  // A new batch is always safe, because the keys of the rows prevent second calls.
  const anew = () => submit(`table-${digestOf(String(crypto.getRandomValues(new Uint32Array(8))))}`);
  if (plan.idempotencyKey === undefined) return anew();
  // Another file with the same calls gets a batch of its own, because a batch has one file.
  const key = `table-${digestOf(plan.idempotencyKey + (await digestOfAll(blobBytes(upload.file).read())))}`;
  if (await hasEndedShort(client, key, calls.total)) return anew();
  try {
    const sent = await submit(key);
    // A batch repeats its first verdicts, although their cause may be gone.
    return sent.hasOldRefusals && sent.newCalls === 0 ? await anew() : sent;
  } catch (error) {
    // The batch was closed or cancelled before it had all rows, or has a gap.
    if (error instanceof SluiceError && ['conflict', 'resume_mismatch'].includes(error.code)) return anew();
    throw error;
  }
}

/** Sends the lines. Throws a FileError if some are lost on the way. */
async function countVerdicts(submission: LineSubmission, calls: Calls, { step }: Context) {
  const sent = {
    newCalls: 0,
    knownRows: 0,
    reportedRows: 0,
    refusedRows: 0,
    firstRefusals: [] as string[],
    hasOldRefusals: false,
  };
  const over = new AbortController();
  void lookForBatch(submission, over.signal);
  try {
    for await (const line of submission) {
      step('Storing the rows', (line.index + 1) / calls.total);
      const planned = plannedEntry(line.idempotency_key);
      if (planned !== undefined) sent[planned.state === 'succeeded' ? 'knownRows' : 'reportedRows'] += 1;
      else if (line.verdict === 'accepted' && line.replayed !== true) sent.newCalls += 1;
      else if (line.verdict === 'accepted' || line.verdict === 'duplicate') sent.knownRows += 1;
      else {
        sent.hasOldRefusals ||= line.replayed === true;
        if (sent.refusedRows++ >= shownRefusals) continue;
        sent.firstRefusals.push(`row ${calls.numberOf(line.index)}: ${refusedEntry(line).answer.message}`);
      }
    }
    return sent;
  } catch (error) {
    throw error instanceof SluiceLostLinesError ? lostRowsError(error, calls) : error;
  } finally {
    over.abort();
  }
}

/** The header and the separator are stored as they were found, because the templates have helped to find them. */
function storeFile(
  batchId: string,
  { file, settings }: Upload,
  calls: Calls & { readonly table: Table },
  { client }: Context,
) {
  const { dialect, headerRow } = calls.table;
  const { sheet, encoding } = tableOptions(settings);
  return client.putBatchFile(batchId, file, {
    name: nameOfBatch(file.name) ?? 'table',
    header_row: headerRow,
    add: linesOf(settings.add),
    ...(dialect.kind === 'csv' && { delimiter: dialect.delimiter }),
    ...(sheet !== undefined && { sheet }),
    ...(encoding !== undefined && { encoding }),
    ...(settings.rows !== '' && { rows: settings.rows }),
    ...(calls.result && {
      result: calls.result.isUpdated ? 'update' : 'keep',
      method: calls.result.method as typeof settings.method,
    }),
  });
}

/**
 * The response of a stream may begin only after its last line. So this asks for the batch until it is found, and the
 * submission calls `onBatch` during the upload.
 */
async function lookForBatch(submission: LineSubmission, signal: AbortSignal): Promise<void> {
  for (let ms = firstWaitMs; ; ms = Math.min(2 * ms, longestWaitMs)) {
    await systemClock.sleep(ms, signal);
    if (signal.aborted || (await submission.findBatch()) !== undefined) return;
  }
}

/** Whether the batch of this key has ended without all rows. It cannot get the others. */
async function hasEndedShort(client: SluiceClient, key: string, rows: number): Promise<boolean> {
  const page = await client
    .call<{ items: BatchSummary[] }>('GET', '/v1/batches', { query: { idempotency_key: key } })
    .catch(unlessForbidden);
  return page?.items.some(({ status, counts }) => status !== 'incomplete' && counts.total < rows) ?? false;
}

function lostRowsError(lost: SluiceLostLinesError, { numberOf }: Calls): FileError {
  const { lastGoodIndex, isOrdered } = lost;
  const [place, calls] =
    lastGoodIndex < 0
      ? ['The gap begins in the first row', 'the first call']
      : [`The last row before the gap is row ${numberOf(lastGoodIndex)}`, 'the calls of that row and the next'];
  const order = 'If the upstream uses a FIFO queue, a missing row would arrive after later ones. Check those first.';
  return new FileError(
    [
      'Rows were lost on the way to Sluice. A proxy has probably dropped a part of the upload.',
      `${place}. Check ${calls}, because a cut can join the halves of two rows.`,
      ...(isOrdered ? [order] : []),
    ],
    { cause: lost },
  );
}
