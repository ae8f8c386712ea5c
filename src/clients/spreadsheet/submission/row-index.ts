/**
 * An index of the rows of a file, with which a run finds the row that an earlier call belongs to. For a stored
 * `PUT /customers/7`, `byKey` finds the row that still makes the same request. If the row was edited since, `byKeyCell`
 * finds it by its cell in `--key-column`, or `byUrl` by `/customers/7`. A file can have a million rows, so the index
 * keeps only hashes in typed arrays, and no text of a row.
 */
import type { Calls } from '../calls/calls.ts';
import type { PathPattern } from '../calls/path-pattern.ts';
import { orderingKeyOf } from '../calls/record-order.ts';
import { membersByPath, overlap } from './body-members.ts';
import { outlineOf } from './by-value.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { type KeyedItem, orderOf, rowKeyOf } from './item-keys.ts';
import { LaterWrites } from './later-writes.ts';
import { comparedMethod, hasRows, type OwnKeys } from './submission.ts';

export async function indexRows(calls: Calls, own: OwnKeys, { literals }: PathPattern, updates = false) {
  const rows = new RowIndex(calls.total, hasRows(calls), updates, calls.order !== undefined && calls.hasHeaderCells);
  if (rows.hasStores && calls.keyCells) {
    for await (const [, { parts, keyCell }] of calls.numberedItems!()) rows.addFormerRecord(`${parts.path} ${keyCell}`);
  }
  // In `/customers/{id}?x=1`, the path names the record. In `/customers?id={id}`, the query does.
  const hasIdInPath = !literals[0]!.includes('?') || calls.total === 1;
  let writes: LaterWrites | undefined;
  for await (const item of own.items()) {
    rows.add(item);
    if (literals.length === 1) continue;
    writes ??= new LaterWrites(calls.total, hasIdInPath && rows.comparedAs !== 'POST');
    writes.addRow(item.index, String(item.fields.path));
  }
  return { rows, writes };
}

export class RowIndex {
  count = 0;
  /** The method of all rows. A file of ready-made items can mix methods, but no decision about it reads this field. */
  method = 'POST';
  hasKeyColumn = false;
  hasHeaders = false;
  /** By row: the first row with the same idempotency key. Only that row is compared; the others share its result. */
  readonly first: Uint32Array;
  /** By row: the hash of its request. */
  readonly requests: Float64Array;
  /** By row: the `orderOf` its ordering key. */
  readonly orders: Float64Array;
  readonly byKey = new HashIndex();
  readonly byKeyCell = new HashIndex();
  /**
   * The rows have header cells and `--ordering-key`, as with `X-Store: {store}` and `{store}/products/{id}`. One URL
   * then names a record in each store, so the ordering key counts as a part of the URL.
   */
  readonly hasStores: boolean;
  /** The first row with each URL. Empty for POSTs that create records, because their URL names no record. */
  readonly byUrl = new HashIndex();
  /** The `outlineOf` each POST that creates a record. */
  readonly outlines = new HashIndex();
  /** The different lists of members that the bodies have. A table usually has one. */
  readonly shapes: string[][] = [];
  /**
   * By row: the first row of its "group", the rows with the same URL and the same members in the body. They all set the
   * same fields of one record, so a later call overwrites them all or none.
   */
  readonly group: Uint32Array;
  /** By first row of a group: whether another row has its URL. */
  readonly sharesUrl: Uint8Array;
  readonly #byRequest = new HashIndex();
  /** With `hasStores`: the first row of each store at a URL, and the default ordering keys with a key cell. */
  readonly #storesAtUrl = new Map<number, number[]>();
  readonly #formerOrders = new HashIndex();
  readonly #shapeOf: Uint32Array;
  readonly #shapeIds = new Map<string, number>();
  /** By first row of a group: the next group with its URL. 0: there is none. */
  readonly #nextGroup: Uint32Array;
  readonly #areRows: boolean;
  readonly #updates: boolean;

  /**
   * @param areRows false: the file has ready-made items, whose keys are no digests of their requests
   * @param updates whether the POSTs update records, so that they are compared as PATCHes are
   */
  constructor(total: number, areRows: boolean, updates = false, hasStores = false) {
    const size = areRows ? total : 0;
    this.#areRows = areRows;
    this.hasStores = hasStores;
    this.#updates = updates && areRows;
    this.first = new Uint32Array(total);
    this.requests = new Float64Array(size);
    this.orders = new Float64Array(size);
    this.group = new Uint32Array(size);
    this.sharesUrl = new Uint8Array(size);
    this.#shapeOf = new Uint32Array(size);
    this.#nextGroup = new Uint32Array(size);
  }

  get comparedAs(): string {
    return comparedMethod(this.method, this.#updates);
  }

  add({ index, key, fields }: KeyedItem): void {
    this.count = index + 1;
    this.first[index] = index;
    if (key === null) return;
    const parts = this.#areRows ? rowKeyOf(key) : undefined;
    const hash = parts?.hash ?? hashOf(key);
    const first = this.byKey.get(hash);
    if (first === undefined) this.byKey.set(hash, index);
    else this.first[index] = first;
    if (parts === undefined) return;
    this.method = String(fields.method);
    this.hasHeaders = fields.headers !== undefined;
    this.hasKeyColumn = parts.keyCell !== 0;
    this.requests[index] = parts.request;
    this.orders[index] = orderOf(fields.ordering_key as string | undefined);
    if (this.hasKeyColumn && first === undefined) {
      this.byKeyCell.set(parts.keyCell, index);
      this.#byRequest.set(parts.request, index);
    }
    const members = membersByPath(fields.body);
    this.#addShape(index, [...members.keys()]);
    if (this.comparedAs === 'POST') this.outlines.set(outlineOf(String(fields.path), members));
    else this.#addUrl(index, hashOf(String(fields.path)));
  }

  addFormerRecord(record: string): void {
    this.#formerOrders.set(orderOf(orderingKeyOf(record)));
  }

  /** Whether a call's ordering key shows its store. It does not if the call was made without `--ordering-key`. */
  namesStore(path: string, order: number): boolean {
    if (!this.hasStores || order === 0) return false;
    return order !== orderOf(orderingKeyOf(path)) && this.#formerOrders.get(order) === undefined;
  }

  /** The first row with this call's URL, in each store that the call may be for. */
  rowsAtUrl(path: string, order: number): readonly number[] {
    if (this.byUrl.size === 0) return [];
    const namesStore = this.namesStore(path, order);
    if (this.hasStores && !namesStore) return this.#storesAtUrl.get(hashOf(path)) ?? [];
    const row = this.byUrl.get(hashOf(path) + (namesStore ? order : 0));
    return row === undefined ? [] : [row];
  }

  hasRequest(request: number): boolean {
    return (this.hasKeyColumn ? this.#byRequest : this.byKey).get(request) !== undefined;
  }

  membersOf(index: number): readonly string[] {
    return this.shapes[this.#shapeOf[index]!]!;
  }

  /** A PUT or PATCH is affected only by a call that writes one of the same members. */
  isAffectedBy(index: number, written: readonly string[]): boolean {
    return (this.comparedAs !== 'PATCH' && this.comparedAs !== 'PUT') || overlap(written, this.membersOf(index));
  }

  /** Whether the call has the row's ordering key, so that the service sends both in their order. */
  isOrderedWith(index: number, order: number): boolean {
    return order !== 0 && order === this.orders[index];
  }

  /** @param head the first row with the URL */
  *groupsFrom(head: number): Generator<number> {
    yield head;
    for (let group = this.#nextGroup[head]!; group !== 0; group = this.#nextGroup[group]!) yield group;
  }

  #addShape(index: number, members: string[]): void {
    const text = JSON.stringify(members);
    if (!this.#shapeIds.has(text)) this.#shapeIds.set(text, this.shapes.push(members) - 1);
    this.#shapeOf[index] = this.#shapeIds.get(text)!;
  }

  #addUrl(index: number, path: number): void {
    const url = this.hasStores ? path + this.orders[index]! : path;
    const head = this.byUrl.get(url);
    this.group[index] = index;
    if (head === undefined) {
      this.byUrl.set(url, index);
      if (!this.hasStores) return;
      if (!this.#storesAtUrl.has(path)) this.#storesAtUrl.set(path, []);
      this.#storesAtUrl.get(path)!.push(index);
      return;
    }
    this.sharesUrl[head] = this.sharesUrl[index] = 1;
    for (const group of this.groupsFrom(head)) {
      if (this.#shapeOf[group] !== this.#shapeOf[index]) continue;
      this.group[index] = group;
      return;
    }
    this.#nextGroup[index] = this.#nextGroup[head]!;
    this.#nextGroup[head] = index;
  }
}
