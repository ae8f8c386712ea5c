/**
 * The `headers` of an item replace the default headers, because merging them would change derived keys. A default header can
 * select the account, so an item that lacks one is rejected.
 */

/** The first default header that the item's own headers lack; undefined: none. */
export function findMissingHeader(defaultNames: readonly string[], ownNames: readonly string[]): string | undefined {
  const own = new Set(ownNames.map((name) => name.toLowerCase()));
  return defaultNames.find((name) => !own.has(name.toLowerCase()));
}

/**
 * A stream has no default headers, so the client that turns a batch file into lines adds this member, with the missing name.
 * It is no field of an item, so the service rejects the line.
 */
export const missingHeaderMark = 'lacks_default_header';
