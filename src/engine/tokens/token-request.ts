/** Builds the request to a token endpoint (RFC 6749, 4.4.2 and 6). It takes the same route as the calls of its upstream. */

import type { NotSent, ReadSecret } from '../credentials/fill-secrets.ts';
import type { OAuthCredentials } from '../credentials/schema.ts';
import type { Upstream } from '../definitions/definitions.ts';
import { expandTls, type OutboundRequest } from '../outbound/outbound-request.ts';
import { userAgent } from '../outbound/user-agent.ts';

/** Several times the size of three large JWTs. */
const mostResponseBytes = 256 * 1024;

/** @param credentials with their secrets filled in, and with the refresh token to send */
export function buildTokenRequest(
  credentials: OAuthCredentials,
  upstream: Upstream,
  readSecret: ReadSecret,
  timeoutMs: number,
): OutboundRequest | NotSent {
  const { token_url, client_id, client_secret, scope } = credentials;
  if (!/^https?:\/\//i.test(token_url) || !URL.canParse(token_url)) {
    return { kind: 'not_sent', code: 'invalid_url', error: 'token_url is not an http or https URL' };
  }
  const tls = upstream.tls && expandTls(upstream.tls, readSecret);
  if (tls !== null && 'kind' in tls) return tls;
  const basic = credentials.client_auth === 'basic' ? basicOf(credentials) : undefined;
  const isRefresh = credentials.type === 'oauth2_refresh_token';
  const fields = {
    // Some providers have their own name for the grant, so `params` may replace it.
    grant_type: isRefresh ? 'refresh_token' : 'client_credentials',
    ...credentials.params,
    ...(scope && { scope }),
    ...(isRefresh && { refresh_token: credentials.refresh_token }),
    ...(basic === undefined && { client_id, ...(client_secret !== undefined && { client_secret }) }),
  };
  const isJson = credentials.token_request === 'json';
  return {
    url: new URL(token_url),
    method: 'POST',
    headers: {
      'user-agent': userAgent,
      accept: 'application/json',
      'accept-encoding': 'identity',
      'content-type': isJson ? 'application/json' : 'application/x-www-form-urlencoded',
      ...(basic !== undefined && { authorization: `Basic ${basic}` }),
    },
    body: isJson ? JSON.stringify(fields) : new URLSearchParams(fields).toString(),
    timeoutMs,
    idleTimeoutMs: null,
    connectTimeoutMs: upstream.connect_timeout_ms,
    keepBytes: mostResponseBytes,
    allowPrivateAddresses: upstream.allow_private_addresses,
    tls,
    proxy: upstream.proxy,
    // A new token can contain the text of the old one, so only the error is redacted, after it was read.
    secrets: [],
  };
}

/** What an error of the token endpoint must not repeat. */
export function secretsOf(credentials: OAuthCredentials): string[] {
  const refreshToken = 'refresh_token' in credentials ? credentials.refresh_token : undefined;
  return [credentials.client_secret, refreshToken, basicOf(credentials), ...Object.values(credentials.params)]
    .filter((secret): secret is string => Boolean(secret))
    .flatMap((secret) => [secret, formEncoded(secret)]);
}

/** Both parts are form-encoded first (RFC 6749, 2.3.1). undefined: a public client, which only names itself. */
function basicOf({ client_id, client_secret }: OAuthCredentials): string | undefined {
  if (client_secret === undefined) return undefined;
  return Buffer.from(`${formEncoded(client_id)}:${formEncoded(client_secret)}`).toString('base64');
}

function formEncoded(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1);
}
