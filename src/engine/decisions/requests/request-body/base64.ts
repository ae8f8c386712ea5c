/** Checks base64 before it is stored. Node's decoder skips what it does not know, and would send other bytes without a word. */

export const base64Rule = 'must be base64 (RFC 4648, section 4), without line breaks and without a "data:" prefix';

/** The padding is optional. */
export function isBase64(text: string): boolean {
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0;
  if (padding > 0 ? text.length % 4 !== 0 : text.length % 4 === 1) return false;
  return !/[^A-Za-z0-9+/]/.test(text.slice(0, text.length - padding));
}
