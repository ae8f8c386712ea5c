/**
 * Gives the updates of one record one ordering key. Suppose that Monday's file sets the price of `/products/7`, and
 * Tuesday's its stock. Sluice cannot know whether the second call outdates the first or adds to it. So it sends both,
 * and the key keeps a retry of the first from landing last.
 *
 * Invariant: a row's key depends only on the command and on that row, so that every file gives a record the same key.
 * `--ordering-key` names the record. Otherwise:
 *
 *   without a key column             /products/7?tier=gold   the whole URL
 *   PATCH /products/{id}?tier={tier} /products/7             the path, if it ends in a placeholder
 *   PATCH /prices, key column sku    /prices A-1             the path, and the key cells that it lacks
 */
import { option, type Sentence, sentence } from '../../../system/text-file/sentence.ts';
import { comparedMethod } from '../submission/submission.ts';
import { columnKey } from '../table/table.ts';
import type { CallOptions, RowItem } from './calls.ts';
import { digestOf } from './digest.ts';
import { FirstIndexes } from './first-indexes.ts';
import { joinKeyCells, type RowItems } from './row-items.ts';
import { type Placeholder, placeholdersOf, type Template } from './template.ts';

export class RecordOrder {
  /** Whether the rows get ordering keys. */
  readonly namesRecords: boolean;
  readonly #maker: RowItems;
  /** The key columns that the path lacks, if they are part of the record. */
  readonly #outsidePath: readonly Placeholder[];
  /** Only if the default key may name too much or too little: the first row of each record. */
  readonly #records: FirstIndexes | undefined;
  #doubt: Sentence | undefined;

  constructor(maker: RowItems, { updates, orderingKey, sameUrl }: CallOptions) {
    const isUpdate = !['GET', 'POST'].includes(comparedMethod(maker.method, updates));
    const hasDefault = isUpdate && orderingKey === undefined;
    const path = beforeQuery(maker.path);
    const inPath = new Set(placeholdersOf(path).map(({ column }) => columnKey(column)));
    const areNotes = sameUrl !== undefined && maker.keyColumns.length === 0;
    this.namesRecords = hasDefault || maker.record !== undefined;
    this.#maker = maker;
    this.#outsidePath = endsInPlaceholder(path)
      ? []
      : maker.keyColumns.filter(({ column }) => !inPath.has(columnKey(column)));
    this.#records = hasDefault && !areNotes ? new FirstIndexes() : undefined;
    if (hasDefault && maker.hasHeaderCells) {
      this.#doubt = sentence`a header has a cell, which may select a store or only carry a version. Name the record that a row updates with ${option('--ordering-key')}, such as '{store}/products/{id}' if the header selects a store, or else '/products/{id}'`;
    }
  }

  /** Why the default key may be wrong, with the remedy. undefined: it is not in doubt. */
  get doubt(): Sentence | undefined {
    return this.#doubt;
  }

  /** Call it once for each different request of the file. Throws a RowProblem if a cell of the key cannot be read. */
  look(item: RowItem, number: number, unit: string): void {
    if (!this.namesRecords) return;
    const record = this.#recordOf(item);
    const first = this.#records?.add(record, number);
    if (first === undefined) return;
    this.#doubt ??= sentence`${unit} ${first} and ${unit} ${number} have one path, so they may update one record or two. Name the record that a ${unit} updates with ${option('--ordering-key')}, such as '/shops/{shop}/{sku}'. For a bulk endpoint, or if the order does not matter, give it the value none`;
  }

  withOrder(text: string, item: RowItem): string {
    return `${text.slice(0, -1)},"ordering_key":"${orderingKeyOf(this.#recordOf(item))}"}`;
  }

  #recordOf({ parts: { path, values } }: RowItem): string {
    const { record, keyColumns } = this.#maker;
    if (record !== undefined) {
      return record.map((part) => (typeof part === 'string' ? part : escaped(values.text(part), part))).join('');
    }
    if (keyColumns.length === 0) return path;
    const cells = this.#outsidePath.map((column) => values.text(column).trim());
    return path.split('?')[0] + (cells.length > 0 ? ` ${joinKeyCells(cells)}` : '');
  }
}

/** The key is a digest, because it stays when a job's personal data is erased. Stored jobs have it, so it must never change. */
export function orderingKeyOf(record: string): string {
  return `record-${digestOf(record).slice(0, 32)}`;
}

export function withoutOrder(item: string): string {
  return item.replace(/,"ordering_key":"record-[\da-f]{32}"}$/, '}');
}

function beforeQuery(path: Template): Template {
  const at = path.findIndex((part) => typeof part === 'string' && part.includes('?'));
  return at === -1 ? path : [...path.slice(0, at), (path[at] as string).split('?')[0]!];
}

/** As `/products/{id}`, `/products/{id}/` and `/products/{id}.json` do. */
function endsInPlaceholder(path: Template): boolean {
  const last = path.findLastIndex((part) => typeof part !== 'string');
  return last !== -1 && /^(\.\w+)?\/?$/.test(path.slice(last + 1).join(''));
}

/** As in a path, so that the stated `/products/{id}` equals the default. */
function escaped(cell: string, { keepsSlashes }: Placeholder): string {
  const text = encodeURIComponent(cell.toWellFormed());
  return keepsSlashes ? text.replaceAll('%2F', '/') : text;
}
