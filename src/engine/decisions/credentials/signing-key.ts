/** Reads the private key of `oauth2_jwt_bearer`. No message repeats a part of the key. */
import { createPrivateKey, type KeyObject } from 'node:crypto';

/** RFC 7518, 3.3. */
const leastKeyBits = 2048;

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
