/** Names the request that changes credentials, in advice for people. */

/** @param account null: they are the upstream's */
export function credentialsRequest(upstream: string, account: string | null): string {
  const path = `/admin/upstreams/${upstream}`;
  return account === null
    ? `PUT ${path}, with its other fields`
    : `PATCH ${path}/accounts/${encodeURIComponent(account)}`;
}
