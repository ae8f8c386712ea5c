/**
 * Replaces URLs in a JSON text while it flows. Every other byte stays, also in invalid JSON, and the result does not depend on the
 * borders of the pieces. Only one unfinished string is kept back, up to `maxLiteralBytes`.
 */
import { isUtf8 } from 'node:buffer';
import type { LiveResponse } from '../../engine/io/live/exchange.ts';
import { parseJson } from '../../system/json/json-pointer.ts';

/** Node accepts 16 KiB for the head of a request, so no longer URL can be called. The rest is room for escapes. */
const maxLiteralBytes = 64 * 1024;
/** The first letter of `http`, or an escape. */
const firstOfUrl = 'hH\\';

type Replace = (text: string) => string;

/** `replace` gets each parsed string that may be a URL. If `body` breaks off, the result has all that has come, and then throws. */
export async function* replaceJsonUrls(body: LiveResponse['body'], replace: Replace): AsyncIterable<Uint8Array> {
  const scanner = new Scanner(replace);
  try {
    for await (const { buffer, byteOffset, length } of body) {
      const ready = scanner.add(Buffer.from(buffer, byteOffset, length).toString('latin1'));
      if (ready !== '') yield Buffer.from(ready, 'latin1');
    }
  } catch (error) {
    yield* scanner.end();
    throw error;
  }
  yield* scanner.end();
}

/** Its texts have one character for each byte. */
class Scanner {
  readonly #replace: Replace;
  #state: 'outside' | 'string' | 'escape' = 'outside';
  /** The part of the open string that came in earlier pieces. null: no string is open that may be a URL. */
  #pending: string | null = null;

  constructor(replace: Replace) {
    this.#replace = replace;
  }

  add(piece: string): string {
    let ready = '';
    let from = 0;
    for (let at = 0; at < piece.length; at++) {
      const character = piece[at];
      if (this.#state === 'escape') this.#state = 'string';
      else if (character === '\\' && this.#state === 'string') this.#state = 'escape';
      else if (character === '"' && this.#state === 'outside') {
        this.#state = 'string';
        if (at + 1 < piece.length && !firstOfUrl.includes(piece[at + 1]!)) continue;
        ready += piece.slice(from, at);
        from = at;
        this.#pending = '';
      } else if (character === '"') {
        this.#state = 'outside';
        if (this.#pending === null) continue;
        ready += replaceLiteral(this.#pending + piece.slice(from, at + 1), this.#replace);
        from = at + 1;
        this.#pending = null;
      }
    }
    const rest = (this.#pending ?? '') + piece.slice(from);
    this.#pending = this.#pending !== null && rest.length <= maxLiteralBytes ? rest : null;
    return this.#pending === null ? ready + rest : ready;
  }

  end(): Buffer[] {
    return this.#pending === null ? [] : [Buffer.from(this.#pending, 'latin1')];
  }
}

function replaceLiteral(literal: string, replace: Replace): string {
  const text = literal.length <= maxLiteralBytes ? parseLiteral(Buffer.from(literal, 'latin1')) : null;
  if (text === null) return literal;
  const replaced = replace(text);
  return replaced === text ? literal : Buffer.from(JSON.stringify(replaced)).toString('latin1');
}

function parseLiteral(bytes: Buffer): string | null {
  return isUtf8(bytes) ? ((parseJson(bytes.toString()) as string | undefined) ?? null) : null;
}
