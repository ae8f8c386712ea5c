/**
 * Finds the rows whose DELETE or POST a later call has probably undone: `DELETE /c/7` and a `POST /c` whose body or answer has
 * the id 7. Only successes count. Answers are read only for a collection that has both kinds of call.
 */
import type { ListedCall } from '../../client/index.ts';
import { sentence, wording } from '../../system/text-file/sentence.ts';
import type { Calls } from '../calls/calls.ts';
import { pathPattern } from '../calls/path-pattern.ts';
import { type Doubt, DoubtfulRows } from '../doubts/doubt.ts';
import { unlessGone } from '../expected-errors.ts';
import { keyCellHash, rowKeyOf } from './item-keys.ts';
import type { KnownCalls } from './known-calls.ts';
import { readCalls } from './read-calls.ts';
import { collectionOf, isCommon, parseAsTexts, recordOf, valuesIn } from './record-ids.ts';
import type { OwnKeys, Submission } from './submission.ts';

/** The answers of each batch cost a request. Of older batches, only the bodies count. */
const maxBatches = 500;

interface Post {
  readonly collection: string;
  readonly calledMs: number;
  /** The row that it answers. */
  readonly row: number | undefined;
}

/** The newest DELETE of a record, and the POSTs that have its id. */
interface Deletion {
  readonly calledMs: number;
  /** In a table of DELETEs. */
  readonly rows?: readonly number[];
  isMadeAgain?: boolean;
  /** Whether an earlier POST has the id as its own. A POST that has it in another member then only refers to the record. */
  isClaimed?: boolean;
  /** The row's POST that has made the record. null: several have the value, so it is no id of theirs. */
  maker?: Post | null | undefined;
}

/** Returns the first row with each such key. */
export async function findUndoneRows(submission: Submission, own: OwnKeys, known: KnownCalls, template: string) {
  const { method } = known.rows;
  if ((method !== 'POST' && method !== 'DELETE') || !known.hasCalls || known.isEarlierRelease) return new Set<number>();
  const search = new Search(submission, known, template);
  await (method === 'POST' ? search.readDeletes() : search.readRows(own));
  await search.readPosts();
  return new Set(search.undoneRows());
}

/** @param isUnsent whether the row is undone, and gets its earlier answer */
export function undoneDoubts(
  { total, numberOf }: Calls,
  method: string,
  isUnsent: (index: number) => boolean,
): Doubt[] {
  const rows = new DoubtfulRows();
  for (let index = 0; index < total; index++) if (isUnsent(index)) rows.add(numberOf(index));
  const later =
    method === 'POST' ? 'DELETE has probably removed its record' : 'POST has probably made its record again';
  return rows.doubts({
    cause: `this ${method} was made before and is not sent, but a later ${later}`,
    remedy: sentence`To send only such rows again, ${wording('add --undone send', 'choose “Send them again”')}. To leave them, ${wording('add --undone keep', 'choose “Do not send them”')}`,
    option: { name: 'undone', values: ['send', 'keep'] },
  });
}

class Search {
  readonly #submission: Submission;
  readonly #known: KnownCalls;
  readonly #prefix: string;
  /** By collection and id. */
  readonly #deletions = new Map<string, Map<string, Deletion>>();
  /** The rows whose keys may not find their calls. */
  readonly #rowsByJob = new Map<string, number>();
  /** When the oldest success of a row began. */
  #sinceMs = Infinity;

  constructor(submission: Submission, known: KnownCalls, template: string) {
    this.#submission = submission;
    this.#known = known;
    const start = pathPattern(template).literals[0]!.split('?')[0]!.replace(/\/$/, '');
    // A cell can be only a part of the last segment.
    const isInSegment = known.rows.method === 'DELETE' && !template.startsWith(`${start}/{`);
    this.#prefix = isInSegment ? start.slice(0, start.lastIndexOf('/')) : start;
    for (let index = 0; index < known.rows.count; index++) {
      const call = this.#successOf(index);
      if (call?.name !== undefined) this.#rowsByJob.set(call.name.jobId, index);
      this.#sinceMs = Math.min(this.#sinceMs, call?.startedMs ?? Infinity);
    }
  }

  async readRows(own: OwnKeys): Promise<void> {
    for await (const { index, fields } of own.items()) {
      const call = this.#successOf(index);
      if (call === undefined) continue;
      this.#addDeletion(String(fields.path), Math.max(call.startedMs, this.#known.writes?.newestMs(index) ?? 0), index);
    }
  }

  readDeletes(): Promise<void> {
    return this.#read('DELETE', ({ path }, calledMs) => this.#addDeletion(path!, calledMs));
  }

  async readPosts(): Promise<void> {
    if (this.#deletions.size === 0) return;
    const { client, signal } = this.#submission;
    const batches = new Map<string, Map<string, Post>>();
    await this.#read('POST', (call, calledMs) => {
      const collection = collectionOf(call.path!);
      if (!this.#deletions.has(collection)) return;
      const post = { collection, calledMs, row: this.#rowOf(call) };
      if (call.body_json !== null)
        this.#look(post, parseAsTexts(call.body_json), rowKeyOf(call.idempotency_key)?.keyCell);
      if (call.batch_id === null) return;
      batches.set(call.batch_id, (batches.get(call.batch_id) ?? new Map()).set(call.job_id, post));
    });
    const readAnswers = async (batchId: string) => {
      for await (const { answer, text } of client.answerLines(batchId, { state: 'succeeded', signal })) {
        const post = batches.get(batchId)!.get(answer.job_id);
        if (post === undefined) continue;
        this.#look(post, (parseAsTexts(text) as { body?: unknown }).body);
        if (answer.headers.location) this.#look(post, recordOf(answer.headers.location).id);
      }
    };
    // Ids begin with their time.
    for (const batchId of [...batches.keys()].sort().slice(-maxBatches)) await readAnswers(batchId).catch(unlessGone);
  }

  *undoneRows(): Generator<number> {
    for (const deletions of this.#deletions.values()) {
      for (const { rows = [], isMadeAgain, maker } of deletions.values()) {
        if (isMadeAgain) yield* rows;
        else if (maker?.row !== undefined) yield maker.row;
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

  async #read(method: 'POST' | 'DELETE', take: (call: ListedCall, calledMs: number) => void): Promise<void> {
    if (this.#sinceMs === Infinity) return;
    await readCalls(this.#submission, {
      filter: { path_prefix: this.#prefix, method },
      needsBody: () => false,
      take: (call) => {
        const calledMs = Date.parse(call.called_at ?? call.started_at);
        if (call.method === method && call.state === 'succeeded' && calledMs >= this.#sinceMs) take(call, calledMs);
      },
      othersSinceMs: () => this.#sinceMs,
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

  /** @param keyCell the hash of the POST's cell of `--key-column`, which counts as its own id */
  #look(post: Post, body: unknown, keyCell = 0): void {
    const deletions = this.#deletions.get(post.collection)!;
    for (const [value, isNamedAsId] of valuesIn(body, post.collection)) {
      const deletion = deletions.get(value);
      if (deletion === undefined) continue;
      const isOwnId = isNamedAsId || (keyCell !== 0 && keyCellHash(value) === keyCell);
      if (isOwnId || !isCommon(value)) addPost(deletion, post, isOwnId);
    }
  }
}

/** One DELETE removes one record, so it undoes at most one POST. */
function addPost(deletion: Deletion, post: Post, isOwnId: boolean): void {
  if (post.calledMs > deletion.calledMs) deletion.isMadeAgain = true;
  else if (isOwnId) {
    const other = deletion.isClaimed ? deletion.maker : undefined;
    deletion.maker = post.row !== undefined && post.calledMs > (other?.calledMs ?? 0) ? post : other;
    deletion.isClaimed = true;
  } else if (!deletion.isClaimed)
    deletion.maker = deletion.maker === undefined || deletion.maker === post ? post : null;
}
