import t from 'tap';
import { packBody, unpackBody } from '../../../../../src/engine/io/jobs/packed-body.ts';

t.test('an unpacked body holds little more memory than its size, however well it was packed', async (t) => {
  for (const text of [Array.from({ length: 500 }, (_, n) => n ** 2).join(), 'a'.repeat(3_000), 'é'.repeat(500_000)]) {
    const body = Buffer.from(text);
    const unpacked = await unpackBody((await packBody(body))!);
    t.ok(unpacked.equals(body));
    t.ok(unpacked.buffer.byteLength <= Math.max(4 * body.length, Buffer.poolSize));
  }
});
