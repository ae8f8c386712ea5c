/** Formats keys for headers. */

/** For Idempotency-Key: a quoted string as in RFC 8941. */
export function headerKey(key: string): string {
  return headerBytes(`"${key.replaceAll(/["\\]/g, '\\$&')}"`);
}

/** A text in UTF-8. fetch expects one character per byte. */
export function headerBytes(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join('');
}
