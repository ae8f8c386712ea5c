/** Decodes a part of a URL. A malformed one, such as `100%`, stays as it is. */
export function percentDecoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
