/**
 * Checks all rows of a file before any is sent, and returns them as calls. Each row must make a request that the
 * service accepts, and no two rows may have the same id. Rows that are valid but probably wrong raise objections. The
 * file may be large, so the returned calls read it again whenever they are used.
 */

import { quoted } from '../../../system/errors.ts';
import { option, type Sentence, sentence, textOf } from '../../../system/text-file/sentence.ts';
import { ConflictingRows } from '../objections/conflicting-rows.ts';
import { requestChecks } from '../objections/request-objections.ts';
import { type CallOptions, type Calls, emptyModes, type RowItem } from './calls.ts';
import { isExactNumber } from './cell-values.ts';
import { Digest } from './digest.ts';
import { FirstIndexes } from './first-indexes.ts';
import { idWarnings } from './id-warnings.ts';
import { type DecimalMark, MarkFinder } from './number-cells.ts';
import { NumberList, TextList } from './packed-lists.ts';
import { Problems, RowProblem } from './problems.ts';
import { RecordOrder } from './record-order.ts';
import type { RowItems } from './row-items.ts';
import { withLabel } from './row-label.ts';
import type { RowSource, SourceRow } from './row-sources.ts';
import type { Placeholder } from './template.ts';

/**
 * How much of a key cell is kept for messages. It is more than `quoted` shows, so a longer cell still appears as cut.
 */
const shortKeyLength = 81;

/**
 * Reads the rows, checks each, and then returns the totals with functions that read the rows again. Throws a FileError
 * that lists the problems.
 * @param maker turns a row into an item of a batch, with its request and its idempotency key
 */
export async function planRows(
  source: RowSource,
  maker: RowItems,
  options: CallOptions,
  signal?: AbortSignal,
): Promise<Omit<Calls, 'kind'>> {
  const { unit } = source;
  const marks = await decimalMarks(source, maker.placeholders, options.decimal, signal);
  const [problems, numbers, digest] = [new Problems(), new NumberList(), new Digest()];
  // `add` returns the number of an earlier row with the same idempotency key or cell, if there is one.
  const [keys, keyCells] = [new FirstIndexes(), new FirstIndexes()];
  // These two look at each request, and give their objections at the end.
  const checks = requestChecks(maker, options, unit === 'row');
  const conflicting = new ConflictingRows(maker, options);
  const order = new RecordOrder(maker, options);
  const look = options.watch?.(unit, source.table);
  const shortKeys = new TextList();
  // `DELETE /members?email={email}` could delete all members if the cell is empty. `wholeFilter` has the placeholders
  // of such a query, and `unfiltered` collects the rows in which all of them are empty.
  const unfiltered = new Set<number>();
  const wholeFilter = maker.filter?.isWholeDelete && !options.emptyQuery ? maker.filter.cells : undefined;
  // Whether other options could give a POST another idempotency key (see `emptyVariants`).
  let hasVariants = false;

  /** The error if an earlier row has the same id. null: there is no clash. */
  const clashOf = ({ keyCell }: RowItem, row: SourceRow, sameKeyRow?: number): Sentence | null => {
    const { number } = row;
    const sameCell = keyCell === undefined ? undefined : keyCells.add(keyCell, number);
    const rows = `${unit} ${sameCell ?? sameKeyRow} and ${unit} ${number}`;
    // Two equal requests become one call. For POSTs, the user must ask for that.
    if (sameKeyRow !== undefined && (maker.method !== 'POST' || options.mergeEqual)) return null;
    // The id of a note is its request with its key cells.
    if (sameCell !== undefined && (sameKeyRow !== undefined || !options.sameUrl)) {
      const mayMerge = sameKeyRow !== undefined && options.mergeEqual !== false;
      const merge = !mayMerge ? '' : sentence`, or ${option('--merge-equal')} sends one call for both`;
      const columns = maker.keyColumns.map(({ column }) => quoted(column)).join(' and ');
      return sentence`${rows} both have ${maker.keyCellsOf(row).map(quoted).join(' and ')} in column ${columns}. ${option('--key-column')} needs another value in each row${merge}`;
    }
    if (sameKeyRow === undefined) return null;
    return sentence`${rows} make the same POST. To send both, give each an id that no later record gets, and name its column with ${option('--key-column')}. ${idWarnings(unit).mergeEqual}`;
  };

  for await (const row of source.rows()) {
    signal?.throwIfAborted();
    numbers.push(row.number);
    try {
      // Builds the request only to check and hash it. A problem is collected, and the next row is checked.
      const item = maker.itemOf(row, marks);
      digest.add(`${item.text}\n`);
      if (item.keyCell !== undefined) shortKeys.push(maker.keyCellsOf(row).join(', ').slice(0, shortKeyLength));
      look?.(row.number, item);
      conflicting.look(item);
      checks.look(row.number, item);
      if (wholeFilter?.every((cell) => row.cell(cell).text.trim() === '')) unfiltered.add(numbers.length - 1);
      hasVariants ||= maker.method === 'POST' && (item.hasEmpty || Boolean(row.otherReadings?.().length));
      const sameKeyRow = keys.add(item.key, row.number);
      if (sameKeyRow === undefined) order.look(item, row.number, unit);
      const clash = clashOf(item, row, sameKeyRow);
      if (clash !== null) problems.add(clash);
    } catch (error) {
      if (!(error instanceof RowProblem)) throw error;
      problems.add(
        sentence`${unit} ${row.number}${error.column === undefined ? '' : `, column ${quoted(error.column)}`}: ${error.sentence}`,
      );
    }
  }
  problems.throwIfAny();
  const items = async function* () {
    for await (const row of source.rows()) yield maker.itemOf(row, marks).text;
  };
  async function* numberedItems() {
    for await (const row of source.rows()) yield [row.number, maker.itemOf(row, marks)] as const;
  }
  async function* labelledItems(isOrdered = false) {
    for await (const row of source.rows()) {
      const item = maker.itemOf(row, marks);
      const text = withLabel(item.text, maker.labelOf(row, unit));
      yield isOrdered ? order.withOrder(text, item) : text;
    }
  }
  async function* readKeyCells() {
    for await (const row of source.rows()) yield maker.keyCellsOf(row);
  }
  /**
   * The idempotency keys that each row would have with another `--empty`, `--nulls` or `--merged-cells`. A run uses
   * them to recognise a POST that was sent with other options.
   */
  async function* emptyVariants() {
    const { empty = 'keep' } = options;
    const others = emptyModes.filter((mode) => mode !== empty);
    let index = 0;
    for await (const row of source.rows()) {
      for (const read of [row, ...(row.otherReadings?.() ?? [])]) {
        for (const mode of read === row ? others : [empty, ...others]) {
          const item = unlessProblem(() => maker.itemOf(read, marks, mode));
          if (item === undefined || (mode !== empty && !item.hasEmpty)) break;
          yield {
            index,
            key: item.key,
            // An earlier call with this key may also date from before the table gained its empty columns.
            mayBeReshaped: mode === 'omit' && options.empty === undefined && unit === 'row',
          };
        }
      }
      index += 1;
    }
  }
  return {
    total: numbers.length,
    distinct: keys.size,
    defaults: {},
    objections: [...checks.objections(), ...(await conflicting.objections(numberedItems()))],
    ...(hasVariants && { emptyVariants }),
    ...(unfiltered.size > 0 && { lostFilters: unfiltered }),
    uniqueColumns: () => findUniqueColumns(source, signal),
    hasHeaderCells: maker.hasHeaderCells,
    ...(maker.keyColumns.length > 0 && { keyCells: readKeyCells, shortKeyOf: (index) => shortKeys.at(index) }),
    sha256: digest.hex(),
    unit,
    lines: items,
    items,
    numberedItems,
    labelledItems,
    ...(order.namesRecords && { order: { items: () => labelledItems(true), doubt: order.doubt } }),
    numberOf: (index) => numbers.at(index),
    customIdOf: () => undefined,
  };
}

/** The columns that have a cell in each row, and never the same one twice. */
async function findUniqueColumns(source: RowSource, signal: AbortSignal | undefined): Promise<string[]> {
  let unique: Map<string, FirstIndexes> | undefined;
  for await (const row of source.rows()) {
    signal?.throwIfAborted();
    const cells = new Map(row.allCells());
    unique ??= new Map([...cells.keys()].map((column) => [column, new FirstIndexes()]));
    for (const [column, seen] of unique) {
      const cell = cells.get(column)?.trim();
      if (!cell || seen.add(cell, 0) !== undefined) unique.delete(column);
    }
  }
  return [...(unique?.keys() ?? [])];
}

/** undefined: `make` has found a problem with the row. */
function unlessProblem<T>(make: () => T): T | undefined {
  try {
    return make();
  } catch (error) {
    if (error instanceof RowProblem) return undefined;
    throw error;
  }
}

/** Decides for each `{column:number}` whether its cells write 1.5 or 1,5. Without `--decimal`, this reads all rows. */
async function decimalMarks(
  source: RowSource,
  placeholders: readonly Placeholder[],
  given: DecimalMark | undefined,
  signal: AbortSignal | undefined,
): Promise<ReadonlyMap<Placeholder, DecimalMark>> {
  const finders = placeholders
    .filter(({ type }) => type === 'number')
    .map((placeholder) => [placeholder, new MarkFinder()] as const);
  if (given === undefined && finders.length > 0) {
    for await (const row of source.rows()) {
      signal?.throwIfAborted();
      for (const [placeholder, finder] of finders) {
        try {
          const cell = row.cell(placeholder);
          if (!isExactNumber(cell)) finder.look(cell.text, `${source.unit} ${row.number}`);
        } catch (error) {
          // The check of the rows reports it.
          if (!(error instanceof RowProblem)) throw error;
        }
      }
    }
  }
  const problems = new Problems();
  const found = finders.flatMap(([{ column }, finder]) => finder.problem(column) ?? []);
  // Several placeholders can name one column.
  for (const problem of new Map(found.map((each) => [textOf(each), each])).values()) problems.add(problem);
  problems.throwIfAny();
  return new Map(finders.map(([placeholder, finder]) => [placeholder, given ?? finder.mark]));
}
