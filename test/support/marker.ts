/** A text that stands for a customer's data, and the search for it in all forms in which a database could have it. */
import { constants, inflateRawSync, unzipSync } from 'node:zlib';

export const marker = 'confidential-customer-record';

/** Its base64 depends on its offset in the encoded bytes, and at both ends on its neighbours. */
const inBase64 = [0, 1, 2].map((offset) =>
  Buffer.from(' '.repeat(offset) + marker)
    .toString('base64')
    .slice(4, -4),
);
const forms = [marker, Buffer.from(marker).toString('hex'), ...inBase64];

/** @param text has binary values as PostgreSQL writes them: `\x` and hex digits */
export function hasMarker(text: string): boolean {
  const binary = [...text.matchAll(/\\x([0-9a-f]+)/g)].map(([, hex]) => Buffer.from(hex!, 'hex'));
  return [text, ...binary, ...binary.flatMap(unpack)].some((each) => forms.some((form) => each.includes(form)));
}

function unpack(bytes: Buffer): Buffer[] {
  return [inflateRawSync, unzipSync].flatMap((inflate) => {
    try {
      return [inflate(bytes, { finishFlush: constants.Z_SYNC_FLUSH })];
    } catch {
      return [];
    }
  });
}
