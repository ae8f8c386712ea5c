/**
 * Tells the user of `sluice sync --list` in which members the API's records differ from the file. It writes one line
 * for each member, such as `/color differs in 40 records, such as "mug": the file has "#f00", and the API "f00"`. A
 * record that the sync has archived has no row, so it is compared with `--delete-body` instead.
 */
import { counted } from '../../../system/counted.ts';
import { quoted } from '../../../system/errors.ts';
import type { Source } from '../source.ts';
import type { List } from './list.ts';
import { fill, fillAt, findLackedMembers } from './listed-members.ts';

export interface MemberDifference {
  readonly member: string;
  records: number;
  /** The first of them. */
  readonly example: { readonly key: string; readonly file: string; readonly api: string };
  /** Where the value that the sync sends comes from. */
  readonly origin: 'the file' | '--delete-body';
  /** The API never lists this member, or one inside it. It may be a password, so its value is not printed. */
  readonly isLacked: boolean;
}

const maxLines = 50;

export function sumDifferences(keys: Iterable<string>, list: List, { rows, members }: Source): MemberDifference[] {
  const lacked = findLackedMembers(list.records, members).filter((pointer) => !pointer.endsWith('/*'));
  const sums = new Map<string, MemberDifference>();
  for (const key of keys) {
    const record = list.recordOf(key);
    const origin = rows.has(key) ? 'the file' : '--delete-body';
    const differences = rows.has(key) ? record?.comparison?.differences : record?.contradictions;
    for (const { pointer, sent, listed } of differences ?? []) {
      if (!sums.has(origin + pointer)) {
        const isInside = (other: string): boolean =>
          `${other}/`.startsWith(`${record!.comparison!.wrapper}${pointer}/`);
        const isLacked = rows.has(key) && lacked.some(isInside);
        const example = { key, file: isLacked ? 'a value that is not shown' : sent, api: listed };
        sums.set(origin + pointer, { member: pointer, records: 0, example, origin, isLacked });
      }
      sums.get(origin + pointer)!.records += 1;
    }
  }
  return [...sums.values()];
}

/** @param list the API's records after the calls. If it is given, each line ends with advice */
export function differenceLines(members: readonly MemberDifference[], list?: List): string[] {
  return members.slice(0, maxLines).map((difference) => {
    const { member, records, origin, example } = difference;
    const step = list === undefined ? '' : `. ${stepFor(difference, list)}`;
    return `${member} differs in ${counted(records, 'record')}, such as ${quoted(example.key)}: ${origin} has ${example.file}, and the API ${example.api}${step}`;
  });
}

/** If no record has `admin`, the API may omit each `false`, or may hide a `true`. An update would prove neither. */
export function uncheckableLines({ records }: List, { members }: Source): string[] {
  return findLackedMembers(records, members)
    .flatMap((pointer) => {
      const place = members.placeOf(pointer)!;
      const count = records.filter((record) => fillAt(record, place) === fill.assumed).length;
      if (count === 0) return [];
      return `Warning: the member ${quoted(pointer)} could not be checked in ${counted(count, 'record')}. The file has 0, false or an empty value there, and no listed record has that member. If the API hides it, let --list show it, or add ${uncheckedOption(pointer)}.`;
    })
    .slice(0, maxLines);
}

function stepFor({ member, origin, isLacked }: MemberDifference, list: List): string {
  const unchecked = `add ${uncheckedOption(member)}, but that hides all edits of this member at the API`;
  if (origin === '--delete-body')
    return `Check --delete-body, --delete-method and --delete-path. If the record is archived, and the API only rewrites the value, ${unchecked}`;
  const compared = list.records.flatMap(({ comparison }) => comparison ?? []);
  const equal = compared.filter(({ differences }) => differences.every(({ pointer }) => pointer !== member));
  const step =
    equal.length * 2 > compared.length
      ? 'It is equal in most records, so correct these rows to a value that the API keeps'
      : `If the API rewrites or hides it, ${unchecked}`;
  return isLacked ? `If it is a password, give an --update-body without it. ${step}` : step;
}

export function uncheckedOption(member: string): string {
  return `--unchecked ${/^[\w/.-]+$/.test(member) ? member : `'${member.replaceAll("'", "'\\''")}'`}`;
}
