/**
 * Requests one OAuth access token: decrypts the stored credentials, calls their `token_url`, and encrypts the result.
 *
 * The result is the token, with a new refresh token if the provider has rotated it. Or it is a failure with the pause
 * before the next try, as after a 503. This file uses no database. `worker/token-loop.ts` first takes a lease on the
 * fetch, so that only one worker makes it, and stores the result afterwards.
 */
import { hash, randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../../system/clock.ts';
import { type FaultPoints, noFaultPoints } from '../../../system/fault-points.ts';
import { fillCredentials, listedFor, type NotSent, type ReadSecret } from '../../decisions/credentials/fill-secrets.ts';
import { type Grants, refreshTokenToSend, withRotated } from '../../decisions/credentials/grants.ts';
import type { JwtCredentials, OAuthCredentials } from '../../decisions/credentials/schema.ts';
import { signingKeyOf } from '../../decisions/credentials/signing-key.ts';
import { mayReach, upstreamOfAccount } from '../../decisions/credentials/upstream-of-account.ts';
import type { Vault } from '../../decisions/credentials/vault.ts';
import { delayed, type Failure, readTokenResponse } from '../../decisions/outcome/accounts/token-response.ts';
import { backoffMs } from '../../decisions/outcome/retry-policy.ts';
import { buildTokenRequest, type SentCredentials, secretsOf } from '../../decisions/requests/token-request.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { openCredentials } from '../credentials/store-credentials.ts';
import type { Sender } from '../outbound/send-request.ts';
import type { FetchEnd, TokenLease } from './token-store.ts';

export interface FetchDependencies {
  readonly sender: Sender;
  readonly clock: Clock;
  readonly vault: Vault;
  readonly readSecret: ReadSecret;
  readonly faultPoints?: FaultPoints;
}

/** A new token must stay valid for this long, so that it can be stored and a job can be claimed with it. */
const leastUseMs = 100;
const backoff = { base_ms: 500, cap_ms: 60_000 };
/**
 * Sluice believes a refusal of the credentials only if a second request confirms it. That request waits for half of
 * this time or more, because the provider may still have an earlier refresh in progress.
 */
const confirmMs = 2_000;

/** Salesforce accepts no longer life. */
const assertionLifeSeconds = 180;

/** @param elapsedMs the time since before the lease was asked for */
export async function fetchToken(
  lease: TokenLease,
  definition: Upstream,
  elapsedMs: () => number,
  { sender, clock, vault, readSecret, faultPoints = noFaultPoints }: FetchDependencies,
): Promise<FetchEnd> {
  const upstream = upstreamOfAccount(definition, lease);
  const accountRef = { upstream: lease.upstream.name, partitionKey: lease.partitionKey };
  const seal = (text: string) => vault.seal(text, accountRef).toString('base64');
  const cannot = (why: string) => failed(lease, delayed(`No token can be fetched: ${why}`));
  // Decrypt the credentials, and fill in the secrets that they refer to.
  const sealed = Buffer.from(lease.credentials, 'base64');
  const stored = openCredentials(vault, sealed, accountRef) as OAuthCredentials | undefined;
  if (stored === undefined) return cannot(vault.whyClosed(sealed));
  const secrets: string[] = [];
  const listed = listedFor(lease.partitionKey, upstream);
  const given = fillCredentials(stored, readSecret, secrets, listed);
  if ('kind' in given) return cannot(given.error);
  if (!mayReach(given.token_url, lease, upstream))
    return cannot('account_origins of the upstream does not allow token_url');
  // Choose what to send. Some providers replace the refresh token at each use, and `grants` has the newest one.
  const hasConsent = given.type === 'oauth2_refresh_token';
  let grants: Grants = [];
  if (hasConsent && lease.grants !== null) {
    const sealedGrants = Buffer.from(lease.grants, 'base64');
    const text = vault.open(sealedGrants, accountRef);
    // Without the grants, Sluice could send a refresh token that the provider has already replaced.
    if (text === undefined) return cannot(vault.whyClosed(sealedGrants, 'PUT them with a new refresh_token'));
    grants = JSON.parse(text) as Grants;
  }
  let sent: SentCredentials = hasConsent ? { ...given, refresh_token: refreshTokenToSend(grants, given) } : given;
  if (given.type === 'oauth2_jwt_bearer') {
    const assertion = await signAssertion(given, clock.wallMs());
    if (typeof assertion !== 'string') return cannot(assertion.error);
    sent = { ...given, assertion };
  }

  await faultPoints.pass('token.leased');
  const request = buildTokenRequest(sent, upstream, readSecret, Math.ceil(lease.timeoutMs - elapsedMs()));
  if ('kind' in request) return cannot(request.error);
  const host = hash('sha256', request.url.origin, 'base64');
  if (lease.pausedHosts.includes(host)) return { kind: 'postponed', host };
  const result = await sender.send(request, {
    startedAtMs: clock.monotonicMs(),
    signal: { aborted: false },
    // A request that leaves late would have no time for its response.
    mayStillSend() {
      if (elapsedMs() > lease.timeoutMs / 2) return false;
      void faultPoints.pass('token.sent');
      return true;
    },
  });
  const { refreshToken, ...read } = readTokenResponse(result, {
    hasConsent,
    // A refusal is final only if it is the second one, and the old access token has expired. Some providers refuse a
    // refresh just because it is early.
    mayRefuse: lease.isUnconfirmed && lease.usableForMs <= elapsedMs(),
    secrets: [...secrets, ...secretsOf(given), ...secretsOf(sent)],
    nowWallMs: clock.wallMs(),
    retryAfterCapMs: upstream.retry.retry_after_cap_s * 1000,
  });
  // A new refresh token must be stored even if this fetch counts as failed.
  const isRotated = hasConsent && refreshToken !== undefined && refreshToken !== refreshTokenToSend(grants, given);
  const rotated = isRotated ? { newGrants: seal(JSON.stringify(withRotated(grants, given, refreshToken))) } : {};
  // The refusal of a secret that has changed since says nothing about its new value.
  const isRefusal = read.kind === 'refused' || (read.kind === 'delayed' && read.code === 'unconfirmed_refusal');
  if (isRefusal && !isDeepStrictEqual(given, fillCredentials(stored, readSecret, [], listed))) {
    return failed(lease, delayed('A secret has changed during the token request', read.status));
  }
  if (read.kind !== 'success') return { ...failed(lease, read), ...rotated, host };
  const refused = lease.refusedToken && vault.open(Buffer.from(lease.refusedToken, 'base64'), accountRef);
  const isRepeated = refused === read.accessToken;
  const token = { ...read, accessToken: seal(read.accessToken), isRepeated, ...rotated, host };
  // The token's life counts from before the request, so a slow response can use it up. The first such fetch fails.
  const tookMs = elapsedMs();
  if (read.usableForMs === null || read.usableForMs - tookMs >= leastUseMs) return token;
  if (lease.failures === 0) {
    return { ...failed(lease, delayed('The token endpoint took longer than its token may be used')), ...rotated, host };
  }
  // An endpoint that is always this slow would block its jobs for ever. So after a failed fetch, the life of the token
  // counts from the response.
  return { ...token, usableForMs: read.usableForMs + tookMs, refreshAfterMs: tookMs };
}

/** Adds the pause before the next fetch to a failure. */
export function failed({ failures, isUnconfirmed, usableForMs }: TokenLease, failure: Failure): FetchEnd {
  const random01 = 0.5 + Math.random() / 2;
  let delayMs = backoffMs(backoff, failures + 1, random01);
  // A first refusal is checked again within `confirmMs`. After further ones, the backoff ends no later than the old
  // access token, because only then does a refusal become final.
  if (failure.code === 'unconfirmed_refusal') {
    delayMs = Math.max(confirmMs * random01, isUnconfirmed ? Math.min(delayMs, usableForMs) : 0);
  }
  return { ...failure, delayMs: Math.max(delayMs, failure.waitMs ?? 0) };
}

/**
 * Signs the assertion that `oauth2_jwt_bearer` trades for a token (RFC 7523, 2.1 and 3). No message repeats a part of the key.
 * For Google, `issuer` is the `client_email` of the key file. For Salesforce, `issuer` is the consumer key, `subject` is
 * the user name, and `audience` is `https://login.salesforce.com`.
 * @param credentials with their secrets filled in
 */
async function signAssertion(credentials: JwtCredentials, nowWallMs: number): Promise<string | NotSent> {
  const { issuer, subject, token_url, audience = token_url, scope } = credentials;
  const key = signingKeyOf(credentials.private_key);
  if (typeof key === 'string') return { kind: 'not_sent', code: 'invalid_key', error: `private_key ${key}` };
  const iat = Math.floor(nowWallMs / 1000);
  // Google reads the scope from the assertion, and the standard reads it from the request.
  const claims = { iss: issuer, aud: audience, ...(subject && { sub: subject }), ...(scope && { scope }) };
  // Few processes sign, so the start does not wait for this package.
  const { SignJWT } = await import('jose/jwt/sign');
  return new SignJWT({ ...claims, iat, exp: iat + assertionLifeSeconds, jti: randomUUID() })
    .setProtectedHeader({ alg: 'RS256', typ: 'JWT' })
    .sign(key);
}
