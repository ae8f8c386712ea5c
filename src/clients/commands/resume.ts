/** `sluice resume BATCH`: continues a batch whose jobs wait in stopped lanes. */

import { Command } from 'commander';
import { print } from '../../system/terminal.ts';
import { batchArguments } from './batch-arguments.ts';
import { batchCommand } from './batch-command.ts';
import { exitCodes } from './run-client-command.ts';

const help = `
When an API refuses all calls, for example with a 401, Sluice stops calling it. Correct the cause, then resume the batch.
Other batches in the same lanes continue too. Failed and held jobs do not change: "sluice retry" sends them again.

Exit codes:
  ${exitCodes.ok}    resumed, or nothing was stopped
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the batch does not exist, or the API key has no access`;

export function resumeCommand(): Command {
  const command = new Command('resume');
  return batchCommand(command, help, async ({ client, batchId, signal }) => {
    const before = await client.getBatch(batchId, { signal });
    const { status, jobs } = await client.resumeBatch(batchId, { signal });
    const wasStopped = before.held_by !== null || jobs.held < before.jobs.held;
    print(`batch ${batchId} ${wasStopped ? 'resumed' : `was not stopped; it is ${status}`}`);
    const { state, cause } = before.condition;
    if (state === 'cooling' || state === 'outage') {
      print(`${cause} Sluice continues by itself.`);
      print('If the API accepts calls again, you can resume the upstream at once: POST /admin/upstreams/NAME/resume');
    }
    if (jobs.held > 0) print(`Held jobs need a decision: sluice failures ${batchArguments(batchId, client)}`);
    if (status === 'processing') print(`To follow: sluice watch ${batchArguments(batchId, client)}`);
    return exitCodes.ok;
  });
}
