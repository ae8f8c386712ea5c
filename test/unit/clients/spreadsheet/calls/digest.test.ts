/** The command line and the dashboard must give a row the same key. */
import crypto from 'node:crypto';
import t from 'tap';
import { Digest, digestOf } from '../../../../../src/clients/spreadsheet/calls/digest.ts';

t.test('Node hashes a key natively, and gets the digest that a browser gets', async (t) => {
  const texts = ['', '101.0', 'é😀\0', 'half \ud83d', '\ude00', 'x'.repeat(1000)];
  const nativeCalls = t.capture(crypto, 'hash', crypto.hash);
  for (const text of texts) {
    const portable = new Digest();
    portable.add(text);
    t.equal(digestOf(text), portable.hex());
  }
  t.equal(nativeCalls().length, texts.length);
});
