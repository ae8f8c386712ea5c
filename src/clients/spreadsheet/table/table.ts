/** What a table is to the code that uses it, whether it comes from CSV or from a workbook. */
import type { TextOptions } from '../../../system/text-file/text.ts';

export interface TableOptions extends TextOptions {
  /** The name of a sheet, or its number from 1. */
  readonly sheet?: string | undefined;
  /** One character, or `tab`. */
  readonly delimiter?: string | undefined;
  /**
   * `text`: a quote is a character like any other. `csv`: quotes enclose cells. The default is like `csv`, but the run
   * asks the user if a quoted cell seems to have swallowed several rows.
   */
  readonly quotes?: 'csv' | 'text' | undefined;
  /** From 1. */
  readonly headerRow?: number | undefined;
  /** The columns that the request templates name, such as `id` for `/customers/{id}`. They help to find the header. */
  readonly wanted?: readonly string[] | undefined;
}

export interface Row {
  /** As a spreadsheet shows it: from 1, with title rows and empty rows counted. */
  readonly number: number;
  readonly cells: readonly string[];
  /** In a workbook: which cells are numbers. Their text has a decimal point and no grouping. */
  readonly numeric?: readonly boolean[];
  /** In a workbook: a filter or the user has hidden the row. */
  readonly hidden?: true;
  /** In CSV: a quoted cell spans lines that each look like a row, and no option says that this is meant. */
  readonly joinsRows?: true;
  /** In CSV, before the columns are named: empty in a last line that has no line end. */
  readonly lineEnd?: string;
  /** In CSV: the line ends before the last named column. It has these `cells`, and the header has `missing` more. */
  readonly short?: { readonly cells: readonly string[]; readonly missing: number; readonly hasLineEnd: boolean };
  /** In a workbook: which cells are error values, such as `#N/A`. Absent if none is. */
  readonly errors?: readonly boolean[];
  /** In a workbook: for each empty cell in merged cells, the value that they show. Absent if the row has no such cell. */
  readonly merged?: ReadonlyArray<ShownValue | undefined>;
  /**
   * The cells as earlier releases of Sluice read them, if that differs, as for some date formats. A row's idempotency
   * key depends on its texts, so a run needs these to find the calls that those releases have made.
   */
  readonly formerCells?: readonly string[];
}

export interface ShownValue {
  readonly text: string;
  readonly isNumber: boolean;
}

export type Dialect =
  | { readonly kind: 'csv'; readonly delimiter: string; readonly gzip: boolean }
  | { readonly kind: 'xlsx'; readonly sheet: string };

export interface Table {
  /** The names in the header, without surrounding spaces. None is empty, and no two have the same `columnKey`. */
  readonly columns: readonly string[];
  readonly headerRow: number;
  readonly dialect: Dialect;
  /** The rows below the header that are not empty, with one cell for each column. Each call starts again. */
  rows(): AsyncIterable<Row>;
  /**
   * Returns the bytes of a copy of the file with the result columns `names`, for `writeTable`.
   * @param nextCells gives the cells for the next of `rows()`. null: the row stays as it is
   * @param at for each name, the index in `columns` of the column that it overwrites; undefined: added at the right
   */
  copyWith(
    names: readonly string[],
    nextCells: () => Promise<readonly string[] | null>,
    at?: ReadonlyArray<number | undefined>,
  ): AsyncIterable<Uint8Array>;
  /** What the user must know about the copy. Complete once it is written. */
  readonly copyWarnings?: ReadonlySet<string>;
}

/** Two names mean the same column if their keys are equal. */
export function columnKey(name: string): string {
  return name.trim().normalize().toLowerCase();
}

export function isBlank(cell: string): boolean {
  return cell.trim() === '';
}

/** Programs from the time of DOS end a file with Ctrl-Z. */
export function isEmptyRow({ cells }: Row): boolean {
  return cells.every(isBlank) || (cells.length === 1 && cells[0] === '\x1a');
}

/** `A` for 0, and `AA` for 26. */
export function columnLetters(index: number): string {
  return (index < 26 ? '' : columnLetters(Math.floor(index / 26) - 1)) + String.fromCharCode(65 + (index % 26));
}
