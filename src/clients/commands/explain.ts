/** `sluice explain KEY`: shows the state of one call, and what it waits for. */

import { Command } from 'commander';
import { print } from '../../system/terminal.ts';
import { type Explanation, type Job, type Replacement, type SluiceClient, SluiceError } from '../library/index.ts';
import { isNotFound } from '../library/not-found.ts';
import { adviceLines, type Caller } from './advice-commands.ts';
import { shortMessage } from './failure-lines.ts';
import {
  CommandError,
  clientCommand,
  clientHelp,
  exitCodes,
  openClient,
  runClientCommand,
  type ServiceOptions,
} from './run-client-command.ts';
import { findJob } from './short-ids.ts';
import { tenantAdvice } from './tenant-advice.ts';

const help = `
Exit codes:
  ${exitCodes.ok}    shown
  ${exitCodes.usage}    wrong arguments or environment
  ${exitCodes.unreachable}    the service could not be reached or is not ready
  ${exitCodes.refused}    refused: the job does not exist, the item was rejected, or the API key has no access
${clientHelp}`;

export function explainCommand(): Command {
  return clientCommand(new Command('explain').argument('<key>', 'idempotency key of the item, or id of the job'))
    .addHelpText('after', help)
    .action((key: string, service: ServiceOptions) =>
      runClientCommand(async (signal) => {
        const client = openClient(service);
        const jobId = await findJob(client, key, signal);
        const [job, explanation] = await Promise.all([
          client.getJob(jobId, { signal }),
          client.explainJob(jobId, { signal }),
        ]).catch(async (error: unknown) => {
          if (!isNotFound(error)) throw error;
          await refuseIfRejected(client, key, signal);
          print(await tenantAdvice(client, signal), 'stderr');
          throw error;
        });
        print(explanationLines(job, explanation, client));
        return exitCodes.ok;
      }),
    );
}

/** A rejected item has no job, but the 404 of its receipt names its batch and its error. */
async function refuseIfRejected(client: SluiceClient, key: string, signal: AbortSignal): Promise<void> {
  const error = await client.getReceipt(key, { signal }).catch((thrown: unknown) => thrown);
  if (!(error instanceof SluiceError && error.problem.rejection)) return;
  throw new CommandError({ exitCode: exitCodes.refused, code: error.code, lines: [error.problem.detail] });
}

export function explanationLines(job: Job, explanation: Explanation, caller: Caller = {}): string[] {
  const { waiting_on, failing, pack, cancelled_in_doubt } = explanation;
  const { job_id, idempotency_key, label, state, reason, upstream, method, path, attempts } = job;
  const lines = [
    `${label || idempotency_key}: ${state}${reason === null ? '' : `, ${reason}`}`,
    `job ${job_id} of batch ${job.batch_id}: ${method} ${job.erased_at ? '(erased)' : path} at ${upstream}`,
    ...(label ? [`key ${idempotency_key}`] : []),
  ];
  const last = attempts.at(-1);
  if (last !== undefined) {
    const outcome = reason === 'following' || job.retry_polls ? 'accepted' : last.outcome;
    const text = last.message ?? last.error;
    const said = [text?.startsWith(`${last.status} `) ? null : last.status, text]
      .filter((part) => part != null)
      .join(' ');
    lines.push(`call ${last.number} at ${last.started_at}: ${outcome}${said === '' ? '' : `, ${shortMessage(said)}`}`);
    if (last.pack_id) lines.push(`pack ${last.pack_id}, size ${last.pack_size}`);
  }
  if (job.erased_at) lines.push(`erased at ${job.erased_at}`);
  if (pack) lines.push(pack);
  if (cancelled_in_doubt)
    lines.push(`Its call may have taken effect${job.erased_at ? '' : ', so a retry can apply it twice'}.`);
  if (state === 'cancelled' && job.retry_polls)
    lines.push('The API had accepted its call, so the work may go on. A retry polls again.');
  if (failing) lines.push(failing.replace(/\s+/g, ' '));
  if (job.replaced_by !== null) lines.push(`replaced by job ${job.replaced_by}`);
  else if (job.superseded_by) lines.push(`superseded by job ${job.superseded_by}`);
  else if (job.dismissed_at !== null) lines.push(`dismissed at ${job.dismissed_at}`);
  if (job.last_replacement) lines.push(replacementLine(job.last_replacement));
  for (const { kind, detail, until } of waiting_on) {
    if (kind !== 'ended') lines.push(`waits${until === null ? '' : ` until ${until}`}: ${detail}`);
  }
  return [...lines, ...adviceLines(explanation, caller)];
}

function replacementLine({ job_id, idempotency_key: key, state }: Replacement): string {
  return `last replacement: job ${job_id}${state === null ? ', which is deleted' : ` with the key ${key}: ${state}`}`;
}
