/**
 * Collects the body of an API's response as it arrives, and replaces the upstream's secrets in it. The result has the
 * bytes to store, an excerpt as text, and a digest of all that was read. The bytes arrive already decompressed.
 *
 * Three limits apply. Sluice stores `limit` bytes, such as 64 KiB. It keeps more in memory if the upstream's rules need
 * to read more. It then reads and discards up to 1 MiB, before it closes the socket.
 */

import * as crypto from 'node:crypto';
import { sha256 } from '../../../../system/sha256.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { longestEscape, redactBytes, redactCutSecret } from '../../credentials/redact-secrets.ts';
import { maxParsedBytes } from './answer-json.ts';
import { isEventStream } from './event-stream.ts';
import { excerptBytes, excerptOf, upToCharacter } from './excerpt.ts';

/** The bytes to read and discard beyond the needed part before the socket is closed. */
export const droppedBytes = 1024 * 1024;

/** A long body is redacted in steps as it arrives, because 16 MiB at once can block the event loop for 0.8 s. */
const redactionStep = 256 * 1024;

const noBytes = Buffer.alloc(0);

/** How many bytes of an answer are stored. */
export function keptBytesOf({ answers }: Pick<Upstream, 'answers'>): number {
  return answers.keep === 'full' ? answers.max_bytes : excerptBytes;
}

/** How many bytes of a response its rules read. */
export function ruleBytesOf({ answers }: Pick<Upstream, 'answers'>): number {
  return Math.max(answers.max_bytes, maxParsedBytes);
}

/** Its `body` is cut between two characters. `uncut` also has the bytes in memory beyond the limit. */
export type KeptBody = Required<Omit<UpstreamAnswer, 'status' | 'headers' | 'ended' | 'events'>>;

/** Takes the decoded body of one response. */
export type BodyReader = Pick<AnswerBody, 'isLong' | 'add' | 'finish'>;

export class AnswerBody {
  /** The first piece, which is the only one of most answers; more are digested as they come. */
  #first: Buffer | null = null;
  #hash: crypto.Hash | null = null;
  #read = 0;
  #isOverlong = false;
  /** Grows by doubling: a piece may be a single byte, and an object for each would take far more than the answer itself. */
  #kept: Buffer = noBytes;
  #keptBytes = 0;
  #redactedBytes = 0;
  /** The most bytes that a secret can take in the body. */
  readonly #longestSecret: number;
  readonly #secrets: readonly string[];
  readonly #limit: number;
  readonly #needed: number;
  readonly #maxRead: number;
  readonly #maxKept: number;
  readonly #contentType: string;

  /**
   * @param secrets the texts to redact, longest first, as `longEnough` returns them
   * @param limit how many bytes are stored at the most
   * @param ruleBytes how many bytes rules read
   */
  constructor(secrets: readonly string[], limit = excerptBytes, ruleBytes = 0, contentType = '') {
    this.#contentType = contentType;
    this.#secrets = secrets;
    this.#limit = limit;
    this.#longestSecret = longestEscape * Buffer.byteLength(secrets[0] ?? '');
    this.#maxRead = Math.max(limit, ruleBytes) + droppedBytes;
    // An event stream is kept as far as it is read, because its last event can be an error.
    this.#needed = isEventStream(contentType) ? this.#maxRead : Math.max(limit, ruleBytes);
    // Keep extra bytes, to detect a secret or a UTF-8 character that crosses the limit.
    this.#maxKept = this.#needed + Math.max(1, this.#longestSecret);
  }

  /** More bytes are in memory than fit into the excerpt. */
  get isLong(): boolean {
    return this.#keptBytes > excerptBytes;
  }

  /** The bytes that are kept so far. Their end may have a secret that is not redacted yet. */
  get soFar(): Buffer {
    return this.#kept.subarray(0, this.#keptBytes);
  }

  /** Returns false if the body exceeds the read limit. */
  add(chunk: Buffer): boolean {
    this.#isOverlong ||= this.#read + chunk.length > this.#needed;
    const taken = this.#read + chunk.length > this.#maxRead ? chunk.subarray(0, this.#maxRead - this.#read) : chunk;
    if (this.#first === null) this.#first = taken;
    else {
      this.#hash ??= crypto.createHash('sha256').update(this.#first);
      this.#hash.update(taken);
      this.#redactStep();
    }
    this.#read += taken.length;
    if (this.#keptBytes < this.#maxKept) this.#keep(taken.subarray(0, this.#maxKept - this.#keptBytes));
    return taken === chunk;
  }

  /** Leaves out the last bytes, where a secret may be incomplete. */
  #redactStep(): void {
    const until = this.#keptBytes - this.#redactedBytes - this.#longestSecret;
    if (until < redactionStep) return;
    redactBytes(this.#kept.subarray(this.#redactedBytes, this.#keptBytes), this.#secrets, until);
    this.#redactedBytes += until;
  }

  #keep(piece: Buffer): void {
    const length = this.#keptBytes + piece.length;
    if (this.#keptBytes === 0) this.#kept = piece;
    else {
      if (length > this.#kept.length) {
        const larger = Buffer.allocUnsafeSlow(Math.min(this.#maxKept, Math.max(length, 2 * this.#kept.length)));
        this.#kept.copy(larger, 0, 0, this.#keptBytes);
        this.#kept = larger;
      }
      piece.copy(this.#kept, this.#keptBytes);
    }
    this.#keptBytes = length;
  }

  /** @param ended the body was read to its end */
  finish(ended: boolean): KeptBody {
    // Before secrets are redacted, which is done in place.
    const digest = this.#hash?.digest('hex') ?? sha256(this.#first ?? noBytes);
    const bytes = this.#kept.subarray(0, this.#keptBytes);
    redactBytes(bytes.subarray(this.#redactedBytes), this.#secrets);
    if (!ended) redactCutSecret(bytes, this.#secrets);
    return {
      body: upToCharacter(bytes, this.#limit),
      uncut: bytes,
      overlong: this.#isOverlong,
      complete: ended && this.#read <= this.#limit,
      excerpt: excerptOf(bytes, this.#contentType, Math.min(this.#limit, excerptBytes)),
      truncated: !ended || this.#read > Math.min(this.#limit, excerptBytes),
      sha256: digest,
    };
  }
}
