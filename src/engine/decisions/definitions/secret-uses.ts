/** Finds the secrets that an account or an upstream names, and the origins that receive them. Pure. */

import { jsonPointer } from '../../../system/json/schema-issues.ts';
import type { Account } from '../../model/definitions/account.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { secretsIn } from '../credentials/fill-secrets.ts';
import { pathSecretsIn } from '../credentials/path-secrets.ts';
import { type Credentials, isOAuth, textsOf } from '../credentials/schema.ts';

export interface SecretUse {
  readonly secret: string;
  readonly origin: string;
  /** Counts from the account. */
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
    // The access token is worth as much as the grant that it is traded for. A customer may have chosen the host that gets it.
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

/** A secret in or before the host can lead anywhere, so such a URL stands for itself. */
export function originOf(url: string): string {
  return /^https?:\/\/[^/?#$]+([/?#]|$)/i.test(url) && URL.canParse(url) ? new URL(url).origin : url;
}

function usesIn(path: readonly string[], text: string, origins: readonly string[]): SecretUse[] {
  return secretsIn(text).flatMap((secret) => origins.map((origin) => ({ secret, origin, pointer: jsonPointer(path) })));
}
