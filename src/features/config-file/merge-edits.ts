/**
 * Merges the edits of one entry of the config file into the stored definition. Pure. A field takes the file's value, unless the API
 * has changed it. Then the file wins only if it states the field, and has edited it. Objects are merged member by member, and a
 * list is one field. Credentials are left to `file-entry.ts`.
 */
import { compareDefinitions, type FieldDifference } from '../../engine/decisions/definitions/difference.ts';
import { namesOf } from '../../system/json/json-pointer.ts';
import { isObject, membersOf, ownMember } from '../../system/json/members.ts';

/** What is known about a definition, or about one of its fields. */
export type Versions = Readonly<{
  /** As the file has it, without defaults. */
  stated: unknown;
  /** The same with defaults. */
  value: unknown;
  /** `stated` and `value` when the file was last applied. */
  lastStated: unknown;
  lastValue: unknown;
  /** What would be stored if the API had changed nothing. */
  agreed: unknown;
  /** What a higher revision would store. */
  target: unknown;
  stored: unknown;
}>;

export interface Merge {
  readonly definition: object;
  /** Whether the file's new `base_url` applies. */
  readonly moves: boolean;
  /** The values of the API that the file replaces. */
  readonly replaced: FieldDifference[];
}

export function mergeEdits(versions: Versions): Merge {
  const address = memberOf(versions, 'base_url');
  const moves = isEdited(address) || (!isChangedByApi(address) && address.target !== address.stored);
  const rate = fieldsOfRate(versions);
  const definition = mergeMembers(versions, (name, field) => {
    // A token that was given for the old address must not reach the new one.
    if (name === 'headers' && moves) return field.target;
    if (!rate.includes(name)) return mergeField(field);
    return fileWins(rate.map((each) => memberOf(versions, each))) ? field.target : field.stored;
  });
  const replaced = compareDefinitions(definition, versions.stored).filter(({ field }) =>
    isChangedByApi(namesOf(`/${field}`).reduce(memberOf, versions)),
  );
  return { definition, moves, replaced };
}

/** These count as one field, or "2 per 1" and "120 per 60" could become 120 a second. */
function fieldsOfRate({ target, stored }: Versions): string[] {
  const changesKindOfPeriod = (membersOf(target).calendar == null) !== (membersOf(stored).calendar == null);
  return ['limit', 'per', 'calendar', ...(changesKindOfPeriod ? ['algorithm', 'timezone'] : [])];
}

function mergeMembers(versions: Versions, merge: (name: string, field: Versions) => unknown): object {
  const names = Object.keys({ ...membersOf(versions.target), ...membersOf(versions.stored) });
  const members = names.map((name) => [name, merge(name, memberOf(versions, name))]);
  return Object.fromEntries(members.filter(([, value]) => value !== undefined));
}

function mergeField(field: Versions): unknown {
  if (isObject(field.target) && isObject(field.stored)) return mergeMembers(field, (_name, each) => mergeField(each));
  return fileWins([field]) ? field.target : field.stored;
}

function fileWins(parts: readonly Versions[]): boolean {
  return !parts.some(isChangedByApi) || parts.some(isEdited);
}

function isChangedByApi({ agreed, stored }: Versions): boolean {
  return compareDefinitions(agreed, stored).length > 0;
}

/** Whether the file states the field, and does so newly or with another value. */
function isEdited(field: Versions): boolean {
  const { stated, lastStated, value, lastValue } = field;
  if (stated === undefined) return false;
  if (isObject(stated) && isObject(lastStated))
    return Object.keys(stated).some((name) => isEdited(memberOf(field, name)));
  return lastStated === undefined || compareDefinitions(value, lastValue).length > 0;
}

function memberOf(versions: Versions, name: string): Versions {
  const members = Object.entries(versions).map(([version, whole]) => [version, ownMember(membersOf(whole), name)]);
  return Object.fromEntries(members);
}
