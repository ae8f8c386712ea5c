/**
 * `sluice jobs cancel`, `retry`, `dismiss` and `erase`: act on the jobs that the filters select, in all batches of a tenant.
 * If the user repeats an interrupted `retry`, it also takes the jobs that have failed again, unless `--ended-until`
 * excludes them.
 */

import { Command } from 'commander';
import { counted } from '../../system/counted.ts';
import { signsOfEffect } from '../../system/effect-question.ts';
import { ask, print } from '../../system/terminal.ts';
import { doubtNotes, repeatWarning } from '../library/held-jobs.ts';
import type { JobsFilter, JobsRetryInput, JobsTotal, SluiceClient } from '../library/index.ts';
import { overtakenAdvice } from './failure-lines.ts';
import { filterOptions, toFilter } from './job-filter-options.ts';
import { lookOnlyOption } from './look-only-option.ts';
import { openProgressView } from './progress-view.ts';
import {
  clientCommand,
  clientHelp,
  exitCodes,
  openClient,
  runClientCommand,
  type ServiceOptions,
  UsageError,
} from './run-client-command.ts';
import { fullBatchId } from './short-ids.ts';
import { tenantAdvice } from './tenant-advice.ts';
import { withUsageCode } from './usage-code.ts';

const actions = {
  cancel: {
    about: 'cancel waiting and held jobs',
    done: 'cancelled',
    whySkipped: 'They are running or have ended. A running call finishes, but is not repeated.',
  },
  retry: {
    about: 'retry the jobs in one --state: failed, held, cancelled or expired',
    done: 'retried',
    whySkipped: 'They may be dismissed, replaced or erased. "sluice explain KEY" says more about one of them.',
  },
  dismiss: {
    about: 'mark failed, held, cancelled and expired jobs as no longer needed',
    done: 'dismissed',
    whySkipped: '"sluice explain KEY" says more about one of them.',
  },
  erase: {
    about: 'cancel jobs, and remove their requests and answers for ever; needs the scope erase',
    done: 'erased',
    whySkipped: 'Their calls are running. An erasure waits for these calls.',
  },
} as const;

type Action = keyof typeof actions;

type ActionOptions = ServiceOptions & Record<string, unknown> & { readonly dryRun?: boolean; readonly yes?: boolean };

interface Selection {
  readonly client: SluiceClient;
  readonly filter: JobsFilter;
  readonly lookOnly: boolean;
  readonly signal: AbortSignal;
}

const help = `
Exit codes:
  ${exitCodes.ok}    done, also if no job matches
  ${exitCodes.notAll}    some jobs were skipped, or you did not confirm an erasure
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the value of a filter is invalid, or the API key has no access
  ${exitCodes.interrupted}  interrupted; repeat the command for the remaining jobs
${clientHelp}`;

export function jobsCommand(): Command {
  const jobs = withUsageCode(new Command('jobs'));
  for (const action of Object.keys(actions) as Action[]) jobs.addCommand(actionCommand(action));
  return jobs;
}

function actionCommand(action: Action): Command {
  const command = new Command(action).description(actions[action].about);
  for (const option of filterOptions()) command.addOption(option);
  command.option('--dry-run', 'only print the number of jobs');
  if (action === 'retry') command.addOption(lookOnlyOption());
  if (action === 'erase') command.option('--yes', 'do not ask; required without a terminal');
  return clientCommand(command)
    .addHelpText('after', help)
    .action((options: ActionOptions) => runClientCommand((signal) => runAction(action, options, signal)));
}

async function runAction(action: Action, options: ActionOptions, signal: AbortSignal): Promise<number> {
  const { dryRun = false, yes = false } = options;
  const needsConfirmation = action === 'erase' && !dryRun && !yes;
  const selection = await readSelection(action, options, signal);
  const report = async (total: JobsTotal) => {
    print(resultLines(action, total, dryRun));
    print(doubtNotes(total), 'stderr');
    if (total.changed + total.skipped === 0) print(await tenantAdvice(selection.client, signal), 'stderr');
    return total.skipped === 0 ? exitCodes.ok : exitCodes.notAll;
  };
  if (needsConfirmation) {
    if (!process.stdin.isTTY)
      throw new UsageError('an erasure cannot be undone; count the jobs with --dry-run, and confirm with --yes');
    const found = await send(action, selection, true);
    const jobs = found.changed + found.skipped;
    if (jobs === 0) return report(found);
    if (!(await confirmErasure(jobs, selection))) {
      print('Nothing was erased.');
      return exitCodes.notAll;
    }
  }
  const warning = action === 'retry' && !selection.lookOnly && repeatWarning(selection.filter);
  if (warning) print(`${warning} ${signsOfEffect()}`, 'stderr');
  return report(await send(action, selection, dryRun));
}

async function readSelection(action: Action, options: ActionOptions, signal: AbortSignal): Promise<Selection> {
  const filter = toFilter(options);
  if (options.tenant?.trim() === '') throw new UsageError('--tenant must not be empty');
  if (action === 'retry' && filter.state === undefined)
    throw new UsageError('a retry needs --state: failed, held, cancelled or expired');
  if (action === 'erase' && filter.state === 'running')
    throw new UsageError('a job is erased after its call, when --state running no longer selects it; filter by a key');
  if (Object.keys(filter).length === 0) throw new UsageError('give at least one filter, such as --upstream NAME');
  const client = openClient(options);
  const batch = filter.batch_id === undefined ? {} : { batch_id: await fullBatchId(client, filter.batch_id, signal) };
  return { client, filter: { ...filter, ...batch }, lookOnly: options.lookOnly === true, signal };
}

async function send(
  action: Action,
  { client, filter, lookOnly, signal }: Selection,
  dryRun: boolean,
): Promise<JobsTotal> {
  const view = openProgressView();
  const done = dryRun ? 'counted' : actions[action].done;
  let changedSoFar = 0;
  const onProgress = ({ changed, skipped }: JobsTotal) => {
    changedSoFar = changed;
    view.show(changed, null, skipped === 0 ? done : `${done}, ${skipped} skipped`);
  };
  try {
    // The service checks the state.
    return await client[`${action}Jobs`](filter as JobsRetryInput['filter'], {
      dryRun,
      onProgress,
      signal,
      ...(lookOnly && { lookOnly }),
    });
  } catch (error) {
    if (!dryRun && changedSoFar > 0)
      view.say(`At least ${counted(changedSoFar, 'job')} ${done}. Repeat the command for the rest.`);
    throw error;
  } finally {
    view.end();
  }
}

async function confirmErasure(jobs: number, { client, signal }: Selection): Promise<boolean> {
  const { tenant } = await client.me({ signal });
  print(`This erases the requests and answers of ${counted(jobs, 'job')} of the tenant ${tenant}.`, 'stderr');
  return (await ask('It cancels unfinished jobs, and cannot be undone. Type "erase" to continue:', signal)) === 'erase';
}

function resultLines(action: Action, total: JobsTotal, dryRun: boolean): string[] {
  const { changed, skipped, overtaken, by_state, partial_packs } = total;
  const { done, whySkipped } = actions[action];
  const states = Object.entries(by_state).map(([state, jobs]) => `${jobs} ${state}`);
  const result = `${counted(changed, 'job')} ${dryRun ? `to ${action}` : done}`;
  const lines = [states.length === 0 ? result : `${result}: ${states.join(', ')}`];
  if (changed + skipped === 0) lines.push('If you expected some, check the tenant and the spelling of each value.');
  if (skipped > overtaken) lines.push(`Skipped: ${skipped - overtaken}. ${whySkipped}`);
  if (overtaken > 0) lines.push(`Overtaken: ${overtaken}. ${overtakenAdvice}`);
  for (const { pack_id } of partial_packs)
    lines.push(`The filters select only a part of a sealed pack. Retry it with --state held --pack-id ${pack_id}`);
  return lines;
}
