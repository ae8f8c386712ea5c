/** A worker beside a target whose long responses stall. */
import type { Socket } from 'node:net';
import t from 'tap';
import { systemClock } from '../../../../src/system/clock.ts';
import { MemoryBudget } from '../../../../src/system/memory-budget.ts';
import { useClaims } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { answer, rawUpstream } from '../../../support/raw-upstream.ts';
import { startWorker } from '../../../support/worker.ts';

t.test('stalled responses of one account hold back only the jobs of that account', async (t) => {
  const response = answer(200, 'x'.repeat(1_000_000));
  const stalled: Socket[] = [];
  const api = await rawUpstream(t, ({ socket }, _request, index) => {
    if (index < 10) stalled.push(socket);
    socket.write(index < 10 ? response.subarray(0, -1) : response);
  });
  const store = await useClaims(t);
  for (const name of ['api', 'other'])
    await store.putUpstream(name, { base_url: api.url().origin, allow_private_addresses: true, timeout_ms: 600_000 });
  await store.putLimit('each', { limit: null, per: 1, by_partition: true, upstreams: ['api'] });
  const count = async (rows: string) => (await store.database.query(`select from sluice.${rows}`)).length;
  const succeeded = () => count(`done_jobs where state = 'succeeded' and calls = 1 and answer_missing is null`);

  await store.addJobs({ count: 10, partitionKey: 'stalls' });
  const memory = new MemoryBudget(12_000_000, systemClock);
  const worker = await startWorker(t, { connectionString: store.connectionString, memory, concurrency: 32 });
  await eventually('half of the memory is used', () => stalled.length === 10 && memory.roomFor('tenant') <= 6_000_000);

  await store.addJobs({ count: 3, partitionKey: 'stalls' });
  await store.addJobs({ count: 4, partitionKey: 'works' });
  await store.addJobs({ count: 4, upstream: 'other' });
  worker.wake();
  await eventually('the others are done', async () => (await succeeded()) >= 8);
  t.equal(await count('ready_jobs'), 3, 'no call starts only to wait for memory');

  for (const socket of stalled) socket.write('x');
  await eventually('all are done', async () => (await succeeded()) === 21);
  await worker.drain(10_000);
  t.equal(memory.roomFor('tenant'), 12_000_000);
});
