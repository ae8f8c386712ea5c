/**
 * Keeps an upgrade of Sluice from sending the rows of a workbook twice. A row's idempotency key is a digest of its
 * request, and earlier releases read some cells as another text, for example in some date and time formats. Such a row
 * has another key in this release than its stored call has. This computes the earlier key of each such row, so that a
 * run still finds that call.
 */
import type { CallOptions, Calls } from '../calls/calls.ts';
import { RowProblem } from '../calls/problems.ts';
import { RowItems } from '../calls/row-items.ts';
import { tableRows } from '../calls/row-sources.ts';
import type { Row, Table } from '../table/table.ts';

export async function* formerKeys(calls: Calls): AsyncGenerator<readonly [index: number, key: string]> {
  const { table, options } = calls;
  if (table === undefined || options === undefined) return;
  if (table.dialect.kind === 'xlsx') yield* keysOf(calls, table, options, (row) => row.formerCells);
}

/** @param cellsOf undefined: the row is left out */
async function* keysOf(
  calls: Calls,
  table: Table,
  options: CallOptions,
  cellsOf: (row: Row) => readonly string[] | undefined,
): AsyncGenerator<readonly [index: number, key: string]> {
  const maker = new RowItems(options);
  const marks = new Map(maker.placeholders.map((placeholder) => [placeholder, options.decimal ?? '.']));
  async function* rows() {
    for await (const row of table.rows()) {
      const cells = cellsOf(row);
      if (cells !== undefined) yield { ...row, cells };
    }
  }
  // Those releases had no `--nulls` or `--merged-cells`. A POST's old key is computed without these options, so that
  // the POST is found and not repeated. Other methods keep the options, so that a row which they change is sent again
  // and corrects its record.
  const source = tableRows({ ...table, rows }, maker.placeholders, maker.inUrl, maker.method === 'POST' ? {} : options);
  for await (const [index, row] of indexedRows(calls, source.rows())) {
    try {
      yield [index, maker.itemOf(row, marks).key];
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
    }
  }
}

/** The rows that have an item, each with its index. */
async function* indexedRows<T extends { readonly number: number }>(
  calls: Calls,
  rows: AsyncIterable<T>,
): AsyncGenerator<readonly [index: number, row: T]> {
  let index = 0;
  for await (const row of rows) {
    while (index < calls.total && calls.numberOf(index) < row.number) index += 1;
    if (index < calls.total && calls.numberOf(index) === row.number) yield [index, row];
  }
}
