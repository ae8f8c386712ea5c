/**
 * Pages of the feed of results. A page leaves out only entries that are outdated or do not match the filter; any other gap is an
 * error. A reader that waits holds no connection to the database.
 */
import { readNamesNear } from '../../engine/io/definitions/stored-definitions.ts';
import type { Reading } from '../../http/reading.ts';
import { LongWork } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { jointReads } from '../../system/joint-reads.ts';
import { didYouMean } from '../../system/near-name.ts';
import { type ResultAnswer, readResultAnswers } from '../answers/export-answers.ts';
import { textOfAnswer } from '../answers/text-of-answer.ts';
import type { ReadingThreads } from '../submit/reading-threads.ts';
import { type FeedPoint, readCursor, writeCursor } from './cursor.ts';
import { type PollDependencies, Polls } from './polls.ts';
import { type Entry, type FeedFilter, numberResults, readPiece } from './queries.ts';

export interface FeedDependencies extends PollDependencies {
  readonly threads: ReadingThreads;
}

export interface PageRequest extends FeedFilter {
  readonly cursor?: string | undefined;
  readonly limit: number;
  readonly waitMs: number;
}

interface Page {
  /** The JSON text of each result. */
  readonly items: readonly Buffer[];
  readonly next: FeedPoint;
}

/** Only a page with a single result can be longer. */
const maxPageBytes = 4 * 1_048_576;
/** The entries that one statement reads: usually, and in a run of outdated entries, which the retry of a large batch leaves. */
const pieceEntries = 100;
const skippedEntries = 1_000;
/** A longer page is not kept for other readers, because no share counts its memory there. */
const maxSharedBytes = 32_768;

/** The reasons that no call explains. The last call, if there was one, is added to them. */
const reasonTexts: Readonly<Record<string, string>> = {
  cancelled: 'it was cancelled',
  superseded: 'a newer job has superseded it',
  expired: 'its expires_at has passed',
  cost_exceeds_limit: 'its cost exceeds the size of a rate limit',
  upstream_changed: 'base_url, idempotency_header or key_format has changed since it was sent',
  replaced_outcome_unknown: 'it replaces a job whose call may have taken effect',
  fuse: 'its batch was held after a refused call',
};

export class Feed {
  readonly #deps: FeedDependencies;
  /** The end of a tenant's feed, after all results that are committed. */
  readonly #readEnd: (tenant: string) => Promise<FeedPoint>;
  readonly #polls: Polls;
  readonly #readNamesNear: (kind: 'upstreams' | 'queues', name: string) => Promise<Set<string>>;
  /** The pages that were read after one read of the end. They are fresh for all requests that shared that read. */
  readonly #pagesAfter = new WeakMap<FeedPoint, Map<string, Page>>();

  constructor(deps: FeedDependencies) {
    this.#deps = deps;
    const number = jointReads(() => numberResults(deps.database));
    this.#polls = new Polls(deps);
    this.#readNamesNear = jointReads((kind, name) => readNamesNear(deps.database, kind, [name]));
    this.#readEnd = jointReads(async (tenant: string) => {
      await number();
      return (await readPiece(deps.database, { tenant }, null, 0)).end;
    });
  }

  /** Returns the page as JSON. `signal` ends the wait and the search. Throws a ProblemError `cursor_gone`. */
  async read(request: PageRequest, reading: Reading, signal: AbortSignal): Promise<Buffer> {
    const { clock } = this.#deps;
    const { tenant, cursor, waitMs } = request;
    const untilMs = clock.monotonicMs() + waitMs;
    const given = cursor === undefined || cursor === 'now' ? null : readCursor(tenant, cursor);
    const warnings = await this.#checkFilter(request);
    const goesOnWaiting = waitMs > 0 && given !== null && this.#polls.wasEnd(tenant, given);
    const end = goesOnWaiting ? given : await this.#readEnd(tenant);
    let page = await this.#findPage(request, cursor === 'now' ? end : given, end, reading, signal);
    while (page.items.length === 0 && !signal.aborted) {
      const leftMs = untilMs - clock.monotonicMs();
      if (leftMs <= 0) break;
      reading.rest();
      const { point, hasNews } = await this.#polls.wait(request, page.next, leftMs, signal);
      page = { items: [], next: point };
      if (!hasNews) break;
      page = await this.#findPage(request, point, await this.#readEnd(tenant), reading, signal);
    }
    return Buffer.concat([
      Buffer.from('{"items":['),
      ...page.items.flatMap((item, at) => (at === 0 ? [item] : [Buffer.from(','), item])),
      Buffer.from(`],"next_cursor":"${writeCursor(tenant, page.next)}"`),
      Buffer.from(warnings.length === 0 ? '}' : `,"warnings":${JSON.stringify(warnings)}}`),
    ]);
  }

  /** An unknown name is no error, because a deleted upstream keeps its results, and a reader may start before its upstream exists. */
  async #checkFilter(filter: FeedFilter): Promise<string[]> {
    const warnings = [];
    for (const word of ['upstream', 'queue'] as const) {
      const name = filter[word];
      if (name === undefined) continue;
      const known = await this.#readNamesNear(`${word}s`, name);
      if (!known.has(name)) warnings.push(`there is no ${word} ${name}${didYouMean(name, known)}`);
    }
    return warnings;
  }

  /** Reads a page in a turn, unless `start` is the end or another request has just read the same page. */
  async #findPage(
    request: PageRequest,
    start: FeedPoint | null,
    end: FeedPoint,
    reading: Reading,
    signal: AbortSignal,
  ): Promise<Page> {
    if (start?.position === end.position && start.mark === end.mark) return { items: [], next: end };
    await reading.takeTurn();
    const pages = this.#pagesAfter.getOrInsertComputed(end, () => new Map<string, Page>());
    const key = JSON.stringify([start?.position, start?.mark, request.upstream, request.queue, request.limit]);
    const page = pages.get(key) ?? (await this.#readPage(request, start, signal));
    const bytes = page.items.reduce((sum, { length }) => sum + length, 0);
    // An aborted search may have stopped early.
    if (bytes <= maxSharedBytes && !signal.aborted) pages.set(key, page);
    return page;
  }

  /** @param start null: from the oldest entry */
  async #readPage(request: PageRequest, start: FeedPoint | null, signal: AbortSignal): Promise<Page> {
    const { database } = this.#deps;
    const work = new LongWork();
    const items: Buffer[] = [];
    let bytes = 0;
    let next = start;
    for (let max = pieceEntries; ;) {
      const found = items.length;
      const piece = await readPiece(database, request, next?.position ?? null, max);
      if (next !== null && next.mark !== piece.startMark) {
        throw cursorGone(next.position < piece.deletedPosition ? 'deleted' : 'restored');
      }
      const { entries } = piece;
      for await (const answer of readResultAnswers(database, entries)) {
        // Retention has deleted the job ahead of its entry.
        if (answer.state === null && start !== null) throw cursorGone('deleted');
        if (answer.state === null) continue;
        const entry = entries[answer.index]!;
        const item = await this.#writeResult(request.tenant, entry, answer);
        bytes += item.length;
        if (items.length > 0 && bytes > maxPageBytes) return { items, next: next! };
        next = entry;
        if (items.push(item) === request.limit) return { items, next };
        await work.rest();
      }
      if (entries.length < max) return { items, next: piece.end };
      next = entries.at(-1)!;
      // Results that are found do not wait for a long search.
      if (signal.aborted || (found > 0 && items.length === found)) return { items, next };
      max = items.length === 0 ? skippedEntries : pieceEntries;
    }
  }

  async #writeResult(tenant: string, entry: Entry, answer: ResultAnswer): Promise<Buffer> {
    const members = {
      index: undefined,
      at: new Date(entry.at).toISOString(),
      batch_id: answer.batchId,
      upstream: entry.upstream,
      queue: entry.queue,
      partition_key: answer.partitionKey,
      ordering_key: answer.orderingKey,
      in_doubt: answer.inDoubt,
      evidence: answer.evidence,
      erased_at: answer.erasedAt?.toISOString() ?? null,
      ...explainResult(answer),
    };
    const shown = { ...answer, metadata: answer.metadata ?? 'null' };
    const form = { members, cursor: writeCursor(tenant, entry) };
    return Buffer.concat(await textOfAnswer(this.#deps.threads, tenant, shown, form));
  }
}

const causes = {
  deleted: 'results after this cursor were deleted, because they were older than SLUICE_RETENTION_DAYS',
  restored: 'the cursor comes from a history that a restore or a failover has lost, or from another database',
} as const;

function cursorGone(cause: keyof typeof causes): ProblemError {
  return new ProblemError('cursor_gone', `${causes[cause]}; read without a cursor to begin at the oldest result`);
}

/**
 * Says why a result is no success.
 * These members override the answer's. A held job has no answer, so its status is that of its last call.
 */
function explainResult(answer: ResultAnswer): { message?: string; status?: number | null } {
  const { state, status, failure, lastCall } = answer;
  if (failure !== null) return { message: failure };
  if (state === 'succeeded' || status !== null) return {};
  const call = lastCall?.message ?? (lastCall?.status == null ? null : `the API answered ${lastCall.status}`);
  const cause = causeOf(answer);
  const isOfOperation = answer.reason === 'operation_unknown' || answer.reason === 'cancelled';
  const usual = cause !== null && call !== null ? `${cause}; its last call: ${call}` : (cause ?? call);
  const message = (isOfOperation ? answer.message : null) ?? usual;
  return { ...(message !== null && { message }), ...(state === 'held' && { status: lastCall?.status ?? null }) };
}

function causeOf({ state, reason, replacedBy }: ResultAnswer): string | null {
  if (state !== 'cancelled' || replacedBy === null) return reasonTexts[reason ?? ''] ?? null;
  return `the job ${replacedBy} has ${reason === 'superseded' ? 'superseded' : 'replaced'} it`;
}
