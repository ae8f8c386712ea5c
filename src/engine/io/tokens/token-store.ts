/**
 * The statements that let only one worker at a time fetch an OAuth token (sql/targets/token.sql).
 *
 * If a claim finds jobs without a usable access token, it marks that token as *wanted*. `leaseTokens` gives one worker
 * the right to fetch it, with the encrypted credentials. `endFetch` stores the new token and wakes the jobs, or it
 * stores the failure.
 */

import { v7 as newId } from 'uuid';
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';
import { codeOf } from '../../../system/error-code.ts';
import { asAscii, untranslatableCharacter } from '../../../system/storable-text.ts';
import type { Failure, Lifetime } from '../../decisions/outcome/accounts/token-response.ts';
import type { WrittenBy } from '../../model/definitions/written-by.ts';
import type { StoredUpstream } from '../claim/claim-jobs.ts';

/** The right to fetch one token. Sealed values are in base64. */
export interface TokenLease {
  readonly id: string;
  /** When it began, in microseconds by the database's clock. */
  readonly atUs: number;
  /** The token call must end within this time after that. The lease lasts longer. */
  readonly timeoutMs: number;
  readonly upstream: StoredUpstream;
  readonly partitionKey: string;
  readonly writtenBy?: WrittenBy | null;
  readonly credentials: string;
  readonly credentialsVersion: number;
  /** The sealed refresh tokens with which the provider has replaced the configured one; null: it has replaced none. */
  readonly grants: string | null;
  readonly rotations: number;
  /** Fetches in a row that failed. */
  readonly failures: number;
  /** The sealed access token that the API has refused; null: it has refused none. */
  readonly refusedToken: string | null;
  /** The last fetch was refused. A refusal is final only if another fetch confirms it. */
  readonly isUnconfirmed: boolean;
  /** How long after `atUs` the stored access token may be used, up to a day; 0: there is none. */
  readonly usableForMs: number;
  /** The paused hosts (sql/targets/token-pause.sql) for which this lease is no turn. */
  readonly pausedHosts: readonly string[];
}

export interface TokenLeases {
  readonly leases: readonly TokenLease[];
  /** When the next token is wanted; null: none is. */
  readonly nextInMs: number | null;
}

/**
 * How a fetch ended. `postponed`: no request has left, because its host is paused. `isRepeated`: the token is the one
 * that the API has refused. Sealed values are in base64.
 */
export type FetchEnd = (
  | ({ readonly kind: 'success'; readonly accessToken: string; readonly isRepeated?: boolean } & Lifetime)
  | (Failure & { readonly delayMs: number })
  | { readonly kind: 'postponed' }
) & { readonly newGrants?: string; readonly host?: string };

/** How many more fetches a worker can take, and how many it may have at one upstream. */
export interface Room {
  readonly max: number;
  readonly ofOneUpstream: number;
  /** The fetches that this worker has in progress, by upstream. */
  readonly busy: Readonly<Record<string, number>>;
}

export async function leaseTokens(database: Database, { max, ofOneUpstream, busy }: Room): Promise<TokenLeases> {
  return selectValue(
    database,
    `${fn}.lease_tokens($1::uuid, $2::int, $3::int, $4::jsonb)`,
    [newId(), max, ofOneUpstream, JSON.stringify(busy)],
    'lease-tokens',
  );
}

/** May be repeated after an error. */
export async function endFetch(database: Database, lease: TokenLease, end: FetchEnd): Promise<void> {
  try {
    await writeEnd(database, lease, end);
  } catch (error) {
    if (codeOf(error) !== untranslatableCharacter || !('error' in end)) throw error;
    await writeEnd(database, lease, { ...end, error: asAscii(end.error) });
  }
}

async function writeEnd(database: Database, lease: TokenLease, end: FetchEnd): Promise<void> {
  const { id, atUs, partitionKey, credentialsVersion, rotations } = lease;
  const upstream = lease.upstream.name;
  const [row] = await database.query<{ revived: boolean }>(
    `select ${fn}.end_fetch($1::jsonb) as revived`,
    [JSON.stringify({ ...end, id, atUs, upstream, partitionKey, credentialsVersion, rotations })],
    'end-fetch',
    { before: 'token.before_write', after: 'token.after_write' },
  );
  if (!row!.revived) return;
  await database.query(`select ${fn}.resume_lanes(${fn}.stopped_lanes($1::text, nullif($2::text, '')))`, [
    upstream,
    partitionKey,
  ]);
}
