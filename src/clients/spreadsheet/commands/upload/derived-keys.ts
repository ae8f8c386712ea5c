/**
 * Finds the place at which a proxy has dropped lines from an upload with `--derive-keys`. Usually the client compares
 * the idempotency key in each of the service's verdicts with the key in the line that it sent. With `--derive-keys`, a
 * line has no key, because the service computes one from its content. The client would then notice a gap only at the
 * end, by the count of lines. So the command computes the same keys itself, and keeps a hash of 8 bytes for each line.
 */

import { derivedItem } from '../../../in-process/items.ts';
import type { BatchItem, LineDefaults, Lines, LineVerdict } from '../../../library/index.ts';
import { encodeLines, type LineSource } from '../../../library/ndjson.ts';
import { withRoomFor } from '../../calls/packed-lists.ts';
import { hashOf } from '../../submission/hash-index.ts';
import { textsOf, wholeLines } from './whole-lines.ts';

export class DerivedKeys {
  readonly #defaults: LineDefaults;
  /** By index. 0: the key is not derived, or not certain. */
  #hashes = new Float64Array(0);

  constructor(defaults: LineDefaults) {
    this.#defaults = defaults;
  }

  /** The same lines. It notes their keys before they are sent. */
  noting(lines: Lines): Lines {
    if (!this.#defaults.derive_keys) return lines;
    return typeof lines === 'function' ? () => this.#noting(lines()) : this.#noting(lines);
  }

  /** Whether this verdict or stored item is of the line with its index. undefined: no derived key shows that. */
  fits({ index, idempotency_key, verdict }: Pick<LineVerdict, 'index' | 'idempotency_key' | 'verdict'>) {
    const hash = this.#hashes[index];
    if (!hash || verdict === 'rejected') return undefined;
    return hash === hashOf(idempotency_key ?? '');
  }

  /** The index of the last item before the first one that does not fit. @param known an index that is known to fit */
  async lastFitting(items: AsyncIterable<BatchItem>, known: number): Promise<number> {
    let last = known;
    for await (const item of items) {
      const fits = item.index > known ? this.fits(item) : undefined;
      if (fits === false) break;
      if (fits) last = item.index;
    }
    return last;
  }

  async *#noting(source: LineSource): AsyncGenerator<Uint8Array> {
    let index = 0;
    for await (const bytes of wholeLines(encodeLines(source))) {
      for (const text of textsOf(bytes)) {
        const job = derivedItem(text, this.#defaults)?.job;
        // If the body has a very long number, earlier releases rounded it and derived another key. The service may
        // still use that key, so this line's key cannot be predicted.
        const isCertain = job != null && job.roundedFingerprint === undefined;
        this.#hashes = withRoomFor(this.#hashes, index);
        this.#hashes[index++] = isCertain ? hashOf(job.key) : 0;
      }
      if (bytes.length > 0) yield bytes;
    }
  }
}
