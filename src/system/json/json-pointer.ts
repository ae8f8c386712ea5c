/** Resolves JSON pointers (RFC 6901) in untrusted bodies. */

/** undefined: there is nothing at this pointer. */
export function valueAt(json: unknown, pointer: string): unknown {
  return valueAtPath(json, namesOf(pointer));
}

export function valueAtPath(json: unknown, path: readonly PropertyKey[]): unknown {
  let value = json;
  for (const name of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return undefined;
    value = (value as Record<PropertyKey, unknown>)[name];
  }
  return value;
}

/**
 * All values at a pointer in which a segment `*` stands for any member or index. Each way that leads to nothing gives one
 * undefined, so the list is never empty.
 */
export function valuesAt(json: unknown, pointer: string): unknown[] {
  if (!pointer.includes('*')) return [valueAt(json, pointer)];
  let values = [json];
  for (const name of namesOf(pointer)) {
    values = values.flatMap((value) => {
      if (typeof value !== 'object' || value === null) return [undefined];
      if (name !== '*') return [Object.hasOwn(value, name) ? (value as Record<string, unknown>)[name] : undefined];
      const members = Object.values(value);
      return members.length === 0 ? [undefined] : members;
    });
  }
  return values;
}

/** The names of members, or the indexes of elements, from the root on. */
export function namesOf(pointer: string): string[] {
  if (!pointer.includes('~')) return pointer.split('/').slice(1);
  return pointer
    .split('/')
    .slice(1)
    .map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'));
}

/** undefined: the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
