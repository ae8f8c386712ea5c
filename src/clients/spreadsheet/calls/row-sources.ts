/**
 * Gives the rows of a table and the objects of a JSON file one interface, so that the same templates work for both. For
 * the CSV row `7,Ada` under the header `id,name`, as for the line `{"id":7,"name":"Ada"}`, `cell` returns `Ada` for the
 * placeholder `{name}`. `wholeBody` returns the row as a JSON object, which is the body of a call without `--body`.
 */
import { quoted } from '../../../system/errors.ts';
import { didYouMean } from '../../../system/near-name.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { maxRowCharacters } from '../../../system/text-file/size-limits.ts';
import { type Members, membersOf, objectProblem, objectText } from '../json/json-object.ts';
import type { JsonFile } from '../json/open-json.ts';
import { columnKey, type Row } from '../table/table.ts';
import { type CallTable, plainCell } from './call-table.ts';
import { otherReadings, type Reading, readAs } from './cell-readings.ts';
import type { Cell } from './cell-values.ts';
import { RowProblem } from './problems.ts';
import type { Placeholder } from './template.ts';

/** Its methods can throw a RowProblem. */
export interface SourceRow {
  readonly number: number;
  cell(placeholder: Placeholder): Cell;
  wholeBody(): string;
  /** The members of `wholeBody`, with the `text` that `cell` would give them. */
  wholeCells(): Array<readonly [column: string, text: string]>;
  /** The same with the columns that the URL uses. */
  allCells(): Array<readonly [column: string, text: string]>;
  /** The same row with another `--nulls` or `--merged-cells`, if that can change its cells. */
  otherReadings?(): SourceRow[];
}

export interface RowSource {
  readonly unit: 'row' | 'line';
  readonly table?: CallTable;
  rows(): AsyncIterable<SourceRow>;
}

/** The number of names that an error lists. */
const maxNames = 20;

/**
 * Throws a FileError for a placeholder without a column.
 * @param inUrl the placeholders whose columns are left out of the whole body
 */
export function tableRows(
  table: CallTable,
  all: readonly Placeholder[],
  inUrl: readonly Placeholder[],
  reading: Reading = {},
): RowSource {
  const { plain } = table;
  const keys = table.columns.map(columnKey);
  const positions = new Map(all.map((placeholder) => [placeholder, keys.indexOf(columnKey(placeholder.column))]));
  const unknown = all.filter((placeholder) => positions.get(placeholder) === -1);
  if (unknown.length > 0) {
    const lines = new Set(unknown.map((placeholder) => `there is no ${missing('column', placeholder, table.columns)}`));
    throw new FileError([...lines, `the columns in row ${table.headerRow} are ${listOf(table.columns)}`]);
  }
  // The whole body has the columns that the URL does not use. It leaves out those that an earlier run has added, such
  // as `state` (`unsent`). The exception is a row that an earlier release has sent with them (`sentWhole`). It keeps
  // them, so that its idempotency key stays.
  const used = new Set(inUrl.map((placeholder) => positions.get(placeholder)));
  const whole = table.columns
    .map((name, at) => ({ name, at, start: `${JSON.stringify(name)}:` }))
    .filter(({ at }) => !used.has(at));
  const rest = whole.filter(({ name }) => !table.unsent?.has(name));
  const inBody = (number: number) => (table.sentWhole?.has(number) ? whole : rest);
  function sourceRow(row: Row, chosen: Reading): SourceRow {
    const { number, cells: read, numeric } = readAs(row, chosen);
    // Sluice writes `=A1` to a CSV file as `'=A1`. In the columns of `plain`, that apostrophe is removed again.
    const cells = plain ? read.map((cell, at) => (plain.includes(at) ? plainCell(table, cell) : cell)) : read;
    return {
      number,
      cell(placeholder) {
        const position = positions.get(placeholder)!;
        const text = cells[position]!;
        return {
          text,
          // A cell that a workbook stores as a number needs no conversion, if it is written as JSON writes numbers.
          json: numeric?.[position] && /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i.test(text) ? text : undefined,
        };
      },
      wholeBody() {
        if (row.merged && cells.reduce((sum, cell) => sum + cell.length, 0) > maxRowCharacters)
          throw new RowProblem('it is too long if each of its merged cells repeats their value');
        return `{${inBody(number).map(({ start, at }) => start + JSON.stringify(cells[at]))}}`;
      },
      wholeCells: () => inBody(number).map(({ name, at }) => [name, cells[at]!]),
      allCells: () => table.columns.flatMap((name, at) => (table.unsent?.has(name) ? [] : [[name, cells[at]!]])),
      otherReadings: () => otherReadings(row, chosen).map((other) => sourceRow(row, other)),
    };
  }
  return {
    unit: 'row',
    table,
    async *rows() {
      for await (const row of table.rows()) yield sourceRow(row, reading);
    },
  };
}

export function objectRows(file: JsonFile): RowSource {
  return {
    unit: 'line',
    async *rows() {
      for await (const records of file.records()) {
        for (const { line, text } of records) {
          let members: Members | undefined;
          const read = (): Members => {
            members ??= membersOf(text);
            if (members === undefined) throw new RowProblem(`it ${objectProblem(text, line)}`);
            return members;
          };
          const allCells = () => [...read()].map(([name, json]) => [name, cellTextOf(json)] as const);
          yield {
            number: line,
            cell: (placeholder) => memberCell(read(), placeholder),
            wholeBody: () => objectText(read()),
            wholeCells: allCells,
            allCells,
          };
        }
      }
    },
  };
}

function memberCell(members: Members, placeholder: Placeholder): Cell {
  const json = members.get(placeholder.column) ?? members.get(similarName(members, placeholder))!;
  return { json, text: cellTextOf(json) };
}

function cellTextOf(json: string): string {
  return json.startsWith('"') ? (JSON.parse(json) as string) : json === 'null' ? '' : json;
}

function similarName(members: Members, placeholder: Placeholder): string {
  const names = [...members.keys()];
  const found = names.filter((name) => columnKey(name) === columnKey(placeholder.column));
  if (found.length === 0) throw new RowProblem(`it has no ${missing('member', placeholder, names)}`);
  if (found.length > 1) throw new RowProblem(`it could mean each of ${listOf(found)}`, placeholder.column);
  return found[0]!;
}

/** Names a column or member that does not exist, with a hint if the user may have meant a secret or a type. */
function missing(what: string, { column, followsDollar }: Placeholder, names: readonly string[]): string {
  const advice = followsDollar
    ? '. A secret works only in a header without cells, or in the query of --to'
    : column.includes(':')
      ? '. The types are :number, :boolean and :json, and :path after a / of the path. For a brace, write {{ or }}'
      : '';
  return `${what} ${quoted(column)}${didYouMean(column, names)}${advice}`;
}

function listOf(names: readonly string[]): string {
  return `${names.slice(0, maxNames).map(quoted).join(', ')}${names.length > maxNames ? ', …' : ''}`;
}
