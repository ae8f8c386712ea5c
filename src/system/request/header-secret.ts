/**
 * A secret on its way into a header. `echo` leaves a line break at its end, and some editors put a byte order mark at its start.
 * Invariant: a secret that a header can hold keeps its bytes.
 */

const invisible = /[\s\p{Cc}\p{Cf}]/u;

/** Whether HTTP allows this text in a header (RFC 9110, 5.5). */
export function fitsHeader(value: string): boolean {
  return /^[\t\x20-\x7e\x80-\xff]*$/.test(value);
}

/** Removes the invisible ends of a secret that cannot be sent with them. It never makes a secret empty. */
export function trimForHeader(secret: string): string {
  return fitsHeader(secret) ? secret : withoutInvisibleEnds(secret);
}

/** A secret that has nothing else stays as it is. */
export function withoutInvisibleEnds(secret: string): string {
  const characters = [...secret];
  const isVisible = (character: string) => !invisible.test(character);
  const start = characters.findIndex(isVisible);
  return start === -1 ? secret : characters.slice(start, characters.findLastIndex(isVisible) + 1).join('');
}
