/** The frame of the commands whose argument is a batch. */
import type { Command } from 'commander';
import type { SluiceClient } from '../library/index.ts';
import { clientCommand, clientHelp, openClient, runClientCommand, type ServiceOptions } from './run-client-command.ts';
import { fullBatchId } from './short-ids.ts';

export interface NamedBatch {
  readonly client: SluiceClient;
  readonly batchId: string;
  readonly signal: AbortSignal;
}

/** @param run gets the command's own options, and returns the exit code */
export function batchCommand<Options>(
  command: Command,
  help: string,
  run: (batch: NamedBatch, options: Options) => Promise<number>,
): Command {
  return clientCommand(command)
    .argument('<batch>', 'id of the batch, or its last 8 characters')
    .addHelpText('after', `${help}\n${clientHelp}`)
    .action((id: string, { url, tenant, ...options }: ServiceOptions) =>
      runClientCommand(async (signal) => {
        const client = openClient({ url, tenant });
        return run({ client, batchId: await fullBatchId(client, id, signal), signal }, options as Options);
      }),
    );
}
