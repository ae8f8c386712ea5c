/** The advice of the service for a terminal: its text as it is, and then a command for each advised request. Pure. */

import { visible } from '../../system/terminal.ts';
import type { Advised } from '../library/advice/advised-retry.ts';
import type { AdvisedRequest, Job } from '../library/index.ts';
import { batchArguments } from './batch-arguments.ts';

export interface Caller {
  readonly tenant?: string | undefined;
}

const conditions: Readonly<Record<NonNullable<AdvisedRequest['when']>, string>> = {
  record_exists: 'If the call has taken effect',
  record_absent: 'If the call had no effect',
  cause_fixed: 'Once the cause is fixed',
  still_wanted: 'If still wanted',
  record_absent_and_still_wanted: 'If the call had no effect, and is still wanted',
  record_absent_and_cause_fixed: 'If the call had no effect, and the cause is fixed',
  cause_fixed_and_still_wanted: 'If still wanted, once the cause is fixed',
  record_absent_and_cause_fixed_and_still_wanted:
    'If the call had no effect and is still wanted, once the cause is fixed',
  not_wanted: 'If no longer wanted',
};

const receiptPath = '/v1/receipts?';
const receiptBody = `    If a program needs the record's id, add --answer '{"id":7}' to the receipt. You cannot add it later.`;

/** Indented. Empty: there is no advice. */
export function adviceLines({ advice, advised_requests = [] }: Advised, caller: Caller): string[] {
  if (!advice) return [];
  const conditionOf = ({ when }: AdvisedRequest) => (when === null ? 'Now' : conditions[when]);
  const requests = advised_requests.filter((request) => conditionOf(request) !== undefined);
  const commands = requests.map((request) => `    ${conditionOf(request)}: ${toCommand(request, caller)}`);
  const hasReceipt = requests.some((each) => each.path.startsWith(receiptPath) && toArguments(each) !== undefined);
  return [`  ${advice}`, ...commands, ...(hasReceipt ? [receiptBody] : [])];
}

/** A short id can match other jobs too, so the command has the key. */
export function cancelCommand({ job_id, idempotency_key: key }: Job, caller: Caller): string {
  if (!isArgument(key)) return `POST /v1/jobs/${job_id}/cancel`;
  return `sluice jobs cancel ${batchArguments(`--idempotency-key ${quoteForShell(key)}`, caller)}`;
}

/** A request stays a request unless a command does exactly the same. */
function toCommand(request: AdvisedRequest, caller: Caller): string {
  const words = toArguments(request);
  const named = request.headers?.['Sluice-Tenant'];
  const tenant = typeof named === 'string' && named !== 'default' ? named : caller.tenant;
  if (words !== undefined) return `sluice ${batchArguments(words.map(quoteForShell).join(' '), { tenant })}`;
  const header = named === undefined || tenant === undefined ? '' : `(with "Sluice-Tenant: ${tenant}") `;
  const { method, path, body } = request;
  return `${header}${method} ${path}${Object.keys(body).length === 0 ? '' : ` ${JSON.stringify(body)}`}`;
}

function toArguments({ path, body, idempotency_key: key }: AdvisedRequest): string[] | undefined {
  const { filter = {}, fresh_key, look_only, ...otherMembers } = body;
  const { like_job, state, in_doubt, ...otherFilters } = filter as Record<string, unknown>;
  if (Object.keys({ ...otherMembers, ...otherFilters }).length > 0) return undefined;
  if (path.startsWith(receiptPath)) return isArgument(key) ? ['job', 'receipt', key] : undefined;
  const [, , collection, id = '', action] = path.split('/');
  if (collection === 'batches' && action === 'resume') return [action, id];
  if (action !== 'retry' && action !== 'dismiss') return undefined;
  const flags = [
    ...(like_job === undefined ? [] : ['--like', String(like_job)]),
    ...(state === undefined ? [] : ['--state', String(state)]),
    ...(in_doubt === undefined ? [] : ['--in-doubt', String(in_doubt)]),
    ...(fresh_key ? ['--fresh-key'] : []),
    ...(look_only ? ['--look-only'] : []),
  ];
  if (collection === 'jobs') return ['job', action, id, ...flags];
  return collection === 'batches' && !fresh_key ? [action, id, ...flags] : undefined;
}

/** False if the key would be read as an option, or be printed as another key. */
function isArgument(key: string | undefined): key is string {
  return key !== undefined && !key.startsWith('-') && visible(key) === key;
}

function quoteForShell(word: string): string {
  return /^[\w.-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
