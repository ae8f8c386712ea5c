/**
 * An account that an application has written has only what the application gave it. This file derives the upstream that the calls,
 * the token requests and the checks of such an account see. A new field of an upstream that can hold a secret must be removed here.
 */

import { hasAllowedOrigin } from '../../model/definitions/account-origins.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { isIsolated, type Written } from '../../model/definitions/written-by.ts';

/** Built once for each version of a definition. */
const bareOnes = new WeakMap<Upstream, Upstream>();

export function upstreamOfAccount(upstream: Upstream, account: Written | undefined): Upstream {
  if (!isIsolated(account)) return upstream;
  let bare = bareOnes.get(upstream);
  if (bare === undefined) {
    // The authority only checks the server, and is not sent.
    const tls = upstream.tls?.ca === undefined ? null : { ca: upstream.tls.ca };
    bare = { ...upstream, base_url: publicPartOf(upstream.base_url), headers: {}, tls, account_secrets: [] };
    bareOnes.set(upstream, bare);
  }
  return bare;
}

/** `account_origins` can change after an account was written, so each call and each token request asks again. */
export function mayReach(url: string | undefined, account: Written, { account_origins }: Upstream): boolean {
  return url === undefined || !isIsolated(account) || hasAllowedOrigin(url, account_origins);
}

/** Without the query, which may have a literal key, and without the path from its first secret on. */
function publicPartOf(baseUrl: string): string {
  const { origin, pathname } = new URL(baseUrl);
  return `${origin}${pathname.replace(/\/[^/]*\$(?:\{|%7B).*$/is, '')}`;
}
