/** Names the request that changes credentials, in advice for people. */

/** @param account null: they are the upstream's */
export function credentialsRequest(upstream: string, account: string | null): string {
  const path = `/admin/upstreams/${upstream}`;
  return account === null ? `PATCH ${path}` : `PATCH ${path}/accounts/${encodeURIComponent(account)}`;
}
