/** Names the place of credentials in advice for people. */

/** The path whose PUT replaces the credentials. @param account null: they are the upstream's */
export function credentialsPath(upstream: string, account: string | null): string {
  return `/admin/upstreams/${upstream}${account === null ? '' : `/accounts/${encodeURIComponent(account)}`}`;
}
