/**
 * Turns one row into an item of a batch. With `--method PUT --path '/customers/{id}'`, the row `7,Ada` under the header
 * `id,name` becomes a PUT of `{"name":"Ada"}` to `/customers/7`.
 *
 * The item's idempotency key is `row-` and a digest, so the same row gets the same key in every run, and is not sent
 * twice. The key comes from the upstream and account, the method, the path, the body, the cells in the headers, and the
 * cells of `--key-column`. It does not depend on the position of the row, the order of the columns, or any other option.
 *
 * A header's name and fixed text are not in the key. After a change to them, `run` sends only waiting and retried rows,
 * with new keys, and the other rows become `conflict`. Without a service, a new header that has no `{column}` belongs
 * to the upstream, and changes no item.
 */

import { exactCanonicalJson } from '../../../system/json/canonical-json.ts';
import { exceededLimit } from '../../../system/json/json-source.ts';
import { findFlattenedValue } from '../../../system/request/flattened-value.ts';
import { FileError } from '../../../system/text-file/file-error.ts';
import { option, sentence } from '../../../system/text-file/sentence.ts';
import { jsonLimits } from '../json/json-object.ts';
import { maxItemBytes } from '../json/split-json.ts';
import { columnKey } from '../table/table.ts';
import { type CallOptions, destinationOf, type EmptyMode, type RowItem } from './calls.ts';
import { cellJson, cellText } from './cell-values.ts';
import { digestOf } from './digest.ts';
import type { DecimalMark } from './number-cells.ts';
import { RowProblem } from './problems.ts';
import {
  type BodyTemplate,
  type Filter,
  fillBody,
  fillHeader,
  fillPath,
  fillWholeBody,
  filterOf,
  type HeaderTemplate,
  idsOf,
  parseBody,
  parseHeaders,
  parsePath,
  parseRecord,
  templatesIn,
} from './request-template.ts';
import { type LabelCells, labelCells, labelOf } from './row-label.ts';
import type { SourceRow } from './row-sources.ts';
import { hasPlaceholder, type Placeholder, placeholdersOf, type Template, type Values } from './template.ts';

/** Hex digits of a digest in a key: 128 bits. */
const digestLength = 32;
/** Bytes that stay free in an item, because a run may later lengthen its key, or add the key of an earlier call. */
const spareBytes = 1_024;
const flattenedAdvice = sentence`is what PowerShell writes in place of nested data. Export it with -join or ConvertTo-Json -Depth 100, or leave it out with ${option('--body')}`;

/** Parses the templates of the options once. `itemOf`, the main method, then fills them in for each row. */
export class RowItems {
  readonly method: string;
  /** Whether the body has all columns that the URL does not use. */
  readonly sendsWholeRow: boolean;
  /** A placeholder is a `{column}` in a template. These are in the path or query; `placeholders` has all. */
  readonly inUrl: readonly Placeholder[];
  readonly placeholders: readonly Placeholder[];
  /** The placeholders of the URL that probably identify a record. */
  readonly ids: readonly Placeholder[];
  /** The placeholders of a query that select the records of a write, as in `DELETE /members?email={email}`. */
  readonly filter: Filter | undefined;
  readonly path: Template;
  /** Sorted by name, so that the order of the options changes no id. */
  readonly keyColumns: readonly Placeholder[];
  /** The template of `--ordering-key`. */
  readonly record: Template | undefined;
  /** The origin or the name of the upstream. */
  readonly #scope: string;
  /** What becomes of an empty cell in the body. */
  readonly #empty: EmptyMode;
  readonly #destination: string;
  readonly #headers: readonly HeaderTemplate[];
  readonly #inHeaders: readonly Placeholder[];
  readonly #body: BodyTemplate | undefined;
  readonly #bodyTemplates: readonly Template[];
  readonly #labelCells: LabelCells;

  /** Throws a FileError for a template that is wrong. */
  constructor(options: CallOptions) {
    const {
      method = 'POST',
      defaultPath,
      path = defaultPath,
      headers = [],
      body,
      keyColumn = [],
      orderingKey,
    } = options;
    if (path === undefined)
      throw new FileError(sentence`its rows need a path, such as ${option('--path')} '/customers/{id}'`);
    if (hasPlaceholder(options.partitionKey ?? '')) {
      throw new FileError(
        sentence`${option('--partition-key')} takes no placeholder, because it names one account for all rows. Send one file for each account`,
      );
    }
    this.method = method;
    this.sendsWholeRow = body === undefined && method !== 'GET' && method !== 'DELETE';
    this.#destination = destinationOf(options);
    this.#scope = options.scope;
    this.#empty = options.empty ?? 'keep';
    this.path = parsePath(path, options.columnNames);
    this.ids = idsOf(this.path);
    this.filter = filterOf(method, this.path);
    this.#headers = parseHeaders(headers);
    this.#body = body === undefined ? undefined : parseBody(body);
    this.keyColumns = [...new Map([keyColumn].flat().map((column) => [columnKey(column), column.trim()]))]
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([, column]) => ({ column, type: 'text', followsDollar: false }));
    this.record = orderingKey === undefined ? undefined : parseRecord(orderingKey, options.columnNames);
    this.inUrl = placeholdersOf(this.path);
    this.#inHeaders = this.#headers.flatMap(({ value }) => placeholdersOf(value));
    this.#bodyTemplates = [...templatesIn(this.#body), ...(options.otherTemplates ?? [])];
    const inBody = this.#bodyTemplates.flatMap(placeholdersOf);
    this.placeholders = [
      ...this.inUrl,
      ...this.#inHeaders,
      ...inBody,
      ...this.keyColumns,
      ...placeholdersOf(this.record ?? []),
    ];
    this.#labelCells = labelCells({
      path: this.path,
      headers: this.#headers,
      body: this.sendsWholeRow ? 'whole' : this.#body,
      keyColumns: this.keyColumns,
    });
  }

  /** Such as "row 17: ada@example.com". For a row that `itemOf` has taken. */
  labelOf(row: SourceRow, unit: 'row' | 'line'): string {
    return labelOf(row, this.#labelCells, unit);
  }

  get hasHeaderCells(): boolean {
    return this.#inHeaders.length > 0;
  }

  keyCellsOf(row: SourceRow): string[] {
    return this.keyColumns.map((column) => row.cell(column).text.trim());
  }

  /** Throws a FileError for `{{column}}`, which other tools read as a placeholder. */
  refuseDoubleBraces(columns: readonly string[]): void {
    const parts = [this.path, ...this.#headers.map(({ value }) => value), ...this.#bodyTemplates];
    const literals = parts.flat().filter((part) => typeof part === 'string');
    for (const [, name] of literals.flatMap((literal) => [...literal.matchAll(/\{([^{}]+)\}/g)])) {
      if (!columns.some((column) => columnKey(column) === columnKey(name!))) continue;
      throw new FileError(
        sentence`{{${name}}} would be sent as the text {${name}}. For the cell, write {${name}}. For the text, write the brace as %7B in a path, or as \\u007b in ${option('--body')}`,
      );
    }
  }

  /**
   * Returns the row's item, or throws a RowProblem if the row cannot be sent.
   * @param marks for each placeholder like `{price:number}`, whether its column writes 1.5 (the default) or 1,5
   */
  itemOf(row: SourceRow, marks: ReadonlyMap<Placeholder, DecimalMark>, empty: EmptyMode = this.#empty): RowItem {
    const values: Values = {
      text: (placeholder) => cellText(row.cell(placeholder), placeholder, marks.get(placeholder) ?? '.'),
      json: (placeholder) => cellJson(row.cell(placeholder), placeholder, marks.get(placeholder) ?? '.'),
    };
    const { method } = this;
    const path = fillPath(this.path, values, this.#scope);
    const headers = this.#headers.map((header) => [header.name, fillHeader(header, values)]);
    const filled = this.sendsWholeRow
      ? fillWholeBody(row.wholeBody(), empty)
      : this.#body && fillBody(this.#body, values, empty);
    const { body, hasEmpty = false } = filled ?? {};
    // PowerShell exports a nested value as the name of its type, such as "System.Object[]". That is never meant as
    // data.
    const flattened = body?.includes('"System.') && findFlattenedValue(JSON.parse(body!));
    if (flattened) {
      const column = this.placeholders.find((each) => findFlattenedValue(row.cell(each).text))?.column;
      throw new RowProblem(flattenedAdvice, column ?? flattened[0]);
    }
    const keyCells = this.keyCellsOf(row);
    const keyCell = keyCells.length === 0 ? undefined : joinKeyCells(keyCells);
    // One of several cells may be empty, as the variant of a product that has none.
    if (keyCell !== undefined && keyCells.every((cell) => cell === ''))
      throw new RowProblem(
        sentence`is empty, but ${option('--key-column')} needs a value in each row`,
        this.keyColumns[0]!.column,
      );

    // The item is joined as text, so that the numbers of the body keep their digits. The key comes first and is not
    // known yet, so `afterKey` lacks the opening brace: `"method":"PUT","path":…}`.
    const headersByName = headers.length > 0 ? Object.fromEntries(headers) : undefined;
    const call = JSON.stringify({ method, path, headers: headersByName });
    const afterKey = body === undefined ? call.slice(1) : `${call.slice(1, -1)},"body":${body}}`;
    refuseLarge(`{${afterKey}`);
    // The key is `row-<request>`, or with a key column `row-<cell>#<request>`, where each part is a digest.
    const target = JSON.stringify([this.#destination, method, path, this.#inHeaders.map(values.text)]);
    const canonicalBody = body === undefined ? '' : exactCanonicalJson(body);
    const digest = digestOf(target + canonicalBody).slice(0, digestLength);
    const key = keyCell === undefined ? `row-${digest}` : `row-${digestOf(keyCell).slice(0, digestLength)}#${digest}`;
    const parts = { path, headers: headersByName, body: body ?? '', canonicalBody, values };
    return { key, keyCell, target, hasEmpty, parts, text: `{"idempotency_key":"${key}",${afterKey}` };
  }
}

/** Stored keys have a digest of this text, so it must never change. */
export function joinKeyCells(cells: readonly string[]): string {
  return cells.length === 1 ? cells[0]! : JSON.stringify(cells);
}

function refuseLarge(item: string): void {
  // A character has at most three bytes, so only a long item needs to be encoded and measured.
  const limit = maxItemBytes - spareBytes;
  if (item.length * 3 > limit && new TextEncoder().encode(item).length > limit) {
    throw new RowProblem('its request is longer than the limit of 16 MiB for one call');
  }
  if (
    // A shorter text cannot nest too deeply. Two values stay free for the members that are added later.
    item.length > jsonLimits.levels &&
    exceededLimit(item, { ...jsonLimits, values: jsonLimits.values - 2 }) !== null
  ) {
    throw new RowProblem(
      `its body nests deeper than ${jsonLimits.levels} levels, or has more than ${jsonLimits.values} values`,
    );
  }
}
