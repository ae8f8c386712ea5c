/**
 * Turns a CSV file or a sheet into calls, one for each row. It also collects objections, such as to a hidden row or to
 * a cell with `#N/A`.
 *
 * The table may be the result of an earlier run, with the added columns `state`, `status` and `message`. These columns
 * are not sent. `prepareCalls` later asks the service which run wrote them.
 */

import { FileError } from '../../../system/text-file/file-error.ts';
import { type Objection, objectionSentence } from '../objections/objection.ts';
import { tableChecks } from '../objections/row-objections.ts';
import { StrayRows } from '../objections/stray-rows.ts';
import { findOwnColumns, type OwnColumns, type ResultInput, shownStates, stateIn } from '../result/own-columns.ts';
import { columnKey, type Table } from '../table/table.ts';
import { type CallTable, callTable } from './call-table.ts';
import type { CallOptions, Calls } from './calls.ts';
import { readAs } from './cell-readings.ts';
import { NumberList } from './packed-lists.ts';
import { planRows } from './plan-rows.ts';
import { RowItems } from './row-items.ts';
import { tableRows } from './row-sources.ts';

/** Throws a FileError. */
export async function planTable(file: Table, options: CallOptions, signal?: AbortSignal): Promise<Calls> {
  // `own` has the positions of the columns that an earlier run has added. undefined: the table is no result.
  const { own, objections } = await findOwnColumns(file, options.add ?? [], signal);
  const rows = callTable(file, options.rows, own?.all);
  const plain = options.apostrophes === 'remove' ? own?.written : undefined;
  const table = own === undefined ? rows : { ...rows, plain, unsent: new Set(own.all.map((at) => file.columns[at]!)) };
  const calls = await planCallTable(table, options, own, signal);
  return { ...calls, objections: [...objections, ...calls.objections], resultObjection: objections[0] };
}

export async function planCallTable(
  table: CallTable,
  options: CallOptions,
  own: OwnColumns | undefined,
  signal?: AbortSignal,
): Promise<Calls> {
  const maker = new RowItems(options);
  maker.refuseDoubleBraces(table.columns);
  const checks = tableChecks(table, options, usedColumns(table, maker), own?.written);
  // `planRows` reads the table several times. The first reading also runs the checks, and notes each row's `state`.
  const states = new NumberList();
  let readings = 0;
  let strays: Objection[] = [];
  async function* firstReading() {
    const shapes = options.strayRows ? undefined : new StrayRows(table, options);
    for await (const row of table.rows()) {
      checks.look(row.number, row);
      shapes?.look(readAs(row, { nulls: options.nulls }));
      if (own !== undefined) states.push(shownStates.indexOf(stateIn(row.cells[own.start]!)));
      yield row;
    }
    strays = shapes?.objections() ?? [];
  }
  const watched = { ...table, rows: () => (readings++ === 0 ? firstReading() : table.rows()) };
  const source = tableRows(watched, maker.placeholders, options.hasAllColumns ? [] : maker.inUrl, options);
  const rows = await planRows(source, maker, options, signal).catch((cause: unknown) => {
    if (!(cause instanceof FileError)) throw cause;
    // The error also lists the objections, because one of them may explain why a row is refused. If the user just
    // deleted that row, the objection would never be seen.
    throw new FileError([...cause.sentences, ...[...strays, ...checks.objections()].map(objectionSentence)], { cause });
  });
  if (rows.total === 0) {
    const which = options.rows === 'visible' ? 'visible rows' : 'rows';
    throw new FileError(`it has no ${which} below its header in row ${table.headerRow}`);
  }
  const objections = [...strays, ...checks.objections(), ...rows.objections];
  const calls: Calls = { kind: 'table', table, options, ...rows, objections };
  if (own === undefined) return calls;
  const shownState = (index: number) => shownStates[states.at(index)] || undefined;
  return { ...calls, shownState, result: resultInput(own, maker.method, own.hasStates ? 'unknown' : 'same') };
}

/**
 * Decides whether the output overwrites the `state`, `status` and `message` of a result (`isUpdated`), or adds new
 * ones. It overwrites them if a run with the same method and path wrote them (`origin` is `same`). If their run is
 * unknown, they may be the only record of earlier POSTs. So a run of POSTs then trusts them, and fills only the rows
 * that it sends.
 */
export function resultInput(
  own: OwnColumns,
  method: string,
  origin: ResultInput['origin'],
  again = false,
): ResultInput {
  const isUpdated = origin === 'same' || (origin === 'unknown' && method === 'POST' && !again);
  return { ...own, method, origin, isUpdated, notes: [] };
}

/** The indexes of the columns that the calls use. */
function usedColumns({ columns, unsent }: CallTable, maker: RowItems): number[] {
  const named = new Set(maker.placeholders.map(({ column }) => columnKey(column)));
  const isUsed = (name: string) => named.has(columnKey(name)) || (maker.sendsWholeRow && !unsent?.has(name));
  return [...columns.keys()].filter((at) => isUsed(columns[at]!));
}
