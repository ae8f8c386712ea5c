/** Judges a history by the API's log and by what the application submitted. It asks Sluice nothing. */
import { type Change, type Entry, inWords } from './record-api.ts';

const forbidden = ['called before its time', 'called beside another call'];

/**
 * Returns each kind of fault with the records that have it, and the history of the first one.
 * @param owed failed values that a retry had to send
 */
export function findFaults(
  log: readonly Entry[],
  changes: ReadonlyMap<string, readonly Change[]>,
  owed: ReadonlySet<Change>,
): Record<string, { records: string; history: string }> {
  const faults: ReturnType<typeof findFaults> = {};
  for (const [record, submitted] of changes) {
    const entries = log.filter((entry) => entry.record === record);
    const applied = entries.filter(({ what }) => what === 'applied').map(({ value }) => value);
    const missing = submitted.filter(({ value }) => !applied.includes(value));
    const checks = {
      'an older value followed a newer one': applied.some((value, nth) => value < (applied[nth - 1] ?? 0)),
      'a value was applied twice': new Set(applied).size < applied.length,
      'the last value is not the newest': applied.at(-1) !== submitted.length,
      'a value was dropped': missing.some((change) => !mayBeLeftOut(change, submitted[change.value])),
      'a retry left out a value': missing.some((change) => owed.has(change)),
      ...Object.fromEntries(forbidden.map((fault) => [fault, entries.some(({ what }) => what === fault)])),
    };
    for (const [fault, isFound] of Object.entries(checks)) {
      if (!isFound) continue;
      faults[fault] ??= { records: '', history: inWords(entries) };
      faults[fault].records += `${record} `;
    }
  }
  return faults;
}

function mayBeLeftOut({ fate, supersede }: Change, next: Change | undefined): boolean {
  return ['refused', 'refused once', 'error in a 200'].includes(fate) || (supersede && next?.supersede === true);
}

/** The changes that are newer than the value which the API now has for their record. */
export function newerThanApplied(log: readonly Entry[], changes: readonly Change[]): Change[] {
  const current = new Map(log.filter(({ what }) => what === 'applied').map(({ record, value }) => [record, value]));
  return changes.filter(({ record, value }) => value > (current.get(record) ?? 0));
}
