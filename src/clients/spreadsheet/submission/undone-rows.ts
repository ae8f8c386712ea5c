/**
 * Finds rows that a run would skip as already sent, although a later call has probably undone their effect. On Monday,
 * a row's `POST /customers` got the answer `{"id":7}`. On Tuesday, another file sent `DELETE /customers/7`. If Monday's
 * file runs again, the row gets its old answer, but the customer is gone. So the run warns, and offers `--undone send`.
 * The same holds for a DELETE whose record a later POST has made again.
 *
 * `findUndoneRows` is the entry, and takes three steps. Only successful calls count.
 * 1. Collect the deleted records: from the service's list of calls, or from this file's rows if they are the DELETEs.
 * 2. Read the POSTs to the same collections, such as `/customers`, and search their bodies and answers for those ids.
 * 3. Return the rows whose POST has made a deleted record, or whose DELETE was followed by such a POST.
 *
 * The ids are only evidence, so a script should not keep `--undone send`.
 */

import { sentence, wording } from '../../../system/text-file/sentence.ts';
import type { ListedCall } from '../../library/index.ts';
import type { Calls } from '../calls/calls.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { unlessGone } from '../expected-errors.ts';
import { type Objection, ObjectionRows } from '../objections/objection.ts';
import { keyCellHash, rowKeyOf } from './item-keys.ts';
import type { KnownCalls } from './known-calls.ts';
import { readCalls } from './read-calls.ts';
import { Claim, collectionOf, isCommon, parseAsTexts, recordOf, valuesIn } from './record-ids.ts';
import type { OwnKeys, Submission } from './submission.ts';

/**
 * Reading a batch's answers costs a request, so only the newest batches are read. In older ones, only request bodies
 * count.
 */
const maxBatches = 500;

/** Calls are read in two periods: since the oldest successful call of this file's rows, and before it. */
type Period = 'since' | 'before';

interface Post {
  readonly collection: string;
  readonly calledMs: number;
  /** The row of this file that has sent it. undefined: it is not the call of any row. */
  readonly row: number | undefined;
  hasIdInAnswer?: boolean;
}

/** The newest DELETE of a record, and the POSTs that have its id. */
interface Deletion {
  readonly calledMs: number;
  /** If this file sends DELETEs: its rows that delete this record. */
  readonly rows?: readonly number[];
  /** A POST after the DELETE has the id. */
  isMadeAgain?: boolean;
  /**
   * How strong the evidence is that `maker` has made this record (`Claim` in record-ids.ts). From high to low, the
   * record's id is: `id` in the answer, `id` in the body, a member such as `order_no`, or any other member.
   */
  claim?: number;
  /** The POST before the DELETE with the highest `claim`. null: several have the value, probably by chance. */
  maker?: Post | null;
}

/**
 * Returns the indexes of the undone rows. Of equal rows, it has only the first.
 * @param own the file's items
 * @param known the earlier call of each row
 * @param template the path, such as `/customers/{id}`
 */
export async function findUndoneRows(submission: Submission, own: OwnKeys, known: KnownCalls, template: string) {
  const { method } = known.rows;
  if ((method !== 'POST' && method !== 'DELETE') || !known.hasCalls) return new Set<number>();
  const search = new Search(submission, known, template);
  await (method === 'POST' ? search.readLaterDeletes() : search.readDeletesOfFile(own));
  await search.readPosts();
  return new Set(search.undoneRows());
}

/**
 * The warning for the user.
 * @param isUnsent whether the row is undone, and the run would still skip it
 */
export function undoneObjections(
  { total, numberOf }: Calls,
  method: string,
  isUnsent: (index: number) => boolean,
): Objection[] {
  const rows = new ObjectionRows();
  for (let index = 0; index < total; index++) if (isUnsent(index)) rows.add(numberOf(index));
  const later =
    method === 'POST' ? 'DELETE has probably removed its record' : 'POST has probably made its record again';
  return rows.objections({
    cause: `this ${method} was made before and is not sent, but a later ${later}`,
    remedy: sentence`To send only such rows again, ${wording('add --undone send', 'choose “Send them again”')}. To leave them, ${wording('add --undone keep', 'choose “Do not send them”')}`,
    option: { name: 'undone', values: ['send', 'keep'] },
  });
}

class Search {
  readonly #submission: Submission;
  readonly #known: KnownCalls;
  /** The start of the path, by which the service filters its list of calls. */
  readonly #prefix: string;
  /** By collection and id. */
  readonly #deletions = new Map<string, Map<string, Deletion>>();
  /** By job id: the rows whose earlier call may have another idempotency key than the row has today. */
  readonly #rowsByJob = new Map<string, number>();
  /** When the oldest success of a row began. */
  #sinceMs = Infinity;

  constructor(submission: Submission, known: KnownCalls, template: string) {
    this.#submission = submission;
    this.#known = known;
    const start = pathPattern(template).literals[0]!.split('?')[0]!.replace(/\/$/, '');
    // For `DELETE /orders/no-{id}`, the POSTs went to `/orders`, so the started segment `no-` is cut from the prefix.
    const isInSegment = known.rows.method === 'DELETE' && !template.startsWith(`${start}/{`);
    this.#prefix = isInSegment ? start.slice(0, start.lastIndexOf('/')) : start;
    for (let index = 0; index < known.rows.count; index++) {
      const call = this.#successOf(index);
      if (call?.name !== undefined) this.#rowsByJob.set(call.name.jobId, index);
      this.#sinceMs = Math.min(this.#sinceMs, call?.startedMs ?? Infinity);
    }
  }

  async readDeletesOfFile(own: OwnKeys): Promise<void> {
    for await (const { index, fields } of own.items()) {
      const call = this.#successOf(index);
      if (call === undefined) continue;
      this.#addDeletion(String(fields.path), Math.max(call.startedMs, this.#known.writes?.newestMs(index) ?? 0), index);
    }
  }

  readLaterDeletes(): Promise<void> {
    return this.#read('DELETE', 'since', ({ path }, calledMs) => this.#addDeletion(path!, calledMs));
  }

  async readPosts(): Promise<void> {
    if (this.#deletions.size > 0) await this.#readPosts('since');
    if (this.#hasWeakClaim()) await this.#readPosts('before');
  }

  async #readPosts(period: Period): Promise<void> {
    const { client, signal } = this.#submission;
    const batches = new Map<string, Map<string, Post>>();
    await this.#read('POST', period, (call, calledMs) => {
      const collection = collectionOf(call.path!);
      if (!this.#deletions.has(collection)) return;
      const post = { collection, calledMs, row: this.#rowOf(call) };
      if (call.body_json !== null)
        this.#scan(post, parseAsTexts(call.body_json), { keyCell: rowKeyOf(call.idempotency_key)?.keyCell ?? 0 });
      if (call.batch_id === null) return;
      batches.set(call.batch_id, (batches.get(call.batch_id) ?? new Map()).set(call.job_id, post));
    });
    const readAnswers = async (batchId: string) => {
      for await (const { answer, text } of client.answerLines(batchId, { state: 'succeeded', signal })) {
        const post = batches.get(batchId)!.get(answer.job_id);
        if (post === undefined) continue;
        // The client has parsed the answer, but may have rounded a long id.
        const { body } = /\d{16}/.test(text) ? (parseAsTexts(text) as { body?: unknown }) : answer;
        this.#scan(post, body, { isAnswer: true });
        if (answer.headers.location) this.#scan(post, { id: recordOf(answer.headers.location).id }, { isAnswer: true });
      }
    };
    // A batch id begins with its time, so the last ones in this order are the newest.
    for (const batchId of [...batches.keys()].sort().slice(-maxBatches)) await readAnswers(batchId).catch(unlessGone);
  }

  *undoneRows(): Generator<number> {
    for (const deletions of this.#deletions.values()) {
      for (const { rows = [], isMadeAgain, maker, claim } of deletions.values()) {
        // The body had `"id":7`, but the answer has another id. So this POST has not made the record 7.
        const isOverruled = claim === Claim.id && maker?.hasIdInAnswer;
        if (isMadeAgain) yield* rows;
        else if (maker?.row !== undefined && !isOverruled) yield maker.row;
      }
    }
  }

  #successOf(index: number) {
    const call = this.#known.callOf(index);
    return call?.state === 'succeeded' && call.match === 'same' ? call : undefined;
  }

  #rowOf({ job_id, idempotency_key, started_at }: ListedCall): number | undefined {
    const key = rowKeyOf(idempotency_key);
    const row = this.#rowsByJob.get(job_id) ?? (key && this.#known.rows.byKey.get(key.hash));
    return row !== undefined && this.#successOf(row)?.startedMs === Date.parse(started_at) ? row : undefined;
  }

  async #read(
    method: 'POST' | 'DELETE',
    period: Period,
    take: (call: ListedCall, calledMs: number) => void,
  ): Promise<void> {
    if (this.#sinceMs === Infinity) return;
    await readCalls(this.#submission, {
      filter: { path_prefix: this.#prefix, method },
      needsBody: () => false,
      take: (call) => {
        const calledMs = Date.parse(call.called_at ?? call.started_at);
        const isInPeriod = period === (calledMs < this.#sinceMs ? 'before' : 'since');
        if (call.method === method && call.state === 'succeeded' && isInPeriod) take(call, calledMs);
      },
      othersSinceMs: () => (period === 'since' ? this.#sinceMs : undefined),
    });
  }

  #addDeletion(url: string, calledMs: number, row?: number): void {
    const { collection, id } = recordOf(url);
    if (id === '') return;
    const deletions = this.#deletions.get(collection) ?? new Map<string, Deletion>();
    const { calledMs: otherMs = 0, rows = [] } = deletions.get(id) ?? {};
    deletions.set(id, { calledMs: Math.max(calledMs, otherMs), ...(row !== undefined && { rows: [...rows, row] }) });
    this.#deletions.set(collection, deletions);
  }

  /**
   * Looks for the ids of deleted records in the request body or the answer of a POST. A small number (`isCommon`) in an
   * unrelated member, such as `"quantity":7`, does not count.
   * @param keyCell the hash of the POST's cell in `--key-column`; 0: none. A value that equals it ranks like `order_no`
   */
  #scan(post: Post, body: unknown, { isAnswer = false, keyCell = 0 }): void {
    const deletions = this.#deletions.get(post.collection)!;
    for (const [value, byName] of valuesIn(body, post.collection)) {
      const isGivenId = isAnswer && byName === Claim.id;
      post.hasIdInAnswer ||= isGivenId;
      const deletion = deletions.get(value);
      if (deletion === undefined) continue;
      const isKey = keyCell !== 0 && keyCellHash(value) === keyCell;
      const claim = isGivenId ? Claim.idInAnswer : Math.max(byName, isKey ? Claim.likeId : Claim.otherMember);
      if (claim !== Claim.otherMember || !isCommon(value)) addPost(deletion, post, claim);
    }
  }

  /**
   * Whether a row is tied to a deleted record only by weak evidence, such as `"order_no":7`. An older POST may be the
   * true maker of that record, so the older calls must be read too.
   */
  #hasWeakClaim(): boolean {
    const isWeak = ([id, { maker, claim, isMadeAgain }]: [string, Deletion]) =>
      maker?.row !== undefined && !isMadeAgain && claim === (isCommon(id) ? Claim.likeId : Claim.otherMember);
    return [...this.#deletions.values()].some((deletions) => [...deletions].some(isWeak));
  }
}

/**
 * One DELETE removes one record, so it undoes at most one POST: the one with the highest claim. In a tie, a row of this
 * file wins, and then the newer call. If the tied POSTs have the value only in unrelated members, none wins.
 */
function addPost(deletion: Deletion, post: Post, claim: number): void {
  const { maker, claim: best = -1 } = deletion;
  if (post.calledMs > deletion.calledMs) deletion.isMadeAgain = true;
  else if (claim > best) Object.assign(deletion, { maker: post, claim });
  else if (claim < best || maker === post) return;
  else if (claim === Claim.otherMember) deletion.maker = null;
  else if (post.row !== undefined && (maker!.row === undefined || post.calledMs > maker!.calledMs))
    deletion.maker = post;
}
