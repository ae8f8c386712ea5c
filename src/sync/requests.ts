/** The requests for a record, and its id in an answer. An id is text, and is encoded like a cell, so it cannot leave its segment. */
import { UsageError } from '../cli/run-client-command.ts';
import type { AnswerText } from '../client/index.ts';
import { RowProblem } from '../spreadsheet/calls/problems.ts';
import {
  fillHeader,
  fillPath,
  type HeaderTemplate,
  parseHeaders,
  parsePath,
  type Values,
} from '../spreadsheet/calls/request-template.ts';
import { type Placeholder, placeholdersOf, type Template } from '../spreadsheet/calls/template.ts';
import { type AddedColumn, addedCells } from '../spreadsheet/result/added-cells.ts';
import { columnKey } from '../spreadsheet/table/table.ts';
import { splitQuery } from '../system/request/request-rules.ts';
import type { SyncOptions } from './options.ts';
import type { Action } from './record.ts';

/** Of the create of a row. `content` has the members `headers` and `body` of its item, as JSON text. */
export interface RowRequest {
  readonly path: string;
  readonly content: string;
}

export const idColumn = 'api_id';
/** Of a key and of an id. Both must fit into the metadata of a job. */
export const maxNameLength = 255;
const usualIdPlaces: readonly AddedColumn[] = [{ name: 'id', path: ['id'] }];

export class Requests {
  readonly needsIds: boolean;
  readonly #options: SyncOptions;
  readonly #recordPath: Template;
  readonly #headers: readonly HeaderTemplate[];

  /** Throws a UsageError or a FileError. */
  constructor(options: SyncOptions) {
    const { path, recordPath = path && belowPath(path), keyColumn } = options;
    if (!recordPath) throw new UsageError('give --path, or --record-path for an API that upserts');
    this.#options = options;
    this.#recordPath = parsePath(recordPath);
    this.#headers = parseHeaders(options.header ?? []);
    const isKey = ({ column }: Placeholder): boolean => columnKey(column) === columnKey(keyColumn);
    const cells = placeholdersOf(this.#recordPath);
    const ids = cells.filter((cell) => !isKey(cell));
    this.needsIds = ids.length > 0;
    if (cells.length === 0 || ids.some((cell) => columnKey(cell.column) !== idColumn || cell.keepsSlashes)) {
      throw new UsageError(
        `--record-path must name {${idColumn}} or {${keyColumn}} and no other cell, but is ${recordPath}`,
      );
    }
    if (path === undefined && this.needsIds)
      throw new UsageError(`{${idColumn}} needs --path, where a record gets its id`);
    if (options.delete && !this.#headers.every(({ value }) => placeholdersOf(value).every(isKey))) {
      throw new UsageError(
        'with --delete, a --header can have only the key column, because a deleted record has no row',
      );
    }
  }

  /** The members of an item, as JSON text without braces. Throws a RowProblem. */
  membersOf(action: Action, key: string, id: string | undefined, row: RowRequest | undefined): string {
    if (action === 'create') return `"method":"POST","path":${JSON.stringify(row!.path)},${row!.content}`;
    const values = this.#valuesOf(key, id);
    const target = `"path":${JSON.stringify(fillPath(this.#recordPath, values, ''))},"supersede":true`;
    if (action === 'update') return `"method":"${this.#options.updateMethod}",${target},${row!.content}`;
    const headers = this.#headers.map((header) => [header.name, fillHeader(header, values)]);
    return `"method":"DELETE",${target},"headers":${JSON.stringify(Object.fromEntries(headers))}`;
  }

  /** undefined: the answer has no id that fits into a path, or none is needed. */
  idIn(answer: AnswerText, key: string): string | undefined {
    if (!this.needsIds) return undefined;
    const places = this.#options.id ?? usualIdPlaces;
    const cells = addedCells(answer, places).slice(-places.length);
    return places
      .map((place, at) => (isLocation(place) ? lastSegment(cells[at]!) : cells[at]!))
      .find((id) => this.isId(id, key));
  }

  isId(id: string, key: string): boolean {
    if (id.trim() === '' || id.length > maxNameLength || /^(true$|false$|\[|\{\s*["}])/.test(id)) return false;
    return this.problemOf('update', key, id) === undefined;
  }

  /** Why the key or the id does not fit into the path, or into the headers of a delete. */
  problemOf(action: 'update' | 'delete', key: string, id: string | undefined): string | undefined {
    try {
      this.membersOf(action, key, id, { path: '', content: '' });
      return undefined;
    } catch (error) {
      if (error instanceof RowProblem) return error.message;
      throw error;
    }
  }

  #valuesOf(key: string, id = ''): Values {
    const text = ({ column }: Placeholder): string =>
      columnKey(column) === columnKey(this.#options.keyColumn) ? key : id;
    return { text, json: text };
  }
}

/** An API whose paths end with a slash usually redirects the others. */
function belowPath(path: string): string {
  const [pathname, query] = splitQuery(path);
  const below =
    pathname.endsWith('/') && pathname !== '/'
      ? `${pathname}{${idColumn}}/`
      : `${pathname.replace(/\/$/, '')}/{${idColumn}}`;
  return query === '' ? below : `${below}?${query}`;
}

function isLocation(place: AddedColumn): boolean {
  return 'header' in place && place.header.endsWith('location');
}

function lastSegment(url: string): string {
  const segment = splitQuery(url)[0].split('/').findLast(Boolean) ?? '';
  try {
    return decodeURIComponent(segment);
  } catch {
    return '';
  }
}
