/**
 * Keeps an upgrade of Sluice from sending the rows of a workbook twice. A row's idempotency key is a digest of its
 * request, and earlier releases read some cells as another text, for example in some date and time formats. Such a row
 * has another key in this release than its stored call has. This computes the earlier key of each such row, so that a
 * run still finds that call.
 */
import type { Calls } from '../calls/calls.ts';
import { RowProblem } from '../calls/problems.ts';
import { RowItems } from '../calls/row-items.ts';
import { tableRows } from '../calls/row-sources.ts';

export async function* formerKeys(calls: Calls): AsyncGenerator<readonly [index: number, key: string]> {
  const { table, options } = calls;
  if (table?.dialect.kind !== 'xlsx' || options === undefined) return;
  const maker = new RowItems(options);
  const marks = new Map(maker.placeholders.map((placeholder) => [placeholder, options.decimal ?? '.']));
  async function* rows() {
    for await (const row of table!.rows()) if (row.formerCells !== undefined) yield { ...row, cells: row.formerCells };
  }
  // Those releases had no `--nulls` or `--merged-cells`. A POST's old key is computed without these options, so that
  // the POST is found and not repeated. Other methods keep the options, so that a row which they change is sent again
  // and corrects its record.
  const source = tableRows({ ...table, rows }, maker.placeholders, maker.inUrl, maker.method === 'POST' ? {} : options);
  let index = 0;
  for await (const row of source.rows()) {
    while (index < calls.total && calls.numberOf(index) < row.number) index += 1;
    if (index === calls.total || calls.numberOf(index) !== row.number) continue;
    try {
      yield [index, maker.itemOf(row, marks).key];
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
    }
  }
}
