/**
 * Asks the database which calls of an upstream will start soon, so that a worker can open their connections early.
 *
 * For example, a rate limit has room for the next call in 200 ms, and a TLS handshake takes 150 ms. The result names
 * that call's time and address, and `worker/connect-ahead.ts` connects in time. If a second worker's connection for the
 * same call would be wasted, the database also reserves the upstream's calls for this worker. It leases no job and
 * spends no quota (sql/claim/next-calls.sql).
 */
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import type { Written } from '../../model/definitions/written-by.ts';
import type { ClaimMemory, StoredUpstream } from './claim-jobs.ts';

interface NextCall extends Written {
  /** It starts after this time at the earliest. */
  readonly inMs: number;
  /** The address of the call's account. null: the call goes to the upstream's own address. */
  readonly baseUrl: string | null;
}

/**
 * `askInMs`: when the worker should ask again, or null if that is unknown. `isQuiet`: no job waits, so the worker need
 * not ask before `findUpstreamsWithJobs` names the upstream. `stored`: the upstream's definition.
 */
export type NextCalls = { readonly askInMs: number | null; readonly isQuiet: boolean } & (
  | { readonly calls: readonly NextCall[]; readonly stored: StoredUpstream }
  | { readonly calls: null }
);

interface NextCallsRequest {
  readonly workerId: string;
  readonly memory: ClaimMemory;
  readonly upstream: string;
  readonly aheadMs: number;
  readonly maxCalls: number;
}

export async function reserveNextCalls(database: Database, ask: NextCallsRequest): Promise<NextCalls> {
  const rows = await database.query<NextCalls>(
    `select calls, stored, ask_in_ms as "askInMs", is_quiet as "isQuiet"
       from ${fn}.reserve_next_calls($1, $2, $3, $4, $5)`,
    [ask.workerId, ask.memory, ask.upstream, ask.aheadMs, ask.maxCalls],
  );
  return rows[0]!;
}

/** The upstreams among these that may have a ready job. */
export async function findUpstreamsWithJobs(database: Database, upstreams: readonly string[]): Promise<string[]> {
  return selectValue(database, `${fn}.upstreams_with_jobs($1)`, [upstreams]);
}
