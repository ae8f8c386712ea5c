/**
 * Fetches the calls that earlier runs have made, so that a run can skip the rows that were already sent. For a table
 * with `--path '/customers/{id}'`, it streams the service's calls to the same upstream and account whose paths begin
 * with `/customers/`. It stores nothing.
 */
import type { ListedCall } from '../../library/index.ts';
import { unlessGone } from '../expected-errors.ts';
import { rowKeyPrefix } from './item-keys.ts';
import type { Submission } from './submission.ts';

export interface CallReader {
  readonly filter: {
    readonly path_prefix: string;
    readonly method?: 'GET' | 'POST' | 'DELETE';
    readonly batch_name?: string;
  };
  /** The service lists a successful PUT without its body. true: fetch the body, with one more request, before `take`. */
  needsBody(put: ListedCall): boolean;
  take(call: ListedCall): void;
  /**
   * Calls that are not from rows, whose keys do not begin with `row-`, can have overwritten what a row has sent. This
   * is asked after all calls of rows were taken, and returns the time from which to list the others. undefined: skip
   * them.
   */
  othersSinceMs(): number | undefined;
}

/** Passes the calls of the upstream and account to `take`. */
export async function readCalls(submission: Submission, reader: CallReader): Promise<void> {
  const { client, defaults, signal } = submission;
  const filter = { ...reader.filter, ...accountFilter(defaults) };
  for await (const call of client.listCalls(filter, { signal })) {
    const isBodyNeeded = call.method === 'PUT' && call.body_json === null && reader.needsBody(call);
    reader.take(isBodyNeeded ? { ...call, body_json: await bodyOf(submission, call) } : call);
  }
  const sinceMs = reader.othersSinceMs();
  if (sinceMs === undefined) return;
  const others = { ...filter, others_since: new Date(sinceMs).toISOString() };
  for await (const call of client.listCalls(others, { signal })) reader.take(call);
}

/** Selects the calls that rows have made to this upstream and account. */
export function accountFilter({ upstream, partition_key }: { upstream?: string; partition_key?: string | null }) {
  return { ...(partition_key && { partition_key }), upstream: upstream!, key_prefix: rowKeyPrefix };
}

async function bodyOf({ client, signal }: Submission, { job_id }: ListedCall): Promise<string | null> {
  return JSON.stringify((await client.getJob(job_id, { signal }).catch(unlessGone))?.body) ?? null;
}
