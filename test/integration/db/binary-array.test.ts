/** Arrays in binary form are what PostgreSQL reads back as the same arrays. */
import t from 'tap';
import { byteaArray, textArray, uuidArray } from '../../../src/db/binary-array.ts';
import { createTestDatabase } from '../../support/database.ts';

t.test('texts in binary form come back as they were', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  for (const texts of [['a', null, '', '\\"{é😀\n', 'NULL'], [null], ['x'.repeat(100_000)]]) {
    const [row] = await database.query<{ texts: unknown }>('select $1::text[] as texts', [textArray(texts)]);
    t.same(row!.texts, texts);
  }
});

t.test('bytes in binary form come back as they were', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  for (const bodies of [[], [Buffer.from([0, 255]), Buffer.alloc(0)]]) {
    const [row] = await database.query<{ bodies: Buffer[] }>('select $1::bytea[] as bodies', [byteaArray(bodies)]);
    t.same(row!.bodies, bodies);
  }
});

t.test('ids in binary form come back as they were', async (t) => {
  const { database } = await createTestDatabase(t, { max: 1 });
  for (const ids of [[], [null], [crypto.randomUUID(), null, crypto.randomUUID()]]) {
    const [row] = await database.query<{ ids: unknown }>('select $1::uuid[] as ids', [uuidArray(ids)]);
    t.same(row!.ids, ids);
  }
});
