/** Limits the open streams of each tenant. A stream may last for any time, and the first MiB of its unfinished line is not counted. */
import { finished, type Writable } from 'node:stream';
import { ProblemError } from '../../../system/errors.ts';

const maxStreams = 256;
const retryAfterSeconds = 5;

export class OpenStreams {
  readonly #counts = new Map<string, number>();

  /** Counts a stream until its response ends. Throws a ProblemError `overloaded` if the tenant has too many. */
  add(tenant: string, response: Writable): void {
    const open = this.#counts.get(tenant) ?? 0;
    if (open === maxStreams) {
      const detail = `this tenant has ${maxStreams} open streams in this process; end one, or use another replica`;
      throw new ProblemError('overloaded', detail, { retryAfterSeconds });
    }
    this.#counts.set(tenant, open + 1);
    finished(response, () => this.#counts.set(tenant, this.#counts.get(tenant)! - 1));
  }
}
