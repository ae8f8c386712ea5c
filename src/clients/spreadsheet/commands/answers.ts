/** `sluice answers BATCH`: prints the answers of a batch, as lines or as a table. */

import { Command, InvalidArgumentError, Option } from 'commander';
import { jobStates } from '../../../system/job-values.ts';
import { print, printStream } from '../../../system/terminal.ts';
import { batchCommand, type NamedBatch } from '../../commands/batch-command.ts';
import { abandonedNote } from '../../commands/follow-batch.ts';
import { exitCodes, UsageError } from '../../commands/run-client-command.ts';
import type { AnswerOptions } from '../../library/index.ts';
import { unlessUnreadable } from '../expected-errors.ts';
import { openaiForm, plainForm } from './answer-form.ts';

const help = `
Examples:
  sluice answers BATCH > answers.ndjson
  sluice answers BATCH --state failed --csv --fields idempotency_key,status,message,/error/code > failed.csv

--fields takes members of the lines (index, idempotency_key, job_id, state, reason, status, message, complete, body), JSON pointers
into the body, like /data/id, or kept headers, like header:location.

Exit codes:
  ${exitCodes.ok}    printed
  ${exitCodes.notAll}    with --follow: printed, but Sluice has closed the batch's broken stream, so items may be missing
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service did not respond for 5 minutes
  ${exitCodes.refused}    refused: the batch does not exist, or the API key has no access`;

interface AnswersCommandOptions extends Pick<AnswerOptions, 'state' | 'status'> {
  readonly csv?: true;
  readonly excel?: true;
  readonly fields?: string;
  readonly follow?: true;
  readonly format: 'sluice' | 'openai';
}

export function answersCommand(): Command {
  const command = new Command('answers')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(jobStates))
    .option('--status <status>', 'only responses with this HTTP status', httpStatus)
    .option('--csv', 'print a table for a spreadsheet')
    .option('--excel', 'with --csv: add a byte order mark and end rows with CRLF')
    .option('--fields <names>', 'columns of the table, separated by commas')
    .option('--follow', 'print answers as they arrive, until the batch has ended')
    .addOption(new Option('--format <format>', 'form of the lines').choices(['sluice', 'openai']).default('sluice'));
  return batchCommand(command, help, async (batch, options: AnswersCommandOptions) => {
    await printStream(piecesOf(batch, options), options.csv ? 'csv' : 'lines', batch.signal);
    if (!options.follow) return exitCodes.ok;
    const poll = await batch.client.getBatch(batch.batchId, { signal: batch.signal }).catch(unlessUnreadable);
    if (!poll?.abandoned) return exitCodes.ok;
    print(abandonedNote(poll), 'stderr');
    return exitCodes.notAll;
  });
}

async function* piecesOf(
  { client, batchId, signal }: NamedBatch,
  { csv, excel, fields, follow, format, state, status }: AnswersCommandOptions,
): AsyncGenerator<string | Uint8Array> {
  if (csv) {
    if (follow) throw new UsageError('--follow is for lines, not for --csv');
    yield* client.answerTable(batchId, { fields: fields?.split(','), excel, state, status, signal });
    return;
  }
  if (fields !== undefined) throw new UsageError('--fields are for --csv');
  if (excel) throw new UsageError('--excel is for --csv');
  const form = format === 'openai' ? openaiForm : plainForm;
  for await (const answer of client.answerLines(batchId, { state, status, follow, signal })) {
    yield `${form.write(answer)}\n`;
  }
}

function httpStatus(text: string): number {
  if (/^[1-5]\d\d$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be an HTTP status, like 422.');
}
