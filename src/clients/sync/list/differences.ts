/** One line for each member in which listed records differ from their rows. */
import { counted } from '../../../system/counted.ts';
import { quoted } from '../../../system/errors.ts';
import type { List } from './list.ts';

export interface MemberDifference {
  readonly member: string;
  readonly records: number;
  /** The first of them. */
  readonly example: { readonly key: string; readonly file: string; readonly api: string };
}

const maxLines = 50;

export function sumDifferences(keys: Iterable<string>, list: List): MemberDifference[] {
  const members = new Map<string, MemberDifference>();
  for (const key of keys) {
    for (const { pointer, sent, listed } of list.differencesOf(key)) {
      const { records = 0, example = { key, file: sent, api: listed } } = members.get(pointer) ?? {};
      members.set(pointer, { member: pointer, records: records + 1, example });
    }
  }
  return [...members.values()];
}

export function differenceLines(members: readonly MemberDifference[], isAfterCalls: boolean): string[] {
  return members.slice(0, maxLines).map(({ member, records, example: { key, file, api } }) => {
    const argument = /^[\w/.-]+$/.test(member) ? member : `'${member.replaceAll("'", "'\\''")}'`;
    const advice = isAfterCalls ? `. If the API rewrites or hides it, add --unchecked ${argument}` : '';
    return `${member} differs in ${counted(records, 'record')}, such as ${quoted(key)}: the file has ${file}, and the API ${api}${advice}`;
  });
}
