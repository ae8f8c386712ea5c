/**
 * Keeps a change to a whole table from repeating all its POSTs. Yesterday's row `Ada,ada@example.com` was sent, and
 * today's export has gained a column: `Ada,ada@example.com,Rome`. Each row then has a new idempotency key and looks
 * new, and yesterday's POSTs are "stray": no row has their keys.
 *
 * `add` collects the stray calls. `findReshaped` then pairs each with its row by the members that both bodies have:
 * here, the name and the address. `findRekeyed` pairs a row with a POST of the same request under another id, as after
 * a change of `--key-column`. Both write the pairs into `known`, the earlier call of each row. The table is read again
 * only if a call could fit. With `--columns same`, PUTs and PATCHes are paired by their members too.
 *
 * A spreadsheet also changes the keys when it saves `12.50` as `12.5`. So the cells of POSTs are compared by value
 * (by-value.ts). Updates are compared as text: `1.10` after `1.1` may be an edit, and a second update does no harm.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { isNullWord } from '../calls/cell-readings.ts';
import { membersByPath } from './body-members.ts';
import { outlineOf, partsOfPath, readingsOf } from './by-value.ts';
import { CallList, type StoredCall } from './call-list.ts';
import { hadNoEffect, mayHaveActed } from './decide-row.ts';
import { HashIndex, hashOf } from './hash-index.ts';
import { type KeyedItem, type RowKey, rowKeyOf } from './item-keys.ts';
import type { RowIndex } from './row-index.ts';

/** `JSON.parse` rounds such a number, so two ids could look equal. No spreadsheet keeps it either. */
const longInteger = /[:,[]\s*-?\d{16}/;

export class StrayPosts {
  readonly areSought: boolean;
  readonly #rows: RowIndex;
  /** Whether the path takes a cell, as in `/customers/{id}/notes`, so that it can tell rows apart without the body. */
  readonly #hasPlaceholder: boolean;
  /** Whether `{column:json}` cells give the bodies different nested members. */
  readonly #hasNestedCells: boolean;
  readonly #hasTemplate: boolean;
  readonly #isTable: boolean;
  /** The stray calls. `#byCommonCells` and `#byRequest` map a hash to a position ("slot") in this list. */
  readonly #calls = new CallList();
  readonly #byCommonCells = new HashIndex();
  readonly #byRequest = new HashIndex();
  /** The exact paths and bodies of the calls with headers. A row that equals one differs by a header's cell, so it is new. */
  readonly #withHeaders = new HashIndex();
  /** For each earlier form of the table, the members that it has in common with the present one. */
  readonly #common = new Map<string, readonly string[]>();
  /** The members of today's bodies. */
  #members: readonly string[] | undefined;

  constructor(rows: RowIndex, calls: Calls, hasPlaceholder: boolean, columns: 'same' | 'new' | undefined) {
    const method = rows.comparedAs;
    // If the bodies of PUTs or PATCHes have different members, a gained member can be an edited cell.
    const hasFixedMembers = rows.shapes.length === 1 && calls.options?.empty !== 'omit';
    const ignoresColumns = method !== 'GET' && columns === 'same' && hasFixedMembers;
    this.#isTable = calls.kind === 'table';
    this.areSought = method === 'POST' || (this.#isTable && ignoresColumns);
    this.#rows = rows;
    this.#hasTemplate = calls.options?.body !== undefined;
    this.#hasPlaceholder = hasPlaceholder && method === 'POST';
    this.#hasNestedCells = rows.shapes.length > 1 && /:\s*json\s*}/i.test(calls.options?.body ?? '');
  }

  /** Notes an earlier call whose idempotency key no row has. */
  add(listed: ListedCall, { keyCell, request }: RowKey, call: StoredCall): void {
    const { path, body_json, in_named_batch, has_headers } = listed;
    // A row still makes the same request, so only the id has changed.
    if (this.#rows.hasRequest(request)) {
      if (this.#rows.comparedAs === 'POST' && !hadNoEffect(call)) this.#keepIfBetter(this.#byRequest, [request], call);
      return;
    }
    // Otherwise the columns may have changed, or a spreadsheet may have saved the cells in another form.
    const body = body_json === null ? undefined : JSON.parse(body_json);
    const then = this.#membersOf(body);
    this.#members ??= [...new Set(this.#rows.shapes.flat().map((member) => this.#columnMember(member)))].sort();
    const common = this.#members.filter((member) => then.has(member));
    // If a row still has the call's cell in `--key-column`, only that row may match. 0 lets any row match.
    const isOfRow = this.#rows.byKeyCell.get(keyCell) !== undefined;
    // A file that has gained its ids has often gained a column for them, and perhaps a new name.
    const hasGainedColumns = common.length === then.size && common.length < this.#members.length;
    const mayHaveNewIds = this.#rows.hasKeyColumn && !isOfRow && (keyCell === 0 || hasGainedColumns);
    if (!this.#isTable && !mayHaveNewIds) return;
    if (common.length === then.size && common.length === this.#members.length) {
      const hasOtherId = this.#rows.hasKeyColumn && keyCell !== 0 && !isOfRow;
      if (this.#rows.comparedAs !== 'POST' || path === null || hasOtherId || longInteger.test(body_json ?? '')) return;
      if (this.#rows.outlines.get(outlineOf(path, membersByPath(body))) === undefined) return;
      if (has_headers) this.#withHeaders.set(hashOf(JSON.stringify([path, [...then]])));
    } else {
      // A POST's other columns count only in a batch with this file's name, and only if something is left to recognise the row.
      const isOfFile = in_named_batch || mayHaveNewIds || this.#rows.comparedAs !== 'POST';
      if (body_json === null || !isOfFile || (common.length === 0 && !this.#hasPlaceholder)) return;
    }
    this.#common.set(JSON.stringify(common), common);
    const hashes = this.#hashes(isOfRow ? keyCell : 0, path!, common, then, true).flat();
    this.#keepIfBetter(this.#byCommonCells, hashes, { ...call, hasKeyCell: isOfRow });
  }

  /** Pairs rows with the stray calls that have the same path and the same values in all common members. */
  async findReshaped(items: () => AsyncIterable<KeyedItem>, known: CallList): Promise<void> {
    if (this.#common.size === 0) return;
    // From a row to the slot of its call: if `1/2/2027` has the month first, and if it has the day first.
    const [monthFirst, dayFirst] = [new Map<number, number>(), new Map<number, number>()];
    for await (const { index, key, fields } of items()) {
      const own = known.get(index);
      // Skip a row that repeats an earlier row, or whose exact call is known.
      if (this.#rows.first[index] !== index || own?.match === 'same') continue;
      const [path, now] = [String(fields.path), this.#membersOf(fields.body)];
      if (this.#withHeaders.size > 0 && this.#withHeaders.get(hashOf(JSON.stringify([path, [...now]]))) === 0) continue;
      const readings = [...new Set([rowKeyOf(key!)!.keyCell, 0])].flatMap((keyCell) =>
        [...this.#common.values()].map((common) => this.#hashes(keyCell, path, common, now, false)),
      );
      for (const [order, pairs] of [monthFirst, dayFirst].entries()) {
        const hashes = readings.flatMap((byOrder) => byOrder[order] ?? byOrder[0]!);
        const best = this.#best(hashes.map((hash) => this.#byCommonCells.get(hash)));
        // If the row already has a call, it stays with that call: only its `match` can change.
        if (best !== undefined && (!own || own.startedMs === this.#calls.get(best)!.startedMs)) pairs.set(index, best);
      }
    }
    // A file has one order. After `2027-01-02` was sent, one of the rows `1/2/2027` and `2/1/2027` is a new payment.
    for (const [index, slot] of likelier(monthFirst, dayFirst)) {
      const call = this.#take(slot);
      const hasOtherId = this.#rows.comparedAs === 'POST' && this.#rows.hasKeyColumn && !call.hasKeyCell;
      known.set(index, { ...call, match: hasOtherId ? 'rekeyed' : 'reshaped' });
    }
  }

  /** Pairs each row without a call with a stray call that has the same request. */
  findRekeyed(known: CallList, isLeftOut: (index: number) => boolean): void {
    const { count, first, requests } = this.#rows;
    for (let index = 0; this.#byRequest.size > 0 && index < count; index++) {
      const slot = this.#byRequest.get(requests[index]!);
      if (slot === undefined || first[index] !== index || known.get(index) || isLeftOut(index)) continue;
      known.set(index, { ...this.#calls.get(slot)!, match: 'rekeyed' });
    }
  }

  /** The hashes of a request's readings, for each order of dates. */
  #hashes(keyCell: number, path: string, common: readonly string[], members: Map<string, unknown>, isEarlier: boolean) {
    // An empty cell is '', null or absent, depending on `--empty`. With `--nulls`, so is a word for a missing value.
    const values = common.map((member) => members.get(member) ?? '').map((value) => (isNullWord(value) ? '' : value));
    const readings =
      this.#rows.comparedAs === 'POST'
        ? readingsOf([partsOfPath(path), values], { isEarlier, hasTemplate: this.#hasTemplate })
        : [[JSON.stringify([path, values])]];
    const start = JSON.stringify([keyCell, common]);
    return readings.map((texts) => texts.map((text) => hashOf(start + text)));
  }

  #keepIfBetter(slots: HashIndex, hashes: readonly number[], call: StoredCall): void {
    const slot = this.#calls.push(call);
    for (const hash of hashes) if (isBetter(call, this.#calls.get(slots.get(hash)))) slots.set(hash, slot);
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

/** The order of dates that pairs more rows. In a tie, the one that pairs earlier rows, since an export grows at its end. */
function likelier(one: Map<number, number>, other: Map<number, number>): Map<number, number> {
  const sumOfRows = (pairs: Map<number, number>) => [...pairs.keys()].reduce((sum, index) => sum + index, 0);
  return (one.size - other.size || sumOfRows(other) - sumOfRows(one)) >= 0 ? one : other;
}

/** A call that may take effect, or has done so, counts more than a newer one that has not. */
function isBetter(call: StoredCall, other: StoredCall | undefined): boolean {
  if (other === undefined) return true;
  const weightOf = (each: StoredCall) => Number(mayHaveActed(each)) + Number(!hadNoEffect(each));
  return (weightOf(call) - weightOf(other) || call.startedMs - other.startedMs) > 0;
}
