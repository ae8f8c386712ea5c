/**
 * Finds the rows of an earlier run's output (its "result") that today's table still has, although their requests
 * differ. Suppose that yesterday's result has `1,Ada`. Today's table has that row if it has `1,Ada,Rome`, with a gained
 * column, or `1,Ada Lee`, if the first column is the key. A run asks this before it overwrites the file at `--out`,
 * which may be the only record that the row's POST has succeeded.
 */
import type { CallTable } from '../calls/call-table.ts';
import type { CallOptions } from '../calls/calls.ts';
import { FirstIndexes } from '../calls/first-indexes.ts';
import { columnKey, type Row, type Table } from '../table/table.ts';

/** Returns their numbers in the result. Rows are compared by the key column, or else by all columns that both files have. */
export async function findRecurringRows(
  result: Table,
  table: CallTable,
  keyColumn: CallOptions['keyColumn'],
): Promise<Set<number>> {
  const names = keyColumn === undefined ? table.columns.filter((name) => !table.unsent?.has(name)) : [keyColumn].flat();
  const compared = names.filter((name) => positionIn(result, name) !== -1);
  const recurring = new Set<number>();
  if (compared.length === 0) return recurring;
  const [cellsInTable, cellsInResult] = [cellReader(table, compared), cellReader(result, compared)];
  const known = new FirstIndexes();
  for await (const row of table.rows()) known.add(cellsInTable(row), row.number);
  for await (const row of result.rows()) if (known.get(cellsInResult(row)) !== undefined) recurring.add(row.number);
  return recurring;
}

function cellReader(table: Table, names: readonly string[]): (row: Row) => string {
  const positions = names.map((name) => positionIn(table, name));
  return ({ cells }) => JSON.stringify(positions.map((at) => cells[at]!.trim()));
}

function positionIn({ columns }: Table, name: string): number {
  return columns.findIndex((column) => columnKey(column) === columnKey(name));
}
