/** `sluice failures BATCH`: shows why jobs of a batch did not succeed, by cause. */

import { Command } from 'commander';
import { print, printData } from '../system/terminal.ts';
import { notesOf, refusedNote } from './batch-notes.ts';
import { failureLines, overtakenNote } from './failure-lines.ts';
import {
  clientCommand,
  clientHelp,
  exitCodes,
  openClient,
  runClientCommand,
  type ServiceOptions,
} from './run-client-command.ts';
import { fullBatchId } from './short-ids.ts';

const help = `
Shows failed, held, expired and cancelled jobs, including jobs of duplicates. The message comes from the API. Messages that differ only in
their values are counted together. Suspect successes, repeated calls and items that were not accepted follow the failures, and
do not change the exit code.

Exit codes:
  ${exitCodes.ok}    no job failed, or all failures are dismissed
  ${exitCodes.notAll}    some jobs did not succeed
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the batch does not exist, or the API key has no access
${clientHelp}`;

export function failuresCommand(): Command {
  return clientCommand(
    new Command('failures')
      .description('show why jobs of a batch did not succeed, the most frequent cause first')
      .argument('<batch>', 'id of the batch, or its last 8 characters')
      .option('--json', 'write the causes as JSON to stdout, as GET /v1/batches/{batch_id}/failures returns them'),
  )
    .addHelpText('after', help)
    .action((id: string, { json, ...service }: ServiceOptions & { readonly json?: true }) =>
      runClientCommand(async (signal) => {
        const client = openClient(service);
        const batchId = await fullBatchId(client, id, signal);
        const groups = await client.batchFailures(batchId, { signal });
        const lines = groups.length === 0 ? ['no failures (dismissed jobs are not shown)'] : failureLines(groups);
        if (json) {
          printData(JSON.stringify({ items: groups, suspects: await client.batchSuspects(batchId, { signal }) }));
        } else {
          const batch = await client.getBatch(batchId, { signal });
          print([
            ...lines,
            ...overtakenNote(groups),
            ...refusedNote(batch),
            ...(await notesOf(client, batch, { signal })),
          ]);
        }
        return groups.length === 0 ? exitCodes.ok : exitCodes.notAll;
      }),
    );
}
