/** Builds the request to a token endpoint (RFC 6749, 4.4.2 and 6; RFC 7523, 2.1). It takes the same route as the calls of its upstream. */

import type { Upstream } from '../../model/definitions/definitions.ts';
import type { NotSent, ReadSecret } from '../credentials/fill-secrets.ts';
import type { OAuthCredentials } from '../credentials/schema.ts';
import { expandTls } from './finish-request.ts';
import type { OutboundRequest } from './outbound-request.ts';
import { userAgent } from './user-agent.ts';

/** Several times the size of three large JWTs. */
const maxResponseBytes = 256 * 1024;

const grantTypes: Readonly<Record<OAuthCredentials['type'], string>> = {
  oauth2_client_credentials: 'client_credentials',
  oauth2_refresh_token: 'refresh_token',
  oauth2_jwt_bearer: 'urn:ietf:params:oauth:grant-type:jwt-bearer',
};

/** Credentials with their secrets filled in, and with the refresh token or the assertion to send. */
export type SentCredentials = OAuthCredentials & { readonly refresh_token?: string; readonly assertion?: string };

export function buildTokenRequest(
  credentials: SentCredentials,
  upstream: Upstream,
  readSecret: ReadSecret,
  timeoutMs: number,
): OutboundRequest | NotSent {
  const { token_url, client_id, client_secret, scope, refresh_token, assertion } = credentials;
  if (!/^https?:\/\//i.test(token_url) || !URL.canParse(token_url)) {
    return { kind: 'not_sent', code: 'invalid_url', error: 'token_url is not an http or https URL' };
  }
  const tls = upstream.tls && expandTls(upstream.tls, readSecret);
  if (tls !== null && 'kind' in tls) return tls;
  const basic = credentials.client_auth === 'basic' ? basicOf(credentials) : undefined;
  const fields = {
    // Some providers have their own name for the grant, so `params` may replace it.
    grant_type: grantTypes[credentials.type],
    ...credentials.params,
    ...(scope && { scope }),
    ...(refresh_token !== undefined && { refresh_token }),
    ...(assertion !== undefined && { assertion }),
    ...(basic === undefined &&
      client_id !== undefined && { client_id, ...(client_secret !== undefined && { client_secret }) }),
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
    keepBytes: maxResponseBytes,
    allowPrivateAddresses: upstream.allow_private_addresses,
    tls,
    proxy: upstream.proxy,
    // A new token can contain the text of the old one, so only the error is redacted, after it was read.
    secrets: [],
  };
}

/** What an error of the token endpoint must not repeat. */
export function secretsOf(credentials: SentCredentials): string[] {
  const { client_secret, refresh_token, assertion, params } = credentials;
  return [
    client_secret,
    refresh_token,
    assertion,
    assertion?.split('.')[2],
    basicOf(credentials),
    ...Object.values(params),
  ]
    .filter((secret): secret is string => Boolean(secret))
    .flatMap((secret) => [secret, formEncoded(secret)]);
}

/** Both parts are form-encoded first (RFC 6749, 2.3.1). undefined: a public client, which only names itself. */
function basicOf({ client_id, client_secret }: OAuthCredentials): string | undefined {
  if (client_id === undefined || client_secret === undefined) return undefined;
  return Buffer.from(`${formEncoded(client_id)}:${formEncoded(client_secret)}`).toString('base64');
}

function formEncoded(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1);
}
