/**
 * `sluice sync --adopt FILE` takes the ids of records that the API already has. FILE is a table with the key column and
 * `api_id`. The entry `mug,17` stores the id 17 for the key `mug`, so that row gets an update of record 17 instead of a
 * POST. An empty id says that the API lacks the record, so the row is created.
 *
 * `readAdoption` reads and checks the entries, `closeAdoptedJobs` ends the old jobs of their keys, and `adopt` writes
 * them into the state (the sync's map from keys to ids, which `ledger` changes). FILE may be a whole export of the API,
 * so it can also have keys that the synced file lacks. The state only remembers their ids.
 */

import { quoted } from '../../system/errors.ts';
import { FileError } from '../../system/text-file/file-error.ts';
import { UsageError } from '../commands/run-client-command.ts';
import { plainCell } from '../spreadsheet/calls/call-table.ts';
import { digestOf } from '../spreadsheet/calls/digest.ts';
import { Problems, RowProblem } from '../spreadsheet/calls/problems.ts';
import { objectRows, tableRows } from '../spreadsheet/calls/row-sources.ts';
import type { Placeholder } from '../spreadsheet/calls/template.ts';
import { fileBytes } from '../spreadsheet/commands/file-bytes.ts';
import { statOf } from '../spreadsheet/commands/run/replace-file.ts';
import { hasErrorAt, hasRoundedIdAt } from '../spreadsheet/objections/row-objections.ts';
import { openFile } from '../spreadsheet/open-file.ts';
import type { SyncOptions } from './options.ts';
import type { Parts } from './parts.ts';
import { callOf, type Identity, identityOf, idOf, lastIdOf } from './record.ts';
import type { State } from './state-file.ts';
import { idColumn } from './templates.ts';

export interface Adoption {
  /** The ids that the state takes, by key. An empty id: the API lacks the record. */
  readonly ids: ReadonlyMap<string, string>;
  /** The ids of the keys that the synced file lacks. They are stored as `kept`: no call is made until the row comes. */
  readonly keptIds: ReadonlyMap<string, string>;
  /** The keys of all entries. */
  readonly keys: readonly string[];
  /** A digest of FILE's entries and modification time, by which the next run recognises the same FILE. */
  readonly mark: string;
  /** An earlier run has taken this file, so its entries may be older than the calls of their records. */
  readonly isRepeated: boolean;
}

interface AdoptEntry {
  readonly place: string;
  readonly key: string;
  readonly id: string;
  /** Which cells a spreadsheet has changed. */
  readonly damaged: { readonly key: boolean; readonly id: boolean };
}

/** A whole number with a fraction of zero, or with commas between its thousands. */
const formattedNumber = /^\d+[.,]0{1,2}$|^\d{1,3}(,\d{3})+$/;

/**
 * Reads and checks FILE, and changes nothing. Throws a UsageError.
 * @param isListedAmiss whether `--list` misses the key's record, or shows its id under another key
 */
export async function readAdoption(
  file: string,
  options: SyncOptions,
  state: State,
  parts: Parts,
  isListedAmiss: (key: string) => boolean,
  signal: AbortSignal,
): Promise<Adoption> {
  const ids = new Map<string, string>();
  const keysById = new Map<string, string>();
  const problems = new Problems();
  try {
    const entries = await Array.fromAsync(readEntries(file, options.keyColumn, signal));
    const mark = digestOf(JSON.stringify([(await statOf(file))?.mtimeMs, entries]));
    const isRepeated = mark === state.adopted;
    const isUnmanaged = ({ key }: AdoptEntry): boolean =>
      !parts.source.rows.has(key) && (state.records.get(key)?.is ?? 'kept') === 'kept';
    // The sync does not manage a key that has no row, unless it has synced that key before. But if a spreadsheet has
    // rounded a long key, the entry only looks unmanaged, and the row with the true key would create the record again.
    for (const { place, key, damaged } of entries.filter(isUnmanaged))
      if (damaged.key && !state.records.has(key)) problems.add(`${place}: ${changedCell('key', key)}`);
    const own = entries.filter((entry) => !isUnmanaged(entry));
    // If the state has 17 for `cup`, and FILE gives 17 to `mug`, then `cup` needs a new id. So its entry is taken too.
    const takenFrom = new Set(
      own.flatMap((entry) => (mayChangeState(entry, parts) && parts.ledger.ownerOf(entry.id)?.key) || []),
    );
    // Decide which entries the state takes, and check each. No two keys may have the same id.
    for (const entry of own) {
      const { place, key, id } = entry;
      const isOutdated = isRepeated && state.records.has(key);
      const isTaken = !isOutdated && (takenFrom.has(key) || isListedAmiss(key) || mayChangeState(entry, parts));
      const sharer = keysById.get(id) ?? key;
      let problem: string | undefined;
      if (sharer !== key) problem = sharedId(id, sharer);
      else if (isTaken) problem = problemOf(entry, ids.get(key), options, parts);
      else if (!isRepeated) problem = contradictionOf(entry, parts);
      if (problem !== undefined) problems.add(`${place}, key ${quoted(key)}: ${problem}`);
      if (id !== '' && parts.requests.needsIds) keysById.set(id, key);
      if (isTaken) ids.set(key, id);
    }
    // An id belongs to one key, so the key that has it in the state must get another one from FILE.
    for (const [key, id] of ids) {
      const owner = parts.ledger.ownerOf(id)?.key;
      if (owner === undefined || ids.has(owner) || state.records.get(owner)!.is === 'kept') continue;
      problems.add(
        `key ${quoted(key)}: in the state, ${sharedId(id, owner)}. If the API has reused the id, add a row for that key too`,
      );
    }
    // This is the first run, and FILE gives it no id, so each row would be created.
    if (state.batch === 0 && state.records.size === 0 && ids.size === 0)
      problems.add(
        'it has no key of the file. Check its keys. If the API has none of these records, use --new instead',
      );
    problems.throwIfAny();
    const surplus = entries.filter((entry) => isUnmanaged(entry) && !(isRepeated && state.records.has(entry.key)));
    return { ids, keptIds: soundIdsOf(surplus, entries, parts), keys: entries.map(({ key }) => key), mark, isRepeated };
  } catch (cause) {
    if (!(cause instanceof FileError || cause instanceof RowProblem)) throw cause;
    throw new UsageError([
      `--adopt ${file} is refused, so nothing was sent:`,
      ...('lines' in cause ? cause.lines : [cause.message]),
    ]);
  }
}

/** Cancels the unfinished or failed jobs of the adopted keys. Throws a UsageError if one has started meanwhile. */
export async function closeAdoptedJobs({ ids }: Adoption, { jobs }: Parts): Promise<void> {
  for (const key of ids.keys()) {
    if (await jobs.close(key)) continue;
    throw new UsageError(
      `the call for ${quoted(key)} is in flight. Nothing was sent. When it has ended, check the record again.`,
    );
  }
}

export function adopt({ ids, keptIds }: Adoption, { ledger, requests }: Parts): void {
  const identity = (id: string): Identity => (requests.needsIds ? { id, idIs: 'adopted' } : {});
  // Remove all old entries first, because two keys may swap their ids.
  for (const key of [...ids.keys(), ...keptIds.keys()]) ledger.store(key, undefined);
  // `stale`: the record exists, but its values are unknown, so it gets an update.
  for (const [key, id] of ids) if (id !== '') ledger.store(key, { is: 'stale', ...identity(id) });
  for (const [key, id] of keptIds) ledger.store(key, { is: 'kept', ...identity(id) });
}

/** The keys to which FILE gives the same id that the state last had for them. */
export function findReconfirmed({ ids }: Adoption, { ledger }: Parts): Set<string> {
  const hadId = ([key, id]: [string, string]): boolean => id === lastIdOf(ledger.records.get(key));
  return new Set([...ids].filter(hadId).map(([key]) => key));
}

export function describeAdoption({ ids, keptIds, keys, isRepeated }: Adoption, { ledger }: Parts): string {
  const unknown = keys.filter((key) => !ledger.records.has(key) && !ids.has(key)).length;
  const sentences = [`Took ${ids.size} of the entries of --adopt.`];
  if (keptIds.size > 0)
    sentences.push(
      `Kept the ids of ${keptIds.size} whose key is not in the file; --delete leaves these records alone.`,
    );
  if (unknown > 0)
    sentences.push(
      `Skipped ${unknown} whose key is not in the file, and whose id is empty, damaged or repeated; if such a key comes, adopt it then, or it is created again.`,
    );
  if (isRepeated)
    sentences.push(
      'An earlier run has taken this file, so it counts only for new keys. Leave --adopt out, or check the file and save it again.',
    );
  return sentences.join(' ');
}

/** The usable ids among the entries whose keys the synced file lacks. A flawed one is skipped, and stops no run. */
function soundIdsOf(
  surplus: readonly AdoptEntry[],
  all: readonly AdoptEntry[],
  { ledger, requests }: Parts,
): Map<string, string> {
  const [byId, byKey] = [Map.groupBy(all, ({ id }) => id), Map.groupBy(surplus, ({ key }) => key)];
  const isRepeated = ({ key, id }: AdoptEntry): boolean =>
    byId.get(id)!.some((other) => other.key !== key) ||
    byKey.get(key)!.some((other) => other.id !== id) ||
    (ledger.ownerOf(id)?.key ?? key) !== key;
  const isSound = (entry: AdoptEntry): boolean =>
    !entry.damaged.id && requests.isId(entry.id, entry.key) && !(requests.needsIds && isRepeated(entry));
  return new Map(surplus.filter(isSound).map(({ key, id }) => [key, id]));
}

async function* readEntries(file: string, keyColumn: string, signal: AbortSignal): AsyncGenerator<AdoptEntry> {
  const wanted = [keyColumn.trim(), idColumn];
  const cells = wanted.map((column): Placeholder => ({ column, type: 'text', followsDollar: false }));
  const opened = await openFile(await fileBytes(file), { fileName: file, wanted, needsUtf8: true }, signal);
  const isTable = 'table' in opened;
  const source = isTable ? tableRows(opened.table, cells, []) : objectRows(opened.json);
  for await (const row of source.rows()) {
    const read = cells.map((cell) => row.cell(cell));
    const [key, id] = read.map(({ text }) => text.trim()) as [string, string];
    const numeric = read.map(({ json }) => isTable && json !== undefined);
    const pair = { number: row.number, cells: [key, id], numeric };
    const isIdDamaged = hasRoundedIdAt(pair, 1) || hasErrorAt(pair, 1) || (isTable && formattedNumber.test(id));
    const damaged = { key: hasRoundedIdAt(pair, 0), id: isIdDamaged };
    // In the output of `sluice run`, an id that looks like a formula has an apostrophe before it. `plainCell` removes
    // it.
    if (key !== '')
      yield { place: `${source.unit} ${row.number}`, key, id: isTable ? plainCell(opened.table, id) : id, damaged };
  }
}

/**
 * Whether an entry may change the state. It may not if the sync already has a working id for the key. It may if the key
 * is new or only `kept`, if its id is missing or doubtful, or if its last call is in trouble.
 */
function mayChangeState({ key, id }: AdoptEntry, { ledger, jobs, requests }: Parts): boolean {
  const record = ledger.records.get(key);
  if (record === undefined || record.is === 'kept') return true;
  const known = identityOf(record);
  // `idIs` is set if the API has not confirmed the stored id, so FILE may correct it.
  if (known.idIs !== undefined && id !== '' && id !== known.id) return true;
  if (record.is === 'confirmed' || record.is === 'stale') return requests.needsIds && record.id === undefined;
  const isHealthy = jobs.of(key)?.is === 'going';
  // If FILE has an id for a key whose create is still queued, that create would make a second record.
  return !isHealthy || (record.is === 'creating' && id !== '');
}

/**
 * Checks an entry that the state does not take. If its id differs from the state's, the API may have renumbered its
 * records, and an update by the stored id would overwrite another record.
 */
function contradictionOf({ key, id, damaged }: AdoptEntry, { ledger }: Parts): string | undefined {
  const known = idOf(ledger.records.get(key));
  if (known === undefined || id === '' || id === known || damaged.id) return undefined;
  return `the API has confirmed the id ${quoted(known)}, not ${quoted(id)}. If this row is outdated, delete it. If the API has given its records other ids, start a new --state with --adopt`;
}

function problemOf(
  { key, id, damaged }: AdoptEntry,
  earlierId: string | undefined,
  { yes }: SyncOptions,
  { ledger, jobs, requests }: Parts,
): string | undefined {
  if (earlierId !== undefined && earlierId !== id)
    return `it also has the id ${quoted(earlierId)}. Keep one record for each key`;
  if (jobs.of(key)?.state === 'running') return 'its call is in flight. When it has ended, check the record again';
  if (id === '') {
    const status = callOf(ledger.records.get(key))?.action === 'update' ? jobs.of(key)!.status : undefined;
    if ((status === 409 || status === 422) && !yes)
      return `its ${idColumn} is empty, but the API has answered its update with ${status}, so the record probably exists. Correct its row. If the API lacks the record, add --yes`;
    if (ledger.records.has(key)) return undefined;
    return `its ${idColumn} is empty, as for a held row of sluice run. Enter its id, or delete this row if the API lacks the record`;
  }
  if (damaged.id) return changedCell('id', id);
  return requests.isId(id, key) ? undefined : `${quoted(id)} cannot be the id in a path`;
}

function changedCell(what: string, cell: string): string {
  return `a spreadsheet has rounded or changed its ${what} to ${quoted(cell)}. Format the column as text, and enter the value that the API has`;
}

function sharedId(id: string, otherKey: string): string {
  return `the id ${quoted(id)} also belongs to ${quoted(otherKey)}`;
}
