/** Writes a table again, in its own order and dialect, with new or updated columns. It never changes a cell of the user. */
import { FileError } from '../../../system/text-file/file-error.ts';
import { gzip } from '../../../system/text-file/gzip.ts';
import { columnKey, type Table } from './table.ts';

type ColumnIndexes = ReadonlyArray<number | undefined>;

/**
 * @param addedCells one entry for each row of `table.rows()`, with one cell for each added column. null: the row stays as it is.
 * @param options.at for each added column, the index of the column that it overwrites. undefined: it is added at the right.
 */
export function writeTable(
  table: Table,
  addedColumns: readonly string[],
  addedCells: AsyncIterable<readonly string[] | null>,
  options: { readonly gzip?: boolean; readonly at?: ColumnIndexes | undefined } = {},
): AsyncIterable<Uint8Array> {
  const pieces = copy(table, writtenNames(table.columns, addedColumns, options.at), addedCells, options.at);
  return options.gzip ? gzip(pieces) : pieces;
}

/** The names of the columns that `writeTable` fills. */
export function writtenNames(columns: readonly string[], added: readonly string[], at: ColumnIndexes = []): string[] {
  const appended = added.filter((_, index) => at[index] === undefined);
  const free = freeNames(columns, appended);
  return added.map((_, index) => columns[at[index] ?? -1] ?? free.shift()!);
}

/** The names that the added columns get: `state_2` if the table has its own `state`. */
function freeNames(columns: readonly string[], added: readonly string[]): string[] {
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
  addedCells: AsyncIterable<readonly string[] | null>,
  at: ColumnIndexes | undefined,
): AsyncGenerator<Uint8Array> {
  const entries = addedCells[Symbol.asyncIterator]();
  const mismatch = () =>
    new FileError('the table and its answers differ in their number of rows. Run the command again.');
  try {
    yield* table.copyWith(
      names,
      async () => {
        const entry = await entries.next();
        if (entry.done) throw mismatch();
        return entry.value;
      },
      at,
    );
    if (!(await entries.next()).done) throw mismatch();
  } finally {
    await entries.return?.();
  }
}
