/**
 * Before a file is sent, this reads the earlier calls from the service, and finds the newest one of each row.
 * `decideRow` then decides from that call whether the row is sent.
 *
 * Suppose that yesterday's row `7,gold` made a `PUT /customers/7`. If today's row is equal, its idempotency key finds
 * that call. If it is `7,silver`, it has another key, but its URL finds the call, and the row counts as edited.
 */
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { type PathPattern, pathPattern } from '../calls/path-pattern.ts';
import { CallList, hadNoEffect, type StoredCall, storedCall } from './call-list.ts';
import { type KnownCall, mayHaveActed } from './decide-row.ts';
import { EqualPosts } from './equal-posts.ts';
import { type KeyedItem, keyIn, type RowKey, rowKeyOf } from './item-keys.ts';
import type { LaterWrites } from './later-writes.ts';
import { NewestCalls } from './newest-calls.ts';
import { Overwrites } from './overwrites.ts';
import { readCalls, withOtherHeaders } from './read-calls.ts';
import { callOfReceipt, findNewest, inLookups } from './receipts.ts';
import { RespelledKeys } from './respelled-keys.ts';
import { type Found, RowFinder } from './row-finder.ts';
import { indexRows, type RowIndex } from './row-index.ts';
import { StrayPosts } from './stray-posts.ts';
import { hasRows, type OwnKeys, type PlannedSubmission, type Submission } from './submission.ts';

export interface GatherOptions {
  /** The template of the path. */
  readonly path?: string | undefined;
  /** The name of the file, as its batch has it. */
  readonly name?: string | undefined;
  /** Whether POSTs are compared as PATCHes are. */
  readonly updates?: boolean | undefined;
  readonly columns?: 'same' | 'new' | undefined;
  /**
   * Set by `sluice submit`, whose repeated upload must have the same lines. The first upload renews an expiring key, so
   * that state must not change a line. If the key does expire during the upload, an equal update is sent again.
   */
  readonly appends?: boolean | undefined;
  /** Whether every call keeps its key and job id. Plain successes usually drop them, to save memory. */
  readonly namesAll?: boolean;
  /** The numbers of the rows whose older calls are kept too, in `history`. */
  readonly historyOf?: ReadonlySet<number>;
}

export class KnownCalls {
  readonly rows: RowIndex;
  /** By row: the highest N among the keys `…~again-N` of its calls. -1: no call. */
  readonly lastRepeat: Int32Array;
  /** Whether any call is known for the method and path. */
  hasCalls = false;
  /** Whether a POST that may have taken effect belongs to no row. */
  hasStrayPosts = false;
  /** Pairs the POSTs whose key no row has (*strays*) with rows that differ only by gained or lost columns. */
  readonly strays: StrayPosts;
  readonly equalPosts: EqualPosts;
  /** Finds the rows whose key cell was sent in another spelling. */
  readonly respelled = new RespelledKeys();
  /** The writes to the rows' records. undefined: the URL has no placeholder, so it names no record. */
  readonly writes: LaterWrites | undefined;
  /** The ids for `StoredCall.batch`. */
  readonly batchIds = new Map<number, string>();
  /** By the first row with a key: all its calls, also the older and the replaced ones. */
  readonly history = new Map<number, StoredCall[]>();
  /** The rows whose POST may have taken effect with another `--empty`, `--nulls` or `--merged-cells`. */
  readonly readOtherwise = new Set<number>();
  readonly #options: GatherOptions;
  readonly #newest: NewestCalls;
  readonly #overwrites: Overwrites;
  /** By row: a POST with its key cell whose job is deleted, so that its upstream and path are unknown. */
  readonly #deletedPosts = new CallList();

  static async gather(planned: PlannedSubmission, own: OwnKeys, options: GatherOptions): Promise<KnownCalls> {
    const { client, calls } = planned;
    const pattern = pathPattern((hasRows(calls) && options.path) || '/');
    const { rows, writes } = await indexRows(calls, own, pattern, options.updates);
    const known = new KnownCalls(calls, rows, writes, options);
    if (client === undefined || rows.count === 0) return known;
    const submission = { ...planned, client };
    if (hasRows(calls)) await known.#listByPath(submission, pattern);
    if (!hasRows(calls) || known.#newest.involveHeaders) await known.#askByKey(submission, own);
    await known.#findUnderOtherKeys(submission, own);
    return known;
  }

  private constructor(calls: Calls, rows: RowIndex, writes: LaterWrites | undefined, options: GatherOptions) {
    this.rows = rows;
    this.writes = writes;
    this.#options = options;
    this.strays = new StrayPosts(rows, calls, writes !== undefined, options.columns);
    this.equalPosts = new EqualPosts(rows);
    this.lastRepeat = new Int32Array(rows.count).fill(-1);
    this.#newest = new NewestCalls(rows, options.namesAll);
    this.#overwrites = new Overwrites(rows);
    for (let index = 0; options.historyOf?.size && index < rows.count; index++) {
      if (options.historyOf.has(calls.numberOf(index))) this.history.set(rows.first[index]!, []);
    }
  }

  /** The newest call of a row. Of several rows with the same idempotency key, pass the first. */
  callOf(index: number): (StoredCall & KnownCall) | undefined {
    // A POST whose job is deleted may be from any table with these key cells.
    const wasTableSent = this.#newest.firstEqualMs !== undefined;
    const call = this.#newest.get(index) ?? (wasTableSent ? this.#deletedPosts.get(index) : undefined);
    if (call === undefined) return undefined;
    const isNamedByKey = call.hasOwnKey === true && !call.isKeyForgotten;
    return Object.assign(call, {
      isOverwritten: this.#overwrites.isOverwritten(index, call),
      isOutdated: !isNamedByKey || call.hasOtherHeaders === true || call.isDeleted === true,
    });
  }

  async #listByPath(submission: Submission, pattern: PathPattern): Promise<void> {
    const { calls } = submission;
    const { comparedAs: method } = this.rows;
    const changesRecords = method !== 'GET' && method !== 'POST';
    const finder = new RowFinder(this.rows, pattern);
    await finder.addOtherKeys(calls);
    // If the input is the output of an earlier run, its rows were sent under another file name.
    const name = method === 'POST' && calls.shownState === undefined ? this.#options.name : undefined;
    await readCalls(submission, {
      filter: {
        path_prefix: pattern.literals[0]!,
        ...(!changesRecords && this.writes === undefined && { method }),
        ...(name && { batch_name: name }),
      },
      needsBody: (put) => this.strays.areSought && finder.find(put, rowKeyOf(put.idempotency_key)).urlRow !== undefined,
      take: (listed) => this.#addListed(listed, finder),
      othersSinceMs: () => (changesRecords ? this.#newest.firstEqualMs : undefined),
    });
  }

  #addListed(listed: ListedCall, finder: RowFinder): void {
    const key = rowKeyOf(listed.idempotency_key);
    const call = storedCall(listed, key?.repeat, this.#options.appends);
    const found = finder.find(listed, key);
    if (key !== undefined && listed.batch_id !== null) this.batchIds.set(call.batch, listed.batch_id);
    if (found.historyRow !== undefined) this.history.get(found.historyRow)?.push(call);
    this.#noteWrite(listed, key, call, found);
    if (found.is === 'irrelevant') return;

    this.hasCalls ||= found.is === 'equal' || !call.isDeleted;
    if (found.reshapedRow !== undefined) {
      this.#newest.offer(found.reshapedRow, { ...call, match: 'reshaped', hasKeyCell: this.rows.hasKeyColumn });
    }
    if (found.is === 'equal') this.#addEqual(listed, key!, call, found.row);
    else if (found.is === 'read_otherwise') this.#addReadOtherwise(listed, call, found.row);
    else this.#addUnequal(listed, key!, call, found);
  }

  #noteWrite(listed: ListedCall, key: RowKey | undefined, call: StoredCall, { urlRow }: Found): void {
    const { method, path, called_at } = listed;
    if (path === null || method === 'GET' || called_at === null || !mayHaveActed(call)) return;
    this.writes?.addWrite(path, Date.parse(called_at), call.batch, (row) => this.rows.isAffectedBy(row, listed));
    if (urlRow !== undefined) this.#overwrites.addWrite(listed, key, call.batch, urlRow);
  }

  #addEqual(listed: ListedCall, key: RowKey, call: StoredCall, row: number): void {
    const hasOwnKey = this.rows.byKey.get(key.hash) === row;
    if (hasOwnKey) this.lastRepeat[row] = Math.max(this.lastRepeat[row]!, call.repeat);
    this.equalPosts.addOwn(listed);
    if (!listed.replaced) this.#newest.offer(row, { ...call, match: 'same', hasOwnKey });
  }

  #addReadOtherwise(listed: ListedCall, call: StoredCall, row: number): void {
    this.equalPosts.addOwn(listed);
    if (mayHaveActed(call)) this.readOtherwise.add(row);
    // A POST that has had no effect gets the new body, because the API may have refused its empty values.
    this.#newest.offer(row, { ...call, match: mayHaveActed(call) ? 'same' : 'edited' });
  }

  #addUnequal(listed: ListedCall, key: RowKey, call: StoredCall, found: Found): void {
    const { rows } = this;
    const mayHavePosted = rows.comparedAs === 'POST' && mayHaveActed(call);
    this.equalPosts.addOther(listed, call);
    if (this.strays.areSought) this.strays.add(listed, key, call);
    switch (found.is) {
      case 'edited':
        if (rows.requests[found.row] === key.request) this.#newest.offer(found.row, { ...call, match: 'same' });
        else if (rows.isAffectedBy(found.row, listed)) this.#newest.offer(found.row, { ...call, match: 'edited' });
        break;
      case 'deleted_job':
        if (mayHavePosted) this.#deletedPosts.set(found.row, call);
        break;
      case 'stray': {
        const hasLostKeyCell = rows.hasKeyColumn && key.keyCell !== 0;
        if (hasLostKeyCell && rows.method === 'POST' && !hadNoEffect(call)) this.respelled.add(listed, key.keyCell);
        this.hasStrayPosts ||= mayHavePosted && !call.isDeleted;
      }
    }
  }

  async #askByKey(submission: Submission, own: OwnKeys): Promise<void> {
    const { calls } = submission;
    for await (const group of inLookups(own.items())) {
      const items = group.filter(({ index, key }) => key !== null && this.rows.first[index] === index);
      if (!hasRows(calls)) await this.#addReceipts(submission, items);
      // The user chose the keys of items, so other headers are left to show up as a conflict.
      if (calls.kind !== 'items') await this.#markOtherHeaders(submission, items);
    }
  }

  async #addReceipts({ client, signal }: Submission, items: readonly KeyedItem[]): Promise<void> {
    const keys = items.map(({ key }) => key!);
    for (const [at, { repeat, receipt }] of (await findNewest(client, keys, signal)).entries()) {
      if (receipt === undefined) continue;
      const [{ index }, call] = [items[at]!, callOfReceipt(receipt, repeat)];
      this.lastRepeat[index] = repeat;
      this.hasCalls = true;
      this.history.get(index)?.push(call);
      this.#newest.offer(index, call);
    }
  }

  async #markOtherHeaders(submission: Submission, items: readonly KeyedItem[]): Promise<void> {
    const suspects = items.flatMap(({ index, text, key }) => {
      const call = this.#newest.get(index);
      const mayDiffer = call?.hasOwnKey && !call.isKeyForgotten && (call.hasHeaders || this.rows.hasHeaders);
      return mayDiffer ? [{ index, text, call, key: keyIn(call.repeat, key!) }] : [];
    });
    for (const { index, call } of await withOtherHeaders(submission, suspects)) {
      this.#newest.set(index, { ...call, hasOtherHeaders: true });
    }
  }

  /** A row without a call may have been sent with another spelling of its key cell, other columns or another key column. */
  async #findUnderOtherKeys({ calls }: Submission, own: OwnKeys): Promise<void> {
    await this.respelled.findRows(calls, (index) => {
      const call = this.callOf(this.rows.first[index]!);
      return call === undefined || hadNoEffect(call);
    });
    await this.strays.findReshaped(own.items, this.#newest);
    if (this.rows.comparedAs === 'POST') await this.strays.findRekeyed(calls, this.#newest);
  }
}
