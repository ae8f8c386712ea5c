/**
 * `sluice submit FILE`: sends a table or a file of items to the service as one stream, and counts how many lines were
 * accepted, duplicate, in conflict or rejected (their "verdicts"). The idempotency key of the batch is made from the
 * file, so the same command continues the same batch after an interruption.
 */

import { Command } from 'commander';
import { print } from '../../../system/terminal.ts';
import { followBatch } from '../../commands/follow-batch.ts';
import { openProgressView } from '../../commands/progress-view.ts';
import {
  clientCommand,
  clientHelp,
  exitCodes,
  openClient,
  runClientCommand,
  type ServiceOptions,
  UsageError,
} from '../../commands/run-client-command.ts';
import { invalidItems } from '../../in-process/items.ts';
import type { LineDefaults, Lines } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { prepareCalls } from '../calls/prepare-calls.ts';
import { unlessUnreadable } from '../expected-errors.ts';
import { dryRunLines, forecastOf } from '../submission/dry-run.ts';
import { withoutKnownKeys } from '../submission/known-keys.ts';
import type { Submission } from '../submission/submission.ts';
import type { ItemPipe } from './item-pipe.ts';
import { type FileOptions, fileOptions, openCallsOrPipe, type RowFlags, rowOptions } from './open-calls.ts';
import { groupOptions } from './option-groups.ts';
import { planSubmit, unplanned } from './plan-submit.ts';
import { confirmObjections } from './run/objections.ts';
import { batchName, defaultsOf, type LineOptions, lineOptions } from './submission-options.ts';
import { reportFailure, reportResult } from './submit-report.ts';
import { SubmitUpload } from './submit-upload.ts';

const help = `
Each line is one item: {"idempotency_key": "ord-1", "upstream": "stripe", "path": "/v1/charges", "body": {"amount": 5}}
Options fill in fields that a line does not have. The number of lines is unlimited. A JSON array, a batch with "items" and the
batch lines of OpenAI and Anthropic work too.

A table (CSV or xlsx), or a file of other JSON objects, makes one call for each row. {column} stands for a cell:
  sluice submit customers.csv --upstream crm --method PATCH --path '/customers/{id}' --body '{"credit": "{credit:number}"}'
All rows are checked before any is sent, and a POST needs an id in --key-column. Writes are compared with the earlier calls, which
needs the scope read.

If the connection breaks, the command reconnects a few times. After that, or after Ctrl-C, run the same command again. It continues
where it has stopped, and submits nothing twice. For a pipe, set --key and pipe the same lines again.

Submitting the same file again returns the first verdicts. To have rejected lines checked again, set --key to a new name. Lines that
were accepted before are then duplicates.

Progress and refused lines go to stderr, the result to stdout.

Exit codes:
  ${exitCodes.ok}    every line was accepted or is a duplicate; with --wait: and every job succeeded
  ${exitCodes.notAll}    a line was rejected or is a conflict; with --wait: or a job failed, is suspect, was cancelled or expired,
       or Sluice has closed the broken stream
  ${exitCodes.usage}    wrong arguments or environment; or the file cannot be read, is empty, or has a row that cannot be sent; or it is
       larger than a proxy allows; or an objection stopped it
  ${exitCodes.unreachable}    the service could not be reached, the connection broke too often, or a proxy has dropped lines
  ${exitCodes.refused}    refused: the API key has no access, or the lines differ from the ones stored under this --key; with --wait: or the lines are
       all stored, and only following them is refused
  ${exitCodes.held}    with --wait: the remaining jobs are held, stopped or keep failing: a person has to decide
  ${exitCodes.interrupted}  interrupted; the batch is incomplete until you run the same command again
${clientHelp}`;

interface SubmitOptions extends LineOptions, FileOptions, RowFlags, ServiceOptions {
  readonly wait?: true;
  readonly json?: true;
  readonly yes?: true;
}

export function submitCommand(): Command {
  const command = clientCommand(
    rowOptions(fileOptions(lineOptions(new Command('submit').argument('<file>', 'the file; - for stdin'))))
      .option('--yes', 'go on despite an objection, without a question')
      .option('--wait', 'follow the batch to its end')
      .option('--json', 'write the result as JSON to stdout'),
  );
  return groupOptions(command).addHelpText('after', help).action(submit);
}

async function submit(file: string, options: SubmitOptions): Promise<void> {
  const view = openProgressView();
  let upload: SubmitUpload | undefined;
  await runClientCommand(
    async (signal) => {
      const client = openClient(options);
      const read = await openCallsOrPipe(file, { ...options, scope: options.upstream ?? '' }, signal);
      const target = { client, defaults: defaultsFor(read, options), signal };
      // Only a file has a `kind`. Items from a pipe are sent while they arrive, so nothing is checked before.
      const { input, plan } =
        'kind' in read
          ? await checkFile(batchName(file), { ...target, calls: read }, options, view.say)
          : { input: read, plan: unplanned(read, target.defaults) };
      if (options.dryRun && 'kind' in input) return printDryRun({ ...target, calls: input }, plan.lines, options);
      upload = new SubmitUpload({ ...target, file, input, options, plan, view });
      await upload.send();
      const batchId = upload.submission.batchId as string;
      return reportResult(upload, options, options.wait && (await followBatch({ client, batchId, view, signal })));
    },
    (failure) => {
      view.end();
      reportFailure(upload, options, failure);
    },
  );
}

/**
 * Compares the file with the earlier calls, and shows the objections to its rows, such as to a cell with `#N/A`. Throws
 * a UsageError if an objection stops the command.
 */
async function checkFile(
  name: string | undefined,
  read: Submission,
  options: SubmitOptions,
  say: (line: string) => void,
) {
  // A dry run also works without a service.
  const client = options.dryRun && !(await canRead(read)) ? undefined : read.client;
  const calls = await prepareCalls({ ...read, client }, { name, updates: options.updates });
  const plan = await planSubmit({ ...read, client, calls }, { ...options, name });
  await confirmObjections(plan.objections, options, say, read.signal);
  return { input: calls, plan };
}

async function canRead({ client, signal }: Submission): Promise<boolean> {
  const request = { query: { limit: 1 }, signal, member: 'items' };
  return (await client.call('GET', '/v1/batches', request).catch(unlessUnreadable)) !== undefined;
}

async function printDryRun(submission: Submission, lines: Lines, options: SubmitOptions): Promise<number> {
  const { client, defaults, signal } = submission;
  const { sending, notes, hasConflicts } = await withoutKnownKeys(submission, lines);
  const forecast = await forecastOf(sending, client, defaults, await invalidItems(sending, defaults), signal);
  print(await dryRunLines(sending, { ...options, target: options.upstream ?? '', notes, ...forecast }));
  return hasConflicts || forecast.rejected?.includes(1) ? exitCodes.notAll : exitCodes.ok;
}

/** Throws a UsageError if every item would be rejected for the lack of an upstream. */
function defaultsFor(input: Calls | ItemPipe, options: SubmitOptions): LineDefaults {
  if (!('kind' in input) || input.kind === 'items') return { ...input.defaults, ...defaultsOf(options) };
  if (options.upstream === undefined) throw new UsageError('the file names no upstream: give one with --upstream');
  // Each item has its own method and path.
  const { method: _method, path: _path, ...rest } = options;
  return defaultsOf(rest);
}
