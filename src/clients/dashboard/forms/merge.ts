/** Applies a user's edits to the newest version of a definition, so that changes made by others in the meantime stay. */
import { isObject, ownMember } from '../../../system/json/members.ts';

export type Definition = Readonly<Record<string, unknown>>;

/** `newest`, with all that differs between `shown` and `edited`. Objects merge by member; a list is one value. */
export function merge(shown: unknown, edited: unknown, newest: unknown): unknown {
  if (JSON.stringify(shown) === JSON.stringify(edited)) return newest;
  if (!isObject(shown) || !isObject(edited) || !isObject(newest)) return edited;
  const members = Object.keys({ ...newest, ...edited }).map((name) => [
    name,
    merge(ownMember(shown, name), ownMember(edited, name), ownMember(newest, name)),
  ]);
  return Object.fromEntries(members.filter(([, value]) => value !== undefined));
}

/** A list that both the user and another person have changed. A save replaces a list whole, and would undo the other change. */
export function findConflict(shown: Definition, edited: Definition, newest: Definition): string | undefined {
  return Object.keys(edited).find((name) => {
    const versions = new Set([shown, edited, newest].map((each) => JSON.stringify(each[name])));
    return Array.isArray(edited[name]) && versions.size === 3;
  });
}

/** The JSON merge patch (RFC 7396) that names only what differs between `shown` and `edited`. */
export function mergePatch(shown: Definition, edited: Definition): Definition {
  const members = Object.keys({ ...shown, ...edited }).flatMap((name) => {
    const [from, to] = [ownMember(shown, name), ownMember(edited, name)];
    if (JSON.stringify(from) === JSON.stringify(to)) return [];
    return [[name, isObject(from) && isObject(to) ? mergePatch(from, to) : (to ?? null)]];
  });
  return Object.fromEntries(members);
}
