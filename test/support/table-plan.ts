/** Plans the calls of a text or of bytes, for the tests of this folder. */
import { Readable } from 'node:stream';
import { type PlanOptions, planCalls } from '../../src/clients/spreadsheet/calls/plan-calls.ts';
import type { Bytes } from '../../src/system/text-file/bytes.ts';
import { FileError } from '../../src/system/text-file/file-error.ts';

export interface Item {
  readonly idempotency_key: string;
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
}

export function bytesOf(content: string | Uint8Array, pieceBytes = 65_536): Bytes {
  const all = Buffer.from(content);
  return {
    size: all.length,
    async *read(from = 0, to = all.length) {
      for (let at = from; at < to; at += pieceBytes) yield all.subarray(at, Math.min(to, at + pieceBytes));
    },
  };
}

export async function plan(content: string | Uint8Array, options: Partial<PlanOptions> = {}) {
  const calls = await planCalls(bytesOf(content), { scope: 'api', ...options });
  const texts = (await Readable.from(calls.items()).toArray()) as string[];
  return {
    calls,
    texts,
    numbers: texts.map((_text, index) => calls.numberOf(index)),
    get items() {
      return texts.map((text) => JSON.parse(text) as Item);
    },
    get keys() {
      return this.items.map((item) => item.idempotency_key);
    },
    /** As they were written. */
    get bodies() {
      return texts.map((text) => /"body":(.*)\}$/.exec(text)?.[1]);
    },
  };
}

/** The message of the FileError; `accepted` if there is none. */
export async function refusal(content: string | Uint8Array, options: Partial<PlanOptions> = {}): Promise<string> {
  try {
    await plan(content, options);
    return 'accepted';
  } catch (error) {
    if (error instanceof FileError) return error.message;
    throw error;
  }
}
