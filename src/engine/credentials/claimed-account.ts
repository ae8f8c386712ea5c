/** What a claim returns of accounts (`fn.accounts_of` in sql/lease.sql), and which row applies to a job. */
import type { ClaimedJob } from '../job.ts';

/** A row of `accounts` with its token. Sealed values are in base64. */
export interface ClaimedAccount {
  /** Empty: the credentials of the upstream itself. */
  readonly partitionKey: string;
  readonly tenant: string;
  readonly baseUrl?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly credentials?: string;
  readonly accessToken?: string;
  readonly refreshToken?: string;
  readonly tokenVersion?: number;
  readonly usableUntilMs?: number;
}

/** Gives each job of the upstream its account, and the row whose credentials it uses. Changes the jobs. */
export function assignAccounts(jobs: readonly ClaimedJob[], upstream: string, rows: readonly ClaimedAccount[]): void {
  const byKey = new Map(rows.map((row) => [row.partitionKey, row]));
  for (const job of jobs) {
    if (job.upstream !== upstream) continue;
    const account = job.partitionKey === null ? undefined : byKey.get(job.partitionKey);
    const holder = [account, byKey.get('')].find((row) => row?.credentials !== undefined);
    const token = holder?.accessToken === undefined ? undefined : tokenOf(holder);
    Object.assign(job, { account, holder, token });
  }
}

function tokenOf({ tokenVersion = 0, usableUntilMs }: ClaimedAccount): ClaimedJob['token'] {
  return { version: tokenVersion, usableUntilMs: usableUntilMs ?? null };
}
