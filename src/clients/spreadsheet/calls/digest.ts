/** SHA-256 in hex, for keys. */
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';

const encoder = new TextEncoder();
/** Several times as fast. undefined: this runs in a browser, whose own SHA-256 is not synchronous. */
const nodeCrypto = globalThis.process?.getBuiltinModule?.('node:crypto');

export function digestOf(text: string): string {
  return nodeCrypto?.hash('sha256', text) ?? bytesToHex(sha256(encoder.encode(text)));
}

/** The digest of a stream. */
export class Digest {
  readonly #hash = nodeCrypto?.createHash('sha256') ?? sha256.create();

  add(piece: string | Uint8Array): void {
    // Node's hash takes a text itself, which is faster.
    this.#hash.update(typeof piece === 'string' && !nodeCrypto ? encoder.encode(piece) : (piece as Uint8Array));
  }

  hex(): string {
    return bytesToHex(this.#hash.digest());
  }
}

export async function digestOfAll(pieces: AsyncIterable<string | Uint8Array>, signal?: AbortSignal): Promise<string> {
  const digest = new Digest();
  for await (const piece of pieces) {
    signal?.throwIfAborted();
    digest.add(piece);
  }
  return digest.hex();
}
