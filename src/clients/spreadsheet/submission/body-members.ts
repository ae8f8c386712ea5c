/**
 * Flattens a JSON body into its members, so that a run can tell whether two calls write the same field.
 * `{"properties":{"tier":"gold"}}` has the one member `properties/tier/`, so it does not overwrite a PATCH of
 * `properties/city/`. As in a merge patch (RFC 7396), a nested object only groups members, because many APIs wrap all
 * fields in one. Each path ends with a slash, so a member contains another exactly if its path is a prefix of the
 * other's.
 */
import { isObject } from '../../../system/json/members.ts';

/** The path '' is the whole body. @param depth how many levels of objects are opened */
export function membersByPath(body: unknown, depth = Infinity): Map<string, unknown> {
  const members = new Map<string, unknown>();
  const add = (path: string, value: unknown, left: number): void => {
    const entries = left > 0 && isObject(value) ? Object.entries(value) : [];
    if (entries.length === 0) members.set(path, value);
    for (const [name, each] of entries)
      add(`${path}${name.replaceAll('~', '~0').replaceAll('/', '~1')}/`, each, left - 1);
  };
  // The operations of a JSON patch (RFC 6902) name their members.
  if (Array.isArray(body) && body.length > 0 && body.every((each) => typeof each?.path === 'string' && 'op' in each)) {
    for (const each of body) members.set(`${each.path}/`.slice(1), each);
  } else add('', body, depth);
  return members;
}

export function overlap(some: readonly string[], others: readonly string[]): boolean {
  return some.some((one) => others.some((other) => one.startsWith(other) || other.startsWith(one)));
}

/** Whether a write of `some` leaves nothing of a write of `others`. */
export function cover(some: readonly string[], others: readonly string[]): boolean {
  return others.every((other) => some.some((one) => other.startsWith(one)));
}

/** The members of a call's body. Without a listed body, as after a PUT has succeeded, the call writes all. */
export function membersIn({ body_json }: { body_json: string | null }): string[] {
  return body_json === null ? [''] : [...membersByPath(JSON.parse(body_json)).keys()];
}
