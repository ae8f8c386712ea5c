/**
 * Lists which secrets a definition sends to which origins. If it has `"base_url": "https://shop.example/api"` and a
 * header with `${SHOP_KEY}`, it sends the secret `SHOP_KEY` to `https://shop.example`.
 *
 * `io/accounts/foreign-secrets.ts` uses these lists to refuse a change that would send one upstream's secret to a host
 * which that upstream does not use.
 */

import { jsonPointer } from '../../../system/json/schema-issues.ts';
import type { Account } from '../../model/definitions/account.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { secretsIn } from '../credentials/fill-secrets.ts';
import { pathSecretsIn } from '../credentials/path-secrets.ts';
import { type Credentials, isOAuth, textsOf } from '../credentials/schema.ts';

export interface SecretUse {
  readonly secret: string;
  readonly origin: string;
  /** The JSON pointer to the field of the account that names the secret. */
  readonly pointer: string;
}

/** The members of an account that decide where its secrets go. */
export interface SecretHolder extends Pick<Account, 'base_url' | 'headers'> {
  readonly credentials: Credentials | null | undefined;
}

/** Includes every `${NAME}`, whatever `account_secrets` lists. */
export function usesOfAccount({ base_url, headers, credentials }: SecretHolder, upstream: Upstream): SecretUse[] {
  const api = originOf(base_url ?? upstream.base_url);
  const uses = Object.entries(headers).flatMap(([name, text]) => usesIn(['headers', name], text, [api]));
  if (credentials == null) return uses;
  const originsOf = (field: string) => {
    if (!isOAuth(credentials) || field === 'header' || field === 'prefix') return [api];
    // OAuth sends this secret to `token_url`, and the API gets the access token in return. That token is worth as much
    // as the secret that grants it. So if the account has its own `base_url`, which a customer may have chosen, that
    // host counts as a receiver too.
    const isGrant = credentials.type !== 'oauth2_refresh_token' || field === 'refresh_token';
    return [originOf(credentials.token_url), ...(isGrant && base_url !== null ? [api] : [])];
  };
  for (const [path, text] of textsOf(credentials)) {
    uses.push(...usesIn(['credentials', ...path], text, originsOf(path[0]!)));
  }
  return uses;
}

export interface UpstreamUses {
  readonly secrets: ReadonlySet<string>;
  readonly origins: readonly string[];
}

export function usesOfUpstream(
  { base_url, headers, tls, account_secrets }: Upstream,
  credentials: Credentials | undefined,
): UpstreamUses {
  const tokenUrls = credentials !== undefined && isOAuth(credentials) ? [credentials.token_url] : [];
  return {
    secrets: new Set([
      ...pathSecretsIn(base_url),
      ...secretsIn(JSON.stringify([headers, tls, credentials])),
      ...account_secrets,
    ]),
    origins: [base_url, ...tokenUrls].map(originOf),
  };
}

/** Returns the whole URL if it has a `${NAME}` in or before its host, because the real origin is then unknown. */
export function originOf(url: string): string {
  return /^https?:\/\/[^/?#$]+([/?#]|$)/i.test(url) && URL.canParse(url) ? new URL(url).origin : url;
}

function usesIn(path: readonly string[], text: string, origins: readonly string[]): SecretUse[] {
  return secretsIn(text).flatMap((secret) => origins.map((origin) => ({ secret, origin, pointer: jsonPointer(path) })));
}
