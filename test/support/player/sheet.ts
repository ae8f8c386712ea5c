/** A CSV file as its user sees it in a spreadsheet, and the edits. It shares no code with the reader of Sluice. */
import { readFile, writeFile } from 'node:fs/promises';
import type { Edit } from './scenario.ts';

export type Cells = Record<string, string>;

export interface Sheet {
  columns: string[];
  rows: Cells[];
}

/** The user's columns beside `id`. Any other column is from Sluice. */
const ownColumns = ['name', 'tier', 'note', 'city'];
/** A dry run shows so many requests, so it names every row of its plan. */
const maxRows = 5;

export function firstSheet(): Sheet {
  const rows = ['1', '2', '3', '4'].map((id) => ({ id, name: 'gold', tier: 'silver' }));
  return { columns: ['id', 'name', 'tier'], rows };
}

export async function readSheet(path: string): Promise<Sheet> {
  const cellsOf = (line: string) =>
    [...`${line},`.matchAll(/(?:"((?:[^"]|"")*)"|([^,]*)),/g)].map(
      ([, quoted, plain]) => plain ?? quoted!.replaceAll('""', '"'),
    );
  const [columns = [], ...lines] = (await readFile(path, 'utf8')).trimEnd().split(/\r?\n/).map(cellsOf);
  return { columns, rows: lines.map((line) => Object.fromEntries(columns.map((name, at) => [name, line[at] ?? '']))) };
}

export function textOf({ columns, rows }: Sheet): string {
  const quoted = (cell = '') => (/[",]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);
  return [columns, ...rows.map((row) => columns.map((name) => quoted(row[name])))].map((line) => `${line}\n`).join('');
}

export function writeSheet(path: string, sheet: Sheet): Promise<void> {
  return writeFile(path, textOf(sheet));
}

/** The user's cells of each row, with the id. */
export function ownCells({ columns, rows }: Sheet): Cells[] {
  const names = ['id', ...ownColumns].filter((name) => columns.includes(name));
  return rows.map((row) => Object.fromEntries(names.map((name) => [name, row[name] ?? ''])));
}

/** Remembers earlier values and removed rows. No id is used for two rows. */
export class Editor {
  readonly #overwritten: Array<{ id: string; name: string; value: string }> = [];
  readonly #removed: Cells[] = [];
  #lastId = firstSheet().rows.length;

  apply(sheet: Sheet, edit: Edit): void {
    const { rows, columns } = sheet;
    const own = columns.filter((name) => ownColumns.includes(name));
    const set = (row: Cells, name: string, value: string) => {
      this.#overwritten.push({ id: row.id!, name, value: row[name] ?? '' });
      row[name] = value;
    };
    switch (edit.type) {
      case 'set':
        set(pick(rows, edit.row), pick(own, edit.column), edit.value);
        return;
      case 'correct':
        for (const row of rows) for (const name of own) if (row[name] === 'bad') row[name] = 'gold';
        return;
      case 'revert': {
        const earlier = this.#overwritten.pop();
        const row = rows.find(({ id }) => id === earlier?.id);
        if (row && earlier) row[earlier.name] = earlier.value;
        return;
      }
      case 'sort': {
        const name = pick(columns, edit.column);
        rows.sort((a, b) => (a[name] ?? '').localeCompare(b[name] ?? '')).reverse();
        return;
      }
      case 'add row': {
        const cells = Object.fromEntries(own.map((name) => [name, edit.value]));
        if (rows.length < maxRows) this.apply(sheet, { ...edit, type: 'paste row', cells });
        return;
      }
      case 'paste row':
        rows.splice(edit.row, 0, { ...edit.cells, id: String(++this.#lastId) });
        return;
      case 'remove row':
        if (rows.length > 1) this.#removed.push(...ownCells({ columns, rows: rows.splice(edit.row % rows.length, 1) }));
        return;
      case 'restore row': {
        const row = this.#removed.pop();
        if (row && rows.length < maxRows && !rows.some(({ id }) => id === row.id)) rows.push(row);
        return;
      }
      case 'add column': {
        const free = ownColumns.filter((name) => !own.includes(name));
        if (free.length > 0) this.apply(sheet, { ...edit, type: 'paste column', name: pick(free, edit.column) });
        return;
      }
      case 'paste column':
        columns.splice(edit.isLast ? columns.length : 1, 0, edit.name);
        for (const row of rows) row[edit.name] = edit.value;
        return;
      case 'remove column':
        if (own.length > 1) columns.splice(columns.indexOf(pick(own, edit.column)), 1);
    }
  }
}

function pick<T>(list: readonly T[], index: number): T {
  return list[index % list.length]!;
}
