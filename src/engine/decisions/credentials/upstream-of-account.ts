/**
 * Keeps an upstream's secrets from the accounts that applications create. Such an isolated account can have its own
 * `base_url`. If its calls carried the upstream's `X-Api-Key` header, the application could send that key to its own
 * server.
 *
 * So the calls, the token requests and the checks of such an account see a copy of the upstream. The copy has no
 * headers, no client certificate, no secrets in its URL, and no access to environment variables. A new field of an
 * upstream that can hold a secret must be removed here.
 */

import { hasAllowedOrigin } from '../../model/definitions/account-origins.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isIsolated, type Written } from '../../model/definitions/written-by.ts';

/** Built once for each version of a definition. */
const bareOnes = new WeakMap<Upstream, Upstream>();

export function upstreamOfAccount(upstream: Upstream, account: Written | undefined): Upstream {
  if (!isIsolated(account)) return upstream;
  return bareOnes.getOrInsertComputed(upstream, () => {
    // The CA certificate stays, because it only verifies the server, and is not sent.
    const tls = upstream.tls?.ca === undefined ? null : { ca: upstream.tls.ca };
    return { ...upstream, base_url: publicPartOf(upstream.base_url), headers: {}, tls, account_secrets: [] };
  });
}

/**
 * Whether the account may call this URL. An isolated account may reach only the upstream's `account_origins`. That list
 * can change after the account was written, so each call and each token request asks again.
 */
export function mayReach(url: string | undefined, account: Written, { account_origins }: Upstream): boolean {
  return url === undefined || !isIsolated(account) || hasAllowedOrigin(url, account_origins);
}

/** Without the query, which may have a literal key, and without the path from its first secret on. */
function publicPartOf(baseUrl: string): string {
  const { origin, pathname } = new URL(baseUrl);
  return `${origin}${pathname.replace(/\/[^/]*\$(?:\{|%7B).*$/is, '')}`;
}
