/** Writes a table again, in its own order and dialect, with more columns at the right. It never changes a cell of the user. */
import { FileError } from '../file-error.ts';
import { gzip } from '../gzip.ts';
import { columnKey, type Table } from './table.ts';

/** @param addedCells one entry for each row of `table.rows()`, with one cell for each added column */
export function writeTable(
  table: Table,
  addedColumns: readonly string[],
  addedCells: AsyncIterable<readonly string[]>,
  options: { readonly gzip?: boolean } = {},
): AsyncIterable<Uint8Array> {
  const pieces = copy(table, freeNames(table.columns, addedColumns), addedCells);
  return options.gzip ? gzip(pieces) : pieces;
}

/** The names that the added columns get: `state_2` if the table has its own `state`. */
export function freeNames(columns: readonly string[], added: readonly string[]): string[] {
  const taken = new Set(columns.map(columnKey));
  return added.map((name) => {
    let free = name;
    for (let count = 2; taken.has(columnKey(free)); count++) free = `${name}_${count}`;
    taken.add(columnKey(free));
    return free;
  });
}

async function* copy(
  table: Table,
  names: readonly string[],
  addedCells: AsyncIterable<readonly string[]>,
): AsyncGenerator<Uint8Array> {
  const entries = addedCells[Symbol.asyncIterator]();
  const mismatch = () =>
    new FileError('the table and its answers differ in their number of rows. Run the command again.');
  try {
    yield* table.copyWith(names, async () => {
      const entry = await entries.next();
      if (entry.done) throw mismatch();
      return entry.value;
    });
    if (!(await entries.next()).done) throw mismatch();
  } finally {
    await entries.return?.();
  }
}
