/** `sluice watch BATCH`: follows a batch to its end. The exit code tells whether it succeeded. */

import { Command } from 'commander';
import { endWithReader } from '../../system/exit.ts';
import { print, printData } from '../../system/terminal.ts';
import { batchCommand } from './batch-command.ts';
import { notesOf, refusedNote } from './batch-notes.ts';
import { endOf, exitCodeOf, followBatch } from './follow-batch.ts';
import { openProgressView } from './progress-view.ts';
import { exitCodes } from './run-client-command.ts';

const help = `
Progress goes to stderr, the result to stdout. The result lists the batch's problems, each with its next step. Notes on stderr show
repeated calls and proposed rules.

Exit codes:
  ${exitCodes.ok}    every job of the batch succeeded or was superseded, and none is suspect
  ${exitCodes.notAll}    the batch ended, but a job failed (even if its replacement succeeded), is suspect, was cancelled or expired,
       or Sluice has closed its broken stream
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the batch does not exist, or the API key has no access
  ${exitCodes.held}    the remaining jobs are held, stopped or keep failing: a person has to decide
  ${exitCodes.interrupted}  interrupted; the batch continues`;

export function watchCommand(): Command {
  const command = new Command('watch').option(
    '--json',
    'write the batch as JSON to stdout, as GET /v1/batches/{batch_id} returns it',
  );
  return batchCommand(command, help, async ({ client, batchId, signal }, { json }: { readonly json?: true }) => {
    endWithReader('stderr');
    const batch = await followBatch({ client, batchId, view: openProgressView(), signal });
    if (json) printData(JSON.stringify(batch));
    else print(await endOf(client, batch, signal));
    print(
      [...(json ? refusedNote(batch) : []), ...(await notesOf(client, batch, { signal, hasProblems: !json }))],
      'stderr',
    );
    return exitCodeOf(batch);
  });
}
