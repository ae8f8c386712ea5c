/** `--adopt`: a person says which id a record has, or that the API lacks it. The file may list any other records too. */
import { UsageError } from '../cli/run-client-command.ts';
import { plainCell } from '../spreadsheet/calls/call-table.ts';
import { digestOf } from '../spreadsheet/calls/digest.ts';
import { Problems, RowProblem } from '../spreadsheet/calls/problems.ts';
import { objectRows, tableRows } from '../spreadsheet/calls/row-sources.ts';
import type { Placeholder } from '../spreadsheet/calls/template.ts';
import { fileBytes } from '../spreadsheet/commands/file-bytes.ts';
import { statOf } from '../spreadsheet/commands/run/replace-file.ts';
import { hasErrorAt, hasRoundedIdAt } from '../spreadsheet/doubts/row-doubts.ts';
import { openFile } from '../spreadsheet/open-file.ts';
import { quoted } from '../system/errors.ts';
import { FileError } from '../system/text-file/file-error.ts';
import { idColumn } from './requests.ts';
import type { Parts } from './rounds.ts';
import type { State } from './state-file.ts';

export interface Adoption {
  /** The entries that count, by key. An empty id: the API lacks the record. */
  readonly ids: ReadonlyMap<string, string>;
  /** The keys of the other entries. */
  readonly otherKeys: readonly string[];
  /** Changes when the file is saved again. */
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

/** Changes nothing. Throws a UsageError. */
export async function readAdoption(
  file: string,
  keyColumn: string,
  state: State,
  parts: Parts,
  signal: AbortSignal,
): Promise<Adoption> {
  const [ids, otherKeys] = [new Map<string, string>(), [] as string[]];
  const keysById = new Map<string, string>();
  const problems = new Problems();
  try {
    const entries: AdoptEntry[] = [];
    for await (const entry of readEntries(file, keyColumn, signal)) entries.push(entry);
    const mark = digestOf(JSON.stringify([(await statOf(file))?.mtimeMs, entries]));
    const isRepeated = mark === state.adopted;
    // A key whose id another entry takes is in trouble too.
    const takenFrom = new Set(
      entries.flatMap((entry) => (counts(entry, parts) && parts.ledger.ownerOf(entry.id)?.key) || []),
    );
    for (const entry of entries) {
      const { place, key, id } = entry;
      const isOutdated = isRepeated && state.records.has(key);
      const isCounted = !isOutdated && (takenFrom.has(key) || counts(entry, parts));
      const sharer = keysById.get(id) ?? key;
      const problem =
        sharer !== key ? sharedId(id, sharer) : isCounted ? problemOf(entry, ids.get(key), parts) : undefined;
      if (problem !== undefined) problems.add(`${place}, key ${quoted(key)}: ${problem}`);
      // Its record would be created again under its true key.
      if (entry.damaged.key && !parts.source.rows.has(key) && !state.records.has(key))
        problems.add(`${place}: ${changedCell('key', key)}`);
      if (id !== '' && parts.requests.needsIds) keysById.set(id, key);
      if (isCounted) ids.set(key, id);
      else otherKeys.push(key);
    }
    for (const [key, id] of ids) {
      const owner = parts.ledger.ownerOf(id)?.key;
      if (owner === undefined || ids.has(owner)) continue;
      problems.add(
        `key ${quoted(key)}: in the state, ${sharedId(id, owner)}. If the API has reused the id, add a row for that key too`,
      );
    }
    if (state.batch === 0 && state.records.size === 0 && ids.size === 0)
      problems.add(
        'it has no key of the file. Check its keys. If the API has none of these records, use --new instead',
      );
    problems.throwIfAny();
    return { ids, otherKeys, mark, isRepeated };
  } catch (cause) {
    if (!(cause instanceof FileError || cause instanceof RowProblem)) throw cause;
    throw new UsageError([
      `--adopt ${file} is refused, so nothing was sent:`,
      ...('lines' in cause ? cause.lines : [cause.message]),
    ]);
  }
}

/** Ends the open jobs of the adopted records. Throws a UsageError if one has started meanwhile. */
export async function closeAdoptedJobs({ ids }: Adoption, { jobs }: Parts): Promise<void> {
  for (const key of ids.keys()) {
    if (jobs.of(key) === undefined || jobs.of(key)!.isClosed || (await jobs.close(key))) continue;
    throw new UsageError(
      `the call for ${quoted(key)} is in flight. Nothing was sent. When it has ended, check the record again.`,
    );
  }
}

export function adopt({ ids }: Adoption, { ledger, requests }: Parts): void {
  // First all, because two keys may swap their ids.
  for (const key of ids.keys()) ledger.store(key, undefined);
  for (const [key, id] of ids)
    if (id !== '') ledger.store(key, { is: 'stale', id: requests.needsIds ? id : undefined });
}

export function describeAdoption({ ids, otherKeys, isRepeated }: Adoption, { ledger }: Parts): string {
  const unknown = otherKeys.filter((key) => !ledger.records.has(key)).length;
  const skipped = `. Skipped ${unknown} whose key is not in the file; if such a key comes, adopt it then, or it is created again`;
  const repeated =
    '. An earlier run has taken this file, so it counts only for new keys. Leave --adopt out, or check the file and save it again';
  return `Took ${ids.size} of the entries of --adopt${unknown > 0 ? skipped : ''}${isRepeated ? repeated : ''}.`;
}

async function* readEntries(file: string, keyColumn: string, signal: AbortSignal): AsyncGenerator<AdoptEntry> {
  const wanted = [keyColumn.trim(), idColumn];
  const cells = wanted.map((column): Placeholder => ({ column, type: 'text', followsDollar: false }));
  const opened = await openFile(await fileBytes(file), { fileName: file, wanted }, signal);
  const isTable = 'table' in opened;
  const source = isTable ? tableRows(opened.table, cells, []) : objectRows(opened.json);
  for await (const row of source.rows()) {
    const read = cells.map((cell) => row.cell(cell));
    const [key, id] = read.map(({ text }) => text.trim()) as [string, string];
    const numeric = read.map(({ json }) => isTable && json !== undefined);
    const pair = { number: row.number, cells: [key, id], numeric };
    const isIdDamaged = hasRoundedIdAt(pair, 1) || hasErrorAt(pair, 1) || (isTable && formattedNumber.test(id));
    const damaged = { key: hasRoundedIdAt(pair, 0), id: isIdDamaged };
    // A result of `run` has an apostrophe before an id that looks like a formula.
    if (key !== '')
      yield { place: `${source.unit} ${row.number}`, key, id: isTable ? plainCell(opened.table, id) : id, damaged };
  }
}

/** An entry counts if the state lacks a key of the file, or shows the key in trouble. */
function counts({ key, id }: AdoptEntry, { source, ledger, jobs, requests }: Parts): boolean {
  const record = ledger.records.get(key);
  if (record === undefined) return source.rows.has(key);
  if (record.is === 'confirmed' || record.is === 'stale') return requests.needsIds && record.id === undefined;
  const isHealthy = jobs.of(key)?.is === 'going';
  // A create that only awaits its turn would double the record.
  return !isHealthy || (record.is === 'creating' && id !== '');
}

function problemOf(
  { key, id, damaged }: AdoptEntry,
  earlierId: string | undefined,
  { ledger, jobs, requests }: Parts,
): string | undefined {
  if (earlierId !== undefined && earlierId !== id)
    return `it also has the id ${quoted(earlierId)}. Keep one record for each key`;
  if (jobs.of(key)?.state === 'running') return 'its call is in flight. When it has ended, check the record again';
  if (id === '') {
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
