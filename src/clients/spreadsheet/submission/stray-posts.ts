/**
 * Keeps a change to a whole table from repeating all its POSTs. Yesterday's row `Ada,ada@example.com` was sent, and
 * today's export has gained a column: `Ada,ada@example.com,Rome`. Each row then has a new idempotency key and looks
 * new, and yesterday's POSTs are "stray": no row has their keys.
 *
 * `add` collects the stray calls. `findReshaped` then pairs each with its row by the members that both bodies have:
 * here, the name and the address. `findRekeyed` pairs them after a change of `--key-column`, which also changes all
 * idempotency keys. Both write the pairs into `known`, the earlier call of each row. They read the table again only if
 * a call could fit. With `--columns same`, PUTs and PATCHes are paired by their members too.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { isNullWord } from '../calls/cell-readings.ts';
import { membersByPath } from './body-members.ts';
import { CallList, type StoredCall } from './call-list.ts';
import { mayHaveActed } from './decide-row.ts';
import { indexedRows } from './former-keys.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { hashOfRowKey, type KeyedItem, keyCellHash, type RowKey, rowKeyOf } from './item-keys.ts';
import type { RowIndex } from './row-index.ts';

export class StrayPosts {
  /**
   * The first row that an earlier run has sent with another `--key-column`. `column` is undefined if that run had none.
   */
  rekeyed: { readonly index: number; readonly column: string | undefined } | undefined;
  readonly areSought: boolean;
  readonly #rows: RowIndex;
  /** Whether the path takes a cell, as in `/customers/{id}/notes`, so that it can tell rows apart without the body. */
  readonly #hasPlaceholder: boolean;
  /** Whether `{column:json}` cells give the bodies different nested members. */
  readonly #hasNestedCells: boolean;
  /** The stray calls. `#byCommonCells` and `#byKey` map a hash to a position ("slot") in this list. */
  readonly #calls = new CallList();
  readonly #byCommonCells = new HashIndex();
  readonly #byKey = new HashIndex();
  /** The hashes of the requests of the calls in `#byKey`. */
  readonly #requests = new HashIndex();
  /** For each earlier form of the table, the members that it has in common with the present one. */
  readonly #common = new Map<string, readonly string[]>();
  /** The members of today's bodies. */
  #members: readonly string[] | undefined;

  constructor(rows: RowIndex, calls: Calls, hasPlaceholder: boolean, columns: 'same' | 'new' | undefined) {
    const method = rows.comparedAs;
    // If the bodies of PUTs or PATCHes have different members, a gained member can be an edited cell.
    const hasFixedMembers = rows.shapes.length === 1 && calls.options?.empty !== 'omit';
    const ignoresColumns = method !== 'GET' && columns === 'same' && hasFixedMembers;
    this.areSought = calls.kind === 'table' && (method === 'POST' || ignoresColumns);
    this.#rows = rows;
    this.#hasPlaceholder = hasPlaceholder && method === 'POST';
    this.#hasNestedCells = rows.shapes.length > 1 && /:\s*json\s*}/i.test(calls.options?.body ?? '');
  }

  /** Notes an earlier call whose idempotency key no row has. */
  add({ path, body_json, in_named_batch }: ListedCall, { hash, keyCell, request }: RowKey, call: StoredCall): void {
    // A row still makes the same request, so only the key column can have changed.
    if (this.#rows.hasRequest(request)) {
      this.#keepIfBetter(this.#byKey, hash, call);
      this.#requests.set(request);
      return;
    }
    // Otherwise the columns may have changed. Only calls from a batch with this file's name are considered.
    if (body_json === null || !in_named_batch) return;
    const then = this.#membersOf(JSON.parse(body_json));
    this.#members ??= [...new Set(this.#rows.shapes.flat().map((member) => this.#columnMember(member)))].sort();
    const common = this.#members.filter((member) => then.has(member));
    // Skip the call if the columns are the same, or if nothing is left by which to recognise its row.
    if (common.length === then.size && common.length === this.#members.length) return;
    if (common.length === 0 && !this.#hasPlaceholder) return;
    this.#common.set(JSON.stringify(common), common);
    // If a row still has the call's cell in `--key-column`, only that row may match. 0 lets any row match.
    const isOfRow = this.#rows.byKeyCell.get(keyCell) !== undefined;
    const cells = cellsHash(isOfRow ? keyCell : 0, path, common, then);
    this.#keepIfBetter(this.#byCommonCells, cells, { ...call, hasKeyCell: isOfRow });
  }

  /** Pairs rows with the stray calls that have the same path and the same values in all common members. */
  async findReshaped(items: () => AsyncIterable<KeyedItem>, known: CallList): Promise<void> {
    if (this.#common.size === 0) return;
    for await (const { index, key, fields } of items()) {
      const own = known.get(index);
      // Skip a row that repeats an earlier row, or whose exact call is known.
      if (this.#rows.first[index] !== index || own?.match === 'same') continue;
      const now = this.#membersOf(fields.body);
      const slots = [...new Set([rowKeyOf(key!)!.keyCell, 0])].flatMap((keyCell) =>
        [...this.#common.values()].map((common) =>
          this.#byCommonCells.get(cellsHash(keyCell, fields.path, common, now)),
        ),
      );
      const best = this.#best(slots);
      // If the row already has a call, it stays with that call: only its `match` can change.
      if (best === undefined || (own !== undefined && own.startedMs !== this.#calls.get(best)!.startedMs)) continue;
      known.set(index, { ...this.#take(best), match: 'reshaped' });
    }
  }

  /**
   * Pairs each row without a call with a stray call that has the same request. The earlier key column is unknown, so
   * this tries the idempotency key that the row would have without a key column, and then with each of its cells.
   */
  async findRekeyed(calls: Calls, known: CallList): Promise<void> {
    if (this.#requests.size === 0) return;
    for await (const [index, { cells }] of indexedRows(calls, calls.table!.rows())) {
      const request = this.#rows.requests[index]!;
      if (this.#rows.first[index] !== index || this.#requests.get(request) === undefined || known.get(index)) continue;
      const slots = [0, ...cells.map(keyCellHash)].map((keyCell) => this.#byKey.get(hashOfRowKey(keyCell, request)));
      const best = this.#best(slots);
      if (best === undefined) continue;
      const call = this.#take(best);
      known.set(index, { ...call, match: 'rekeyed' });
      if (mayHaveActed(call)) this.rekeyed ??= { index, column: calls.table!.columns[slots.indexOf(best) - 1] };
    }
  }

  #keepIfBetter(slots: HashIndex, hash: number, call: StoredCall): void {
    if (isBetter(call, this.#calls.get(slots.get(hash)))) slots.set(hash, this.#calls.push(call));
  }

  #best(slots: ReadonlyArray<number | undefined>): number | undefined {
    let best: number | undefined;
    for (const slot of slots)
      if (slot !== undefined && isBetter(this.#calls.get(slot)!, this.#calls.get(best))) best = slot;
    return best;
  }

  /** Several rows can fit one call, but the service lets only one item replace it. `isTaken` tells the later rows. */
  #take(slot: number): StoredCall {
    const call = this.#calls.get(slot)!;
    if (call.state !== 'succeeded') this.#calls.set(slot, { ...call, isTaken: true });
    return call;
  }

  /** The members that stand for columns. What is nested in a `{column:json}` cell is part of that one column. */
  #membersOf(body: unknown): Map<string, unknown> {
    return membersByPath(body, this.#hasNestedCells ? 1 : Infinity);
  }

  #columnMember(member: string): string {
    return this.#hasNestedCells ? member.slice(0, member.indexOf('/') + 1) : member;
  }
}

function cellsHash(keyCell: number, path: unknown, common: readonly string[], members: Map<string, unknown>): number {
  // An empty cell is '', null or absent, depending on `--empty`. With `--nulls`, so is a word for a missing value.
  const values = common.map((member) => members.get(member) ?? '').map((value) => (isNullWord(value) ? '' : value));
  return hashOf(JSON.stringify([keyCell, path, common, values]));
}

/** A call that may have taken effect counts more than a newer one that has not. */
function isBetter(call: StoredCall, other: StoredCall | undefined): boolean {
  if (other === undefined) return true;
  return mayHaveActed(call) === mayHaveActed(other) ? call.startedMs > other.startedMs : mayHaveActed(call);
}
