/** `sluice retry BATCH` and `sluice dismiss BATCH`: act on the failures of a batch, with the same filters. */

import { Command, InvalidArgumentError, Option } from 'commander';
import { print } from '../../system/terminal.ts';
import { doubtNotes } from '../library/held-jobs.ts';
import type { FailureOptions } from '../library/index.ts';
import { batchArguments } from './batch-arguments.ts';
import { batchCommand } from './batch-command.ts';
import { overtakenAdvice } from './failure-lines.ts';
import { beforeRetry } from './held-notes.ts';
import { filterOption, inDoubtOption } from './job-filter-options.ts';
import { lookOnlyOption } from './look-only-option.ts';
import { exitCodes } from './run-client-command.ts';
import { fullJobId } from './short-ids.ts';

const actions = {
  retry: {
    done: 'retried',
    about: `Retries failed and held jobs, including jobs of duplicates. Succeeded and unfinished jobs do not change.
It skips a job whose call may have taken effect, unless --state held, --pack or --in-doubt names it. Check "sluice failures BATCH" first.
It skips a cancelled or expired job, unless --state or --pack names it.`,
  },
  dismiss: {
    done: 'dismissed',
    about: `Dismisses failed, held, expired and cancelled jobs that you no longer need, including jobs of duplicates.
The jobs keep their state. "sluice failures" and "sluice retry" then leave them out.`,
  },
} as const;

type Action = keyof typeof actions;

const helpOf = (action: Action) => `
${actions[action].about}

Exit codes:
  ${exitCodes.ok}    done
  ${exitCodes.notAll}    some jobs were skipped; "sluice explain KEY" says more about one of them
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the batch does not exist, the job of --like is not a failure, or the API key has no access`;

type Filter = NonNullable<FailureOptions['filter']>;

interface ActionOptions extends Filter {
  readonly like?: string;
  readonly pack?: string;
  readonly inDoubt?: boolean;
  readonly endedSince?: string;
  readonly endedUntil?: string;
  readonly dryRun?: boolean;
  readonly lookOnly?: boolean;
}

export function failureActionCommand(action: Action): Command {
  const { done } = actions[action];
  const command = new Command(action)
    .option('--like <job>', 'only jobs with the same cause as this job; "sluice failures" names one for each cause')
    .option('--status <status>', 'only jobs whose last response had this HTTP status', httpStatus)
    .addOption(
      new Option('--state <state>', 'only jobs in this state').choices(['failed', 'held', 'expired', 'cancelled']),
    )
    .option('--reason <reason>', 'only jobs with this reason')
    .option('--upstream <name>', 'only jobs of this upstream')
    .option('--pack <id>', 'only jobs of this pack; "sluice explain" names the pack of a job')
    .addOption(inDoubtOption())
    .addOption(filterOption('ended_since'))
    .addOption(filterOption('ended_until'))
    .option('--dry-run', 'only print the number of jobs');
  if (action === 'retry') command.addOption(lookOnlyOption());
  return batchCommand(command, helpOf(action), async ({ client, batchId, signal }, options: ActionOptions) => {
    const { dryRun = false, lookOnly, like, pack, inDoubt, endedSince, endedUntil, ...plain } = options;
    const others = {
      ...plain,
      ...(pack !== undefined && { pack_id: pack }),
      ...(inDoubt !== undefined && { in_doubt: inDoubt }),
      ...(endedSince !== undefined && { ended_since: endedSince }),
      ...(endedUntil !== undefined && { ended_until: endedUntil }),
    };
    const filter = like === undefined ? others : { ...others, like_job: await fullJobId(client, like, signal) };
    if (action === 'retry' && !lookOnly) print(await beforeRetry(client, batchId, { filter, signal }), 'stderr');
    const result = await client[`${action}Batch`](batchId, { filter, dryRun, signal, ...(lookOnly && { lookOnly }) });
    const { skipped } = result;
    const jobs = 'retried' in result ? result.retried : result.dismissed;
    const left = skipped === 0 ? '' : `, ${skipped} skipped`;
    print(`${jobs} ${jobs === 1 ? 'job' : 'jobs'} ${dryRun ? `to ${action}` : done}${left}`);
    if ('retried' in result && result.overtaken) print(`Overtaken: ${result.overtaken}. ${overtakenAdvice}`);
    if ('retried' in result) print(doubtNotes(result), 'stderr');
    if (action === 'retry' && jobs > 0 && !dryRun) print(`To follow: sluice watch ${batchArguments(batchId, client)}`);
    return skipped === 0 ? exitCodes.ok : exitCodes.notAll;
  });
}

function httpStatus(text: string): number {
  if (/^[1-9]\d\d$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be an HTTP status, such as 422.');
}
