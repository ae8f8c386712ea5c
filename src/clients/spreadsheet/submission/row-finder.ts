/**
 * Finds the row that an earlier call belongs to. A row is identified by its cells in `--key-column`, or else by a URL
 * that no other row has, or else by its whole request. With `--same-url send`, the request is always part of the id.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { fitsPattern, type PathPattern } from '../calls/path-pattern.ts';
import { formerKeys } from './former-keys.ts';
import { HashIndex } from './hash-index.ts';
import { orderOf, type RowKey, rowKeyOf } from './item-keys.ts';
import type { RowIndex } from './row-index.ts';

/**
 * - `equal`: the call has the row's idempotency key.
 * - `read_otherwise`: the row has that key with another `--empty`, `--nulls` or `--merged-cells`.
 * - `edited`: the call has another key, but the row's key cell or URL.
 * - `deleted_job`: it has the row's key cell, but its job is deleted, so it may be from another table.
 * - `stray`: this table may have made it, but no row fits.
 * - `irrelevant`: it was replaced, or this table cannot have made it. It can still have overwritten a row's record.
 */
export type Found = {
  /** The first row with the call's URL, for each store, unless the call equals a row. */
  readonly urlRows?: readonly number[];
  /** The row whose history has the call, even if the call was replaced. */
  readonly historyRow: number | undefined;
  /** The row that had the call's key before the table gained columns that are empty in this row. */
  readonly reshapedRow?: number | undefined;
} & (
  | { readonly is: 'equal' | 'read_otherwise' | 'edited' | 'deleted_job'; readonly row: number }
  | { readonly is: 'stray' | 'irrelevant' }
);

export class RowFinder {
  readonly #rows: RowIndex;
  readonly #pattern: PathPattern;
  readonly #addsValues: boolean;
  readonly #byFormerKey = new HashIndex();
  readonly #byEmptyVariant = new HashIndex();
  readonly #byReshapedKey = new HashIndex();

  constructor(rows: RowIndex, pattern: PathPattern, addsValues: boolean) {
    this.#addsValues = addsValues;
    this.#rows = rows;
    this.#pattern = pattern;
  }

  async addOtherKeys(calls: Calls): Promise<void> {
    const { count, first, comparedAs } = this.#rows;
    for await (const [index, key] of formerKeys(calls)) {
      if (index < count) this.#byFormerKey.set(rowKeyOf(key)!.hash, first[index]);
    }
    for await (const { index, key, mayBeReshaped } of (comparedAs === 'POST' && calls.emptyVariants?.()) || []) {
      (mayBeReshaped ? this.#byReshapedKey : this.#byEmptyVariant).set(rowKeyOf(key)!.hash, first[index]);
    }
  }

  find({ method, path, replaced, ordering_key }: ListedCall, key: RowKey | undefined): Found {
    const rows = this.#rows;
    const equalRow = key && (rows.byKey.get(key.hash) ?? this.#byFormerKey.get(key.hash));
    if (equalRow !== undefined) return { is: 'equal', row: equalRow, historyRow: equalRow };

    const order = orderOf(ordering_key);
    const urlRows = path === null ? [] : rows.rowsAtUrl(path, order);
    const urlRow = urlRows.length === 1 ? urlRows[0] : undefined;
    const isNamedByUrl =
      urlRow !== undefined && !rows.hasKeyColumn && this.#pattern.literals.length > 1 && !rows.sharesUrl[urlRow];
    const named = isNamedByUrl ? urlRow : key && rows.byKeyCell.get(key.keyCell);
    const row = named !== undefined && this.#isOtherCall(named, key, path, order) ? undefined : named;
    const isOfTable = key !== undefined && method === rows.method && fitsPattern(path!, this.#pattern);
    const historyRow = isOfTable ? row : undefined;
    const mayBeOfTable = isOfTable || (key !== undefined && method === null);
    if (replaced || !mayBeOfTable) return { is: 'irrelevant', urlRows, historyRow };

    const related = { urlRows, historyRow, reshapedRow: this.#byReshapedKey.get(key.hash) };
    const variantRow = this.#byEmptyVariant.get(key.hash);
    if (variantRow !== undefined) return { is: 'read_otherwise', row: variantRow, ...related };
    if (row === undefined) return { is: 'stray', ...related };
    return { is: isOfTable ? 'edited' : 'deleted_job', row, ...related };
  }

  /** The call has the row's key cells or URL, but is another note, or updates the record of another store. */
  #isOtherCall(row: number, key: RowKey | undefined, path: string | null, order: number): boolean {
    const rows = this.#rows;
    if (this.#addsValues) return rows.requests[row] !== key?.request;
    return rows.comparedAs !== 'POST' && rows.namesStore(path ?? '', order) && !rows.isOrderedWith(row, order);
  }
}
