/**
 * Decides whose credentials each job uses, right after a worker has claimed the jobs. The claim also returns the rows
 * of their accounts, and a row with the empty key for the upstream's own credentials (`fn.accounts_of` in
 * sql/claim/8-lease/lease.sql).
 *
 * A job with the partition key `shop-7` gets the account `shop-7`. If that account has credentials, it is also the
 * job's `holder`: the row whose credentials the call uses. Otherwise, the upstream's row is the holder. But an account
 * that an application has created never gets the upstream's credentials.
 */
import { isIsolated } from '../../model/definitions/written-by.ts';
import type { ClaimedAccount, ClaimedJob } from '../../model/jobs/job.ts';

/** Gives each job of the upstream its account, and the row whose credentials it uses. Changes the jobs. */
export function assignAccounts(jobs: readonly ClaimedJob[], upstream: string, rows: readonly ClaimedAccount[]): void {
  const byKey = new Map(rows.map((row) => [row.partitionKey, row]));
  for (const job of jobs) {
    // A call that was routed to another upstream keeps the account of the upstream that it came from.
    if ((job.routedFrom ?? job.upstream) !== upstream) continue;
    const account = job.partitionKey === null ? undefined : byKey.get(job.partitionKey);
    const holder = [account, isIsolated(account) ? undefined : byKey.get('')].find(
      (row) => row?.credentials !== undefined,
    );
    const token = holder?.accessToken === undefined ? undefined : tokenOf(holder);
    Object.assign(job, { account, holder, token });
  }
}

function tokenOf({ tokenVersion = 0, usableUntilMs }: ClaimedAccount): ClaimedJob['token'] {
  return { version: tokenVersion, usableUntilMs: usableUntilMs ?? null };
}
