/**
 * NDJSON for fetch: turns items into bytes, and bytes into values. Both work in pieces, so memory does not grow with the stream.
 */
import type { StreamLineInput } from './generated/api-types.ts';
import { jsonText } from './json-text.ts';

/** An item, a line of JSON as text, or NDJSON as bytes. Bytes are sent unchanged and need not end at a line. */
export type Line = StreamLineInput | string | Uint8Array;
export type LineSource = AsyncIterable<Line> | Iterable<Line>;

type Body = ReadableStream<Uint8Array> | AsyncIterable<Uint8Array> | null;

/** The size of one piece, in bytes. */
const pieceBytes = 65_536;
/**
 * A source that has its next line ready returns it within this many turns of the microtask queue. Each generator that a
 * line passes takes two or three, and a table's row passes up to ten. A line that is late costs a write of its own.
 */
const readyWithinTurns = 100;

/** Sends available lines together, without waiting for the next one. */
export async function* encodeLines(source: LineSource): AsyncGenerator<Uint8Array> {
  const encoder = new TextEncoder();
  let text = '';
  for await (const lines of availableGroups(source)) {
    for (const line of lines) {
      if (!(line instanceof Uint8Array)) {
        const json = typeof line === 'string' ? line : jsonText(line);
        text += json.endsWith('\n') ? json : `${json}\n`;
        if (text.length < pieceBytes) continue;
      }
      if (text !== '') yield encoder.encode(text);
      text = '';
      if (line instanceof Uint8Array) yield line;
    }
    if (text !== '') yield encoder.encode(text);
    text = '';
  }
}

/** Groups the elements of a source that are available without waiting. A synchronous source is iterated directly. */
async function* availableGroups(source: LineSource): AsyncGenerator<Iterable<Line>> {
  if (Symbol.iterator in source) {
    yield source;
    return;
  }
  const iterator = source[Symbol.asyncIterator]();
  let ended = false;
  try {
    let next = iterator.next();
    while (!ended) {
      const group: Line[] = [];
      let result: IteratorResult<Line> | undefined = await next;
      while (result !== undefined && result.done !== true) {
        group.push(result.value);
        next = iterator.next();
        // It may fail before the caller awaits it.
        next.catch(() => undefined);
        result = group.length < pieceBytes / 64 ? await settledSoon(next) : undefined;
      }
      ended = result?.done === true;
      if (group.length > 0) yield group;
    }
  } finally {
    if (!ended) await iterator.return?.();
  }
}

/** The value of a promise that resolves at once. A rejection is thrown when it is awaited. */
async function settledSoon<T>(promise: Promise<T>): Promise<T | undefined> {
  let settled: { readonly value: T } | undefined;
  promise.then(
    (value) => {
      settled = { value };
    },
    () => undefined,
  );
  for (let turn = 0; turn < readyWithinTurns && settled === undefined; turn += 1) await null;
  return settled?.value;
}

/** The parsed lines of a body. Throws read errors, and a SyntaxError for invalid JSON. */
export async function* decodeLines(body: Body): AsyncGenerator<unknown> {
  for await (const line of textLines(body)) yield JSON.parse(line);
}

/** The lines of a body, without empty ones. With `fatal`, invalid UTF-8 throws a TypeError. */
export async function* textLines(
  body: Body,
  { fatal = false, onEmpty }: { readonly fatal?: boolean; readonly onEmpty?: () => void } = {},
): AsyncGenerator<string> {
  const decoder = new TextDecoder('utf-8', { fatal });
  // The parts of an unfinished line. They are joined once, at its end.
  let rest: string[] = [];
  for await (const piece of piecesOf(body)) {
    const lines = decoder.decode(piece, { stream: true }).split('\n');
    rest.push(lines.shift()!);
    if (lines.length === 0) continue;
    lines.unshift(rest.join(''));
    rest = [lines.pop()!];
    for (const line of lines) {
      if (line === '') onEmpty?.();
      else yield line;
    }
  }
  const last = rest.join('') + decoder.decode();
  if (last !== '') yield last;
}

/** Safari before 27 cannot iterate over a stream, such as the body of a response. */
export async function* piecesOf(body: Body): AsyncGenerator<Uint8Array> {
  if (body === null || !('getReader' in body)) return yield* body ?? [];
  const reader = body.getReader();
  try {
    for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value;
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}
