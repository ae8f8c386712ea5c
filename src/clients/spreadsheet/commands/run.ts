/**
 * `sluice run FILE --out ANSWERS`: makes one call for each row or line, and writes a file with the answers. The same code runs with a
 * service and without one. After an interruption, the same command continues, because the keys come from the content of the file.
 */

import { Command } from 'commander';
import { print } from '../../../system/terminal.ts';
import { sayOnce } from '../../commands/follow-batch.ts';
import { openProgressView, type ProgressView } from '../../commands/progress-view.ts';
import { clientHelp, exitCodes, runClientCommand, tell, UsageError } from '../../commands/run-client-command.ts';
import type { LineDefaults } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import type { ItemPipe } from './item-pipe.ts';
import { openCalls, openCallsOrPipe } from './open-calls.ts';
import { checkOptions, isLocal, type RunOptions, runOptions } from './run/options.ts';
import { checkOutput, openOutput } from './run/output.ts';
import { ownNames } from './run/own-names.ts';
import { callsOfPipe, planPipe } from './run/plan-pipe.ts';
import { dryRun, noteOf, planRun, readOptions } from './run/plan-run.ts';
import { type Report, reportOf } from './run/report.ts';
import { sendCalls } from './run/send-calls.ts';
import { type Connection, type Target, targetOf } from './run/target.ts';
import { batchName, defaultsOf } from './submission-options.ts';

const help = `
Examples:
  sluice run customers.csv --to 'PATCH https://api.example.com/customers/{id}' \\
    --header 'Authorization: Bearer \${CRM_TOKEN}' --rate 20/s --pace even --add new_id=/id --out result.csv
  sluice run calls.ndjson --upstream stripe --path /v1/charges --out answers.ndjson

With --to or --preset, run needs no service. Otherwise it uses the service at --url.

The file is a table (CSV or xlsx), lines of JSON, or the batch lines of OpenAI or Anthropic. The output of a table is the same table
with the columns state, status and message. Any other output has one line of JSON for each line, in the order of arrival.

Each run compares the rows with earlier runs, prints its plan, and sends only new and changed rows. You can correct rows in the
input or in the output, and run that file. A POST that has succeeded is not sent again; --key-column recognises its row after an edit.

After any interruption, run the same command again. It continues where it stopped and sends nothing twice.

The plan, objections and progress go to stderr, the result to stdout.

Exit codes:
  ${exitCodes.ok}    every row has a complete answer in the output
  ${exitCodes.notAll}    a row was refused or not sent, a call did not succeed, or an answer is suspect, incomplete or missing
  ${exitCodes.usage}    wrong arguments or environment; a file cannot be read or written, or is larger than a proxy allows; or an objection stopped the run
  ${exitCodes.unreachable}    the service did not respond for 5 minutes, or none was found at the default address in 30 seconds; or a proxy has dropped rows
  ${exitCodes.refused}    refused: the API key has no access, or the rows differ from the batch that has their key
  ${exitCodes.held}    the remaining calls are held, stopped or keep failing, or the first 10 calls all failed
  ${exitCodes.interrupted}  interrupted; the same command continues
${clientHelp}
  SLUICE_DATA_DIR  where a run without a service keeps its calls and answers (./.sluice)`;

const whereToSend = [
  "to send rows without a service, add --to 'POST https://api.example.com/path'",
  'or start a service with "sluice serve", and add --upstream NAME --path /path',
];

export function runCommand(): Command {
  return runOptions(new Command('run').argument('<file>', 'a table or lines of JSON; - reads stdin'))
    .addHelpText('after', help)
    .action(runAndPrint);
}

async function runAndPrint(file: string, options: RunOptions): Promise<void> {
  const view = openProgressView();
  await runClientCommand(
    async (signal) => {
      const { exitCode, result } = await runFile(file, options, view, signal);
      print(result);
      return exitCode;
    },
    (failure) => {
      view.end();
      tell(failure);
    },
  );
}

/** Checks the options, the input and the output before it connects. */
export async function runFile(
  file: string,
  options: RunOptions,
  view: ProgressView,
  signal: AbortSignal,
): Promise<Report> {
  checkOptions(options);
  const target = targetOf(options);
  for (const warning of target.warnings) view.say(warning);
  const { scope } = target;
  // Opens the input. A file is read and checked as a whole (`isWhole`), but items from a pipe are sent as they arrive.
  const input = await openInput(file, options, target, signal);
  const defaults = defaultsFor(input, target, options);
  const isWhole = 'kind' in input;
  const isInPlace = !!options.out && (await checkOutput(file, options.out, isWhole && input.result !== undefined));
  const planning = isWhole ? { file, calls: input, defaults, target, options, view, signal } : undefined;
  if (planning !== undefined && options.dryRun) return dryRun(planning);
  const out = options.out!;
  const calls = isWhole ? input : callsOfPipe(input);
  const output = await openOutput(out, calls, options.add ?? [], view.say, isInPlace);
  // The note is a small file beside the output, which lets an interrupted `--again` continue.
  const note = await noteOf(out, input.sha256, target, defaults);
  let connection: Connection | undefined;
  try {
    // Connects to the service, or starts one in this process. The plan then compares the rows with earlier runs.
    connection = await target.connect(view, signal);
    const submission = { client: connection.client, defaults, signal };
    const patience = { onOutage: sayOnce(view), signal };
    const plan = planning
      ? await planRun(planning, connection, output, note)
      : planPipe(input as ItemPipe, submission, options.key, patience);
    const run = {
      ...submission,
      ...connection,
      calls,
      isPipe: !isWhole,
      name: batchName(file),
      plan,
      output,
      options,
      view,
      named: ownNames(target, options),
    };
    // Submits the calls, waits for their answers, and writes the output.
    const outcome = await sendCalls(run);
    const report = await reportOf(run, outcome, scope);
    await connection.local?.stop();
    const { scheduled, ready, running } = outcome.batch.jobs;
    if (!signal.aborted && scheduled + ready + running === 0 && !plan.leavesAgain) await note.remove();
    return report;
  } finally {
    await connection?.local?.stop();
    await output.close();
  }
}

/** Throws a UsageError if the file is invalid, or if the options do not fit its kind. */
async function openInput(
  file: string,
  options: RunOptions,
  target: Target,
  signal: AbortSignal,
): Promise<Calls | ItemPipe> {
  const { scope, path } = target;
  // These runs need all lines before the first call.
  const needsAll =
    isLocal(options) || options.again || options.retry || options.retryHeld || options.heldDone || options.first;
  const open: typeof openCallsOrPipe = needsAll ? openCalls : openCallsOrPipe;
  const calls = await open(file, readOptions(options, target), signal).catch((error: unknown) => {
    const needsAdvice = error instanceof UsageError && scope === '' && path === undefined;
    throw needsAdvice ? new UsageError([...error.lines, ...whereToSend], { cause: error }) : error;
  });
  const kind = kindOf(calls);
  if (options.add !== undefined && kind !== 'table') {
    throw new UsageError('--add adds columns to a table, but this file is JSON. Its output has the whole answers');
  }
  if (options.format !== undefined && kind === 'table') {
    throw new UsageError('--format is for lines of JSON, but this file is a table');
  }
  if ((kind === 'table' || kind === 'rows') && scope === '') throw new UsageError(whereToSend);
  return calls;
}

function kindOf(input: Calls | ItemPipe): Calls['kind'] {
  return 'kind' in input ? input.kind : 'items';
}

function defaultsFor(calls: Calls | ItemPipe, { upstream, method, path }: Target, options: RunOptions): LineDefaults {
  // Each item of a row has its own path, and the option is only its template.
  const hasTemplate = ['table', 'rows'].includes(kindOf(calls));
  const { path: _template, ...others } = options;
  const fields = { ...(upstream && { upstream }), ...(method && { method }), ...(path && !hasTemplate && { path }) };
  return { ...calls.defaults, ...defaultsOf({ ...others, ...fields }) };
}
