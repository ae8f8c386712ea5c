/** Reads submissions and lines of streams: small ones at once, large ones in a thread. */

import type { SubmittedItem } from '../../engine/decisions/items/submission.ts';
import { systemClock } from '../../system/clock.ts';
import { FairTurns } from '../../system/fair-turns.ts';
import { LoopShare } from '../../system/loop-share.ts';
import type { StreamLine } from './line-chunks.ts';
import { movableMemory } from './movable-memory.ts';
import type { LineContext } from './ndjson/read-line.ts';
import { type ReadSubmission, readSmallSubmission, small, textOf } from './read-submission.ts';
import type { ReadingThreads } from './reading-threads.ts';

/** Small batches in memory at once. The database cannot store more at the same time. */
const maxSmall = 16;
/** A large one can take 100 MB until it is stored. */
const maxLarge = 3;

export class SubmissionReader {
  readonly #threads: ReadingThreads;
  readonly #loop = new LoopShare(systemClock);
  readonly #small = new FairTurns(maxSmall, maxSmall - 1);
  readonly #large = new FairTurns(maxLarge, maxLarge - 1);

  constructor(threads: ReadingThreads) {
    this.#threads = threads;
  }

  /**
   * Reads a submission and hands it to `store` when the tenant's turn comes, so that few are in memory at a time.
   * Throws as `readSubmission`. @param hasKey the fingerprint is needed
   */
  async read<T>(
    { tenant, bytes, hasKey }: { readonly tenant: string; readonly bytes: Buffer; readonly hasKey: boolean },
    store: (read: ReadSubmission) => Promise<T>,
  ): Promise<T> {
    if (bytes.length <= small.bytes) {
      const stored = await this.#small.run(tenant, async () => {
        const read = await this.#loop.run(tenant, () => readSmallSubmission(textOf(bytes)));
        return read && { result: await store(read) };
      });
      if (stored !== null) return stored.result;
    }
    return this.#large.run(tenant, async () => store(await this.#readLarge(tenant, bytes, hasKey)));
  }

  /** A line of a stream that is too long to be read at once. */
  async readLine(tenant: string, bytes: Buffer, index: number, context: LineContext): Promise<StreamLine> {
    return this.#threads.lend(tenant, async (ask) => {
      const copy = new Uint8Array(bytes);
      const line = await ask('line', [copy, index, context], [copy.buffer]);
      return { ...line, labelledSha256: () => line.labelledSha256, item: this.#withThread(tenant, line.item) };
    });
  }

  async #readLarge(tenant: string, bytes: Buffer, hasKey: boolean): Promise<ReadSubmission> {
    return this.#threads.lend(tenant, async (ask) => {
      const { submission, fingerprint } = await ask('submission', [bytes, hasKey], movableMemory([bytes]));
      const items: SubmittedItem[] = [];
      for (let more = await ask('nextItems', []); more.length > 0; more = await ask('nextItems', [])) {
        items.push(...more.map((item) => this.#withThread(tenant, item)));
      }
      return { submission: { ...submission, items }, fingerprint: () => fingerprint };
    });
  }

  #withThread(tenant: string, item: SubmittedItem): SubmittedItem {
    const { job } = item;
    if (job?.body == null || job.body.length <= small.bytes) return item;
    return {
      ...item,
      examineInThread: (rules) => this.#threads.lend(tenant, (ask) => ask('examineBody', [job, rules])),
    };
  }
}
