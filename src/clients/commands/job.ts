/** `sluice job receipt`, `retry` and `dismiss`: a person's decision about one job. For many jobs, see jobs.ts. */
import { Command } from 'commander';
import { print } from '../../system/terminal.ts';
import { type SluiceClient, SluiceError } from '../library/index.ts';
import { lookOnlyOption } from './look-only-option.ts';
import {
  clientCommand,
  clientHelp,
  exitCodes,
  openClient,
  runClientCommand,
  type ServiceOptions,
} from './run-client-command.ts';
import { findJob } from './short-ids.ts';
import { tenantAdvice } from './tenant-advice.ts';
import { withUsageCode } from './usage-code.ts';

interface StepOptions extends ServiceOptions {
  readonly answer?: string;
  readonly freshKey?: boolean;
  readonly lookOnly?: boolean;
}

/** Resolves with the line to print. */
type Step = (client: SluiceClient, key: string, options: StepOptions, signal: AbortSignal) => Promise<string>;

const keyOrId = 'idempotency key of the item, or id of the job';

const help = `
Exit codes:
  ${exitCodes.ok}    done
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the job does not exist or does not allow this, or the API key has no access
${clientHelp}`;

export function jobCommand(): Command {
  return withUsageCode(new Command('job'))
    .addCommand(
      stepCommand('receipt', putReceipt)
        .description('record that the call went through, so that the job succeeds')
        .argument('<key>', 'idempotency key of the item')
        .option('--answer <text>', "the API's answer, which the application gets with the status 200"),
    )
    .addCommand(
      stepCommand('retry', retry)
        .description('send the job again; if it is in doubt, first check at the API that its call had no effect')
        .argument('<key>', keyOrId)
        .option('--fresh-key', 'send a new idempotency key, if the API replays an error under the old one')
        .addOption(lookOnlyOption()),
    )
    .addCommand(
      stepCommand('dismiss', dismiss).description('mark the job as no longer needed').argument('<key>', keyOrId),
    );
}

function stepCommand(name: string, step: Step): Command {
  return clientCommand(new Command(name))
    .addHelpText('after', help)
    .action((key: string, options: StepOptions) =>
      runClientCommand(async (signal) => {
        const client = openClient(options);
        try {
          print(await step(client, key, options, signal));
          return exitCodes.ok;
        } catch (error) {
          if (error instanceof SluiceError && error.status === 404) print(await tenantAdvice(client, signal), 'stderr');
          throw error;
        }
      }),
    );
}

const putReceipt: Step = async (client, key, { answer }, signal) => {
  // The routes of answers find only a job that has a status.
  const response = answer === undefined ? {} : { status: 200, body: answer };
  const { job_id } = await client.putReceipt(key, { ...response, note: 'Recorded on the command line' }, { signal });
  return `job ${job_id} has succeeded, and is not sent again`;
};

const retry: Step = async (client, key, { freshKey = false, lookOnly }, signal) => {
  const { job_id } = await client.retryJob(await findJob(client, key, signal), { freshKey, lookOnly, signal });
  return `job ${job_id} retried${freshKey ? ' with a fresh key' : ''}${lookOnly ? '; its call is sent only if its record is absent' : ''}`;
};

const dismiss: Step = async (client, key, _options, signal) => {
  const jobId = await findJob(client, key, signal);
  await client.dismissJob(jobId, { signal });
  return `job ${jobId} dismissed`;
};
