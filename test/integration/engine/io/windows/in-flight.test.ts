import pg from 'pg';
import t from 'tap';
import type { Database } from '../../../../../src/db/database.ts';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import { settleRow, useClaims } from '../../../../support/claims.ts';

const beginUs = Date.parse('2050-01-01T00:00:00Z') * 1_000;

t.test('room in flight is used within 5 ms if a claim has met the settle that frees it', async (t) => {
  const store = await useClaims(t, { max: 1 });
  const client = new pg.Client(store.connectionString);
  await client.connect();
  const query = async (text: string, values: unknown[]) => (await client.query(text, values)).rows;
  const transaction = { ...store.database, query } as Database;
  try {
    for (const by_partition of [false, true]) {
      const upstream = `api-${by_partition}`;
      await store.setClock(beginUs);
      await store.putUpstream(upstream);
      await store.putLimit(upstream, { limit: null, max_in_flight: 2, by_partition, upstreams: [upstream] });
      await store.addJobs({ count: 4, upstream, partitionKey: 'a' });
      const [first, second] = await store.claimAll(32);
      await store.settle([first!]);

      await client.query('begin');
      await settleJobs(transaction, store.workerId, [settleRow(second!)]);
      const during = await store.claimAll(32);
      await client.query('commit');
      await store.setClock(beginUs + 5_000);
      const after = await store.claimAll(32);
      t.same([during.length, after.length], [1, 1], `by_partition ${by_partition}`);
    }
  } finally {
    await client.end();
  }
});
