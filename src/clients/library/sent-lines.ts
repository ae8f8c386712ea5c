/**
 * Remembers the lines of one request, to compare them with their verdicts. It reads the bytes as they are sent, so it counts as the
 * service does, whatever the source was. It keeps 8 bytes for each unanswered line: a hash of its key.
 */

/** The service rejects a line with more bytes, even a blank one. */
const maxLineLength = 16 * 1_048_576;
/** Hashes are kept in blocks, so that the memory of answered lines is freed. */
const blockLines = 4_096;
/** Stands in place of a hash. */
const noKey = -1;
/** If the lines name more queues, the client does not ask which of them keep an order. */
const maxQueues = 20;

const leadingKey = /^\{ ?"idempotency_key": ?"([^"\\]*)"/;
/** A line without these has no member that matters here. `\u` can hide a letter of a name. */
const notableMember = /"(?:idempotency_key|ordering_key|queue)"|\\u00[5-7]/;

export class SentLines {
  /** The number of lines that are sent, without blank ones. */
  count = 0;
  /** The number of lines that `answer` has taken. */
  answered = 0;
  /** A hash of the first line. */
  first: number | undefined;
  /** Whether a line has an ordering key, or the lines name too many queues to tell. */
  mayBeOrdered = false;
  /** The queues that lines name. undefined stands for the queue of the batch. */
  readonly queues = new Set<string | undefined>();
  readonly #decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  readonly #blocks: Float64Array[] = [];
  /** The unfinished line. undefined: it is too long. */
  #begun: string | undefined = '';

  add(piece: Uint8Array): void {
    const parts = this.#decoder.decode(piece, { stream: true }).split('\n');
    const rest = parts.pop()!;
    for (const part of parts) {
      this.#continueLine(part);
      this.#endLine();
    }
    this.#continueLine(rest);
  }

  /** The last line needs no line feed. */
  end(): void {
    this.#continueLine(this.#decoder.decode());
    this.#endLine();
  }

  /** Takes the oldest unanswered line, and compares its key with `key`. There must be such a line. */
  answer(key: string | null): 'same_key' | 'other_key' | 'no_key' {
    const hash = this.#blocks[0]![this.answered % blockLines];
    this.answered += 1;
    if (this.answered % blockLines === 0) this.#blocks.shift();
    if (hash === noKey) return 'no_key';
    return key !== null && hash === hashOf(key) ? 'same_key' : 'other_key';
  }

  #continueLine(part: string): void {
    if (this.#begun === undefined) return;
    // One more for a CR before the line feed.
    this.#begun = this.#begun.length + part.length > maxLineLength + 1 ? undefined : this.#begun + part;
  }

  #endLine(): void {
    const line = this.#begun;
    this.#begun = '';
    if (line !== undefined && isBlank(line)) return;
    this.first ??= hashOf(line ?? '');
    const { idempotency_key: key, ordering_key: orderingKey, queue } = membersOf(line ?? '');
    if (this.queues.size < maxQueues) this.queues.add(typeof queue === 'string' ? queue : undefined);
    this.mayBeOrdered ||= typeof orderingKey === 'string' || this.queues.size === maxQueues;
    if (this.count % blockLines === 0) this.#blocks.push(new Float64Array(blockLines));
    this.#blocks.at(-1)![this.count % blockLines] = typeof key === 'string' ? hashOf(key) : noKey;
    this.count += 1;
  }
}

function isBlank(line: string): boolean {
  return !/[^ \t\r]/.test(line) && line.length - (line.endsWith('\r') ? 1 : 0) <= maxLineLength;
}

/** Most lines need no parsing. The result for invalid JSON does not matter, because the service rejects that line. */
function membersOf(line: string): Readonly<Record<string, unknown>> {
  const leading = leadingKey.exec(line);
  if (!notableMember.test(line.slice(leading?.[0].length))) return { idempotency_key: leading?.[1] };
  try {
    return JSON.parse(line.replace(/^\ufeff/, '')) ?? {};
  } catch {
    return {};
  }
}

/** 52 bits from two multiplicative hashes. It needs to reveal accidents only. */
function hashOf(text: string): number {
  let low = 0x811c9dc5;
  let high = text.length;
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    low = Math.imul(low ^ unit, 0x01000193);
    high = Math.imul(high ^ (high >>> 15) ^ unit, 0x9e3779b1);
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0);
}
