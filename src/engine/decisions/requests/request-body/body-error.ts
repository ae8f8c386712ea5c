/** The error of a body that its content type cannot carry, and the checks that forms and multipart bodies share. */

export class BodyError extends Error {}

/** Throws a BodyError if UTF-8 cannot carry the text. */
export function wellFormed(text: string): string {
  if (/\p{Cs}/u.test(text)) throw new BodyError('has a lone surrogate, which has no bytes in UTF-8');
  return text;
}

/** Enough for 16 MiB in which every byte needs an escape. */
const maxBytes = 64 * 1_048_576;

/**
 * Returns a function that counts the length of an encoded body, and throws a BodyError when it gets too long. Each element of
 * a list repeats the name of the list, so a short body could grow to gigabytes.
 */
export function lengthGuard(json: string): (length: number) => void {
  const max = Math.min(maxBytes, 10 * json.length + 262_144);
  let total = 0;
  return (length) => {
    total += length;
    if (total > max) throw new BodyError(`would have more than ${max} bytes when it is encoded`);
  };
}
