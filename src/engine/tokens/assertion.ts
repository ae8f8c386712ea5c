/** Signs the assertion that `oauth2_jwt_bearer` trades for a token (RFC 7523, 2.1 and 3). No message repeats a part of the key. */
import { createPrivateKey, type KeyObject, randomUUID } from 'node:crypto';
import type { NotSent } from '../credentials/fill-secrets.ts';
import type { JwtCredentials } from '../credentials/schema.ts';

/** Salesforce accepts no longer life. */
const lifeSeconds = 180;
/** RFC 7518, 3.3. */
const leastKeyBits = 2048;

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

/** Returns a text if the key cannot sign. */
export function signingKeyOf(pem: string): KeyObject | string {
  try {
    // A key that was copied from a JSON file still has its line breaks escaped.
    const key = createPrivateKey(pem.replaceAll('\\n', '\n'));
    const isFit = key.asymmetricKeyType === 'rsa' && key.asymmetricKeyDetails!.modulusLength! >= leastKeyBits;
    return isFit ? key : `must be an RSA key of at least ${leastKeyBits} bits`;
  } catch {
    return 'must be a private key as PEM, without a passphrase';
  }
}
