/**
 * Objects to rows that are no records: a footer, a sum, or a further header. Under `1,Ada,12.50` and `2,Bo,15.00`, the
 * row `Source: ledger,,` has words where all records have a number, and two gaps where no record has one.
 *
 * Real records are irregular too, so a row needs two such signs, and only three kinds of row are suspects: the first
 * and the last rows without a value, and rows with a sum of the numbers above them. All other rows are records.
 * Skipping a row on a guess could lose a real call, so the user decides. broken-rows.ts finds the pieces of a record.
 *
 * In a table of one or two columns, a footer can have too few signs. It is noticed only if it counts the rows above it.
 */
import { excerpt } from '../../../system/text-file/file-error.ts';
import { sentence, wording } from '../../../system/text-file/sentence.ts';
import type { CallTable } from '../calls/call-table.ts';
import type { CallOptions } from '../calls/calls.ts';
import type { DecimalMark } from '../calls/number-cells.ts';
import { isBlank, type Row } from '../table/table.ts';
import { BrokenRows } from './broken-rows.ts';
import { ColumnSums } from './column-sums.ts';
import { maxListed, type Objection } from './objection.ts';

/** A value has a digit and no two adjacent letters, like a number, a date or `A-17`. Dashes count as empty. */
type Kind = 'empty' | 'value' | 'words';

interface Shape {
  readonly index: number;
  readonly row: Row;
  readonly kinds: readonly Kind[];
  /** The signs that the row is the table's total, if it is below all records. undefined: it has no sum. */
  readonly sumSigns: number | undefined;
  /** The form in which its only cell states the number of rows above it. undefined: it does not. */
  readonly countForm: RegExp | undefined;
}

/** A survey's export has three headers, and a report's footer can fill a page. */
const [maxTopRows, maxBottomRows] = [3, 20];
/** Subtotals stay in memory until the end. So many are enough for an objection. */
const maxSubtotals = 1_000;
/** A number with words, in any language: `(3 rows)`, `3 rows selected.` and `Rows: 3`. */
const countForms = [
  /^\((?=.*\p{L})\D*(\d[\d.,]{0,12}).*\)$/u,
  /^(\d[\d.,]*)\s*(?<=\s|(?=\P{ASCII}))\p{L}/u,
  /^\D+[:：]\s*(\d[\d.,]*)$/,
];

export class StrayRows {
  /** `kinds` has the kinds of the records' cells. */
  readonly #columns: ReadonlyArray<{ at: number; kinds: Set<Kind> }>;
  readonly #sums: ColumnSums;
  readonly #broken: BrokenRows;
  /** The first and the latest rows. */
  readonly #edges: Shape[] = [];
  readonly #subtotals: Shape[] = [];
  /** How many rows begin with a cell of each form. In a column of streets, `3 Main St` is no count. */
  readonly #formUses = new Map<RegExp, number>();
  #rows = 0;
  #ruledLines = 0;
  #records = 0;
  #hasShortRecord = false;

  constructor({ columns, unsent, dialect }: CallTable, { decimal }: CallOptions) {
    const indexes = [...columns.keys()].filter((at) => !unsent?.has(columns[at]!));
    this.#columns = indexes.map((at) => ({ at, kinds: new Set() }));
    // Spreadsheets separate cells by semicolons where the comma is the decimal mark.
    const mark: DecimalMark = dialect.kind === 'csv' && dialect.delimiter === ';' ? ',' : '.';
    this.#sums = new ColumnSums(indexes, decimal ?? mark);
    this.#broken = new BrokenRows(indexes.length, columns.length - indexes.length);
  }

  look(row: Row): void {
    const kinds = this.#columns.map(({ at }) => kindOf(row.cells[at]!));
    this.#broken.look(row, this.#rows);
    const countForm = this.#countFormOf(row, kinds);
    const shape = { index: this.#rows++, row, kinds, sumSigns: this.#sums.add(row.cells), countForm };
    if (this.#edges.push(shape) <= maxTopRows + maxBottomRows) return;
    const inner = this.#edges.splice(maxTopRows, 1)[0]!;
    if (inner.sumSigns === undefined) this.#addRecord(inner);
    else if (this.#subtotals.length < maxSubtotals) this.#subtotals.push(inner);
  }

  /** Call it once, after the last row. */
  objections(): Objection[] {
    const edges = this.#edges;
    const hasValues = [...edges, ...this.#columns].some(({ kinds }) => [...kinds].includes('value'));
    const isSuspect = (shape: Shape) =>
      shape.sumSigns !== undefined || (hasValues ? !shape.kinds.includes('value') : countFilled(shape) <= 1);
    const first = edges.findIndex((shape, at) => at === maxTopRows || !isSuspect(shape));
    const last = edges.findLastIndex((shape) => !isSuspect(shape));
    const isRecord = (shape: Shape, at: number) => at >= first && at <= last && shape.sumSigns === undefined;
    for (const shape of edges.filter(isRecord)) this.#addRecord(shape);
    // A count is the last row. Only the form in parentheses is rare enough to have more lines below it.
    const footer = edges.findIndex(
      ({ countForm: form }, at) => form && this.#formUses.get(form) === 1 && (form === countForms[0] || !edges[at + 1]),
    );
    const isFooter = (at: number) => footer !== -1 && at >= footer;
    const strays = [
      ...this.#subtotals.filter((shape) => this.#isStray(shape, false)),
      ...edges.filter((shape, at) => isFooter(at) || (!isRecord(shape, at) && this.#isStray(shape, at > last))),
    ].sort((one, other) => one.index - other.index);
    const among = (isSent: (index: number) => boolean) => objectTo(strays.filter(({ index }) => isSent(index)));
    const lastKinds = this.#columns.at(-1)?.kinds;
    const endsInValue = lastKinds?.has('value') === true && !lastKinds.has('words');
    return [
      ...objectTo(strays).map((objection): Objection => ({ ...objection, among, isStray: true })),
      ...this.#broken.objections(new Set(strays.map(({ index }) => index)), endsInValue),
    ];
  }

  #countFormOf({ cells }: Row, kinds: readonly Kind[]): RegExp | undefined {
    const filled = this.#columns.filter((_, nth) => kinds[nth] !== 'empty');
    if (filled.length === 0) this.#ruledLines += 1;
    const cell = cells[filled[0]?.at ?? -1]?.trim() ?? '';
    const form = countForms.find((each) => each.test(cell));
    if (form === undefined) return undefined;
    this.#formUses.set(form, (this.#formUses.get(form) ?? 0) + 1);
    const count = Number(form.exec(cell)![1]!.replace(/\D/g, ''));
    return filled.length === 1 && count === this.#rows - this.#ruledLines ? form : undefined;
  }

  #addRecord({ kinds, row }: Shape): void {
    if (row.short) this.#hasShortRecord = true;
    this.#records += 1;
    for (let at = 0; at < kinds.length; at++) this.#columns[at]!.kinds.add(kinds[at]!);
  }

  #isStray(shape: Shape, isAtBottom: boolean): boolean {
    const cells = this.#columns.map(({ kinds }, at) => ({ kind: shape.kinds[at], usual: kinds }));
    const gaps = cells.filter(({ kind, usual }) => kind === 'empty' && !usual.has('empty')).length;
    const labels = cells.filter(
      ({ kind, usual }) => kind === 'words' && usual.has('value') && !usual.has('words'),
    ).length;
    if (shape.sumSigns !== undefined) return gaps + labels + (isAtBottom ? shape.sumSigns : 0) >= 2;
    // Gaps alone are common in records. They count only in a footnote, and in a line of dashes.
    // A footnote with a comma has several cells, but its line is shorter than any record.
    const isCut = isAtBottom && shape.row.short !== undefined && !this.#hasShortRecord;
    const isNote = this.#records >= 2 && (isCut || countFilled(shape) <= (isAtBottom ? 1 : 0));
    return gaps + labels >= 2 && (labels > 0 || isNote);
  }
}

function kindOf(cell: string): Kind {
  if (/\p{L}{2}/u.test(cell)) return 'words';
  if (/\d/.test(cell)) return 'value';
  return /[^\s\p{Pd}]/u.test(cell) ? 'words' : 'empty';
}

function countFilled({ kinds }: Shape): number {
  return kinds.filter((kind) => kind !== 'empty').length;
}

function objectTo(strays: readonly Shape[]): Objection[] {
  if (strays.length === 0) return [];
  const example = excerpt(strays[0]!.row.cells.find((cell) => !isBlank(cell))!);
  return [
    {
      rows: strays.slice(0, maxListed).map(({ row }) => row.number),
      count: strays.length,
      cause: `shaped like a footer, a sum or a second header, such as the row with ${example}, but would be sent like the other rows`,
      remedy: sentence`Delete each row that is no record${wording('. If all are records, add --stray-rows send', '')}`,
    },
  ];
}
