/** Names the request that changes credentials, in advice for people. */
import type { WrittenBy } from '../../model/definitions/written-by.ts';

/**
 * @param account null: they are the upstream's
 * @param writtenBy for a reader that is the account's application
 */
export function credentialsRequest(upstream: string, account: string | null, writtenBy?: WrittenBy | null): string {
  if (account !== null && writtenBy != null) {
    return `${writtenBy === 'both' ? 'PUT' : 'PATCH'} /v1/upstreams/${upstream}/accounts/${encodeURIComponent(account)}`;
  }
  const path = `/admin/upstreams/${upstream}`;
  return account === null ? `PATCH ${path}` : `PATCH ${path}/accounts/${encodeURIComponent(account)}`;
}
