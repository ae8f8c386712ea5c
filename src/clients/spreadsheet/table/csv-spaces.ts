/** People who type a table often put a space after each separator. That space is then part of the separator, not of the cell. */
import { type CsvRecord, splitRecord } from './csv-records.ts';
import type { TableOptions } from './table.ts';

/** Whether a space follows each separator of the header and of the rows below it, except before a quote or an empty cell. */
export function isSpaced(records: readonly CsvRecord[], delimiter: string): boolean {
  const laterCells = ({ text }: CsvRecord) =>
    text
      .replace(/"[^"]*"/g, '"')
      .split(delimiter)
      .slice(1);
  return (
    laterCells(records[0]!).some((cell) => /^ \S/.test(cell)) &&
    records.every((record) => laterCells(record).every((cell) => /^( |"|$)/.test(cell)))
  );
}

export function withoutSpaces(record: CsvRecord, delimiter: string, quotes: TableOptions['quotes']): CsvRecord {
  const { text, cells } = record;
  // To a CSV parser, a quote after a space does not open a quoted cell.
  if (quotes !== 'text' && cells.some((cell) => cell.startsWith(' "'))) {
    const quotedOrSpace = /"[^"]*"|(?<=(.)) /g;
    const tight = text.replace(quotedOrSpace, (all, before?: string) => (before === delimiter ? '' : all));
    return { ...record, ...splitRecord(tight, delimiter) };
  }
  const hasSpace = (cell: string, at: number) => at > 0 && cell.startsWith(' ') && !text.includes(`"${cell}"`);
  return { ...record, cells: cells.map((cell, at) => (hasSpace(cell, at) ? cell.slice(1) : cell)) };
}
