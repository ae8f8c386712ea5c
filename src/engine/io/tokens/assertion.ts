/** Signs the assertion that `oauth2_jwt_bearer` trades for a token (RFC 7523, 2.1 and 3). No message repeats a part of the key. */
import { randomUUID } from 'node:crypto';
import type { NotSent } from '../../decisions/credentials/fill-secrets.ts';
import type { JwtCredentials } from '../../decisions/credentials/schema.ts';
import { signingKeyOf } from '../../decisions/credentials/signing-key.ts';

/** Salesforce accepts no longer life. */
const lifeSeconds = 180;

/** @param credentials with their secrets filled in */
export async function signAssertion(credentials: JwtCredentials, nowWallMs: number): Promise<string | NotSent> {
  const { issuer, subject, token_url, audience = token_url, scope } = credentials;
  const key = signingKeyOf(credentials.private_key);
  if (typeof key === 'string') return { kind: 'not_sent', code: 'invalid_key', error: `private_key ${key}` };
  const iat = Math.floor(nowWallMs / 1000);
  // Google reads the scope from the assertion, and the standard reads it from the request.
  const claims = { iss: issuer, aud: audience, ...(subject && { sub: subject }), ...(scope && { scope }) };
  // Few processes sign, so the start does not wait for this package.
  const { SignJWT } = await import('jose/jwt/sign');
  return new SignJWT({ ...claims, iat, exp: iat + lifeSeconds, jti: randomUUID() })
    .setProtectedHeader({ alg: 'RS256', typ: 'JWT' })
    .sign(key);
}
