/** A page of a list costs the same number of statements, however many entries it has. */
import t, { type Test } from 'tap';
import { createTestApp } from '../../support/app.ts';
import { heldUnknown, stoppedLane, throttledFor, useClaims } from '../../support/claims.ts';
import { countStatements } from '../../support/statement-counts.ts';

async function setup(t: Test) {
  const store = await useClaims(t);
  const counted = countStatements(store.database);
  const { app } = await createTestApp(t, counted.database);
  const get = async (url: string) => (await app.inject({ url })).json();
  let keys = 0;
  return {
    ...store,
    get,
    async statements(path: string, limit: number): Promise<number> {
      const before = counted.count();
      t.equal((await get(`${path}?limit=${limit}`)).items.length, limit);
      return counted.count() - before;
    },
    async submit(upstream: string, count: number, fields: object = {}): Promise<void> {
      const items = Array.from({ length: count }, () => ({ idempotency_key: `k${keys++}`, ...fields }));
      await app.inject({ method: 'POST', url: '/v1/batches', payload: { defaults: { upstream, path: '/' }, items } });
    },
    answer: async (fields: Parameters<typeof store.settle>[1]) => store.settle((await store.claim(1)).jobs, fields),
  };
}

t.test('rate windows', async (t) => {
  const s = await setup(t);
  await s.putUpstream('api');
  for (let i = 0; i < 13; i += 1) await s.putLimit(`limit-${i}`, { limit: 5, per: 60, upstreams: ['api'] });
  await s.get('/admin/rate-windows?limit=1');
  t.equal(await s.statements('/admin/rate-windows', 12), await s.statements('/admin/rate-windows', 2));
});

for (const items of [1, 3]) {
  t.test(`waiting batches with ${items} items, each of its own account`, async (t) => {
    const s = await setup(t);
    await s.putUpstream('api');
    await s.claim(1);
    for (let i = 0; i < 13; i += 1) await s.submit('api', items, { partition_key: `account-${i}` });
    await s.get('/v1/batches?limit=1');
    t.equal(await s.statements('/v1/batches', 12), await s.statements('/v1/batches', 6));
  });
}

t.test('a page says of each batch what its poll says', async (t) => {
  const s = await setup(t);
  for (const name of ['stopped', 'cooling', 'held', 'slow', 'quick']) await s.putUpstream(name);
  await s.putLimit('slow', { limit: 1, per: 3600, upstreams: ['slow'] });
  await s.putLimit('quick', { limit: 1, per: 600, upstreams: ['quick'], by_partition: true });
  await s.submit('stopped', 5);
  for (let i = 0; i < 3; i += 1) await s.answer(stoppedLane);
  await s.submit('cooling', 3);
  await s.answer(throttledFor(900_000));
  await s.submit('held', 1);
  await s.answer(heldUnknown);
  for (const partition_key of ['a', 'b', 'a']) {
    await s.submit('slow', 4, { partition_key });
    await s.submit('quick', 3, { partition_key });
  }
  await s.submit('cooling', 2);
  const { items } = await s.get('/v1/batches');
  t.equal(items.length, 10);
  t.ok(new Set(items.map(({ eta }) => eta?.at)).size > 4, 'the batches have ends of their own');
  for (const listed of items) {
    const poll = await s.get(`/v1/batches/${listed.batch_id}`);
    for (const field of ['condition', 'held_by', 'waits_for_person', 'progress'])
      t.strictSame(listed[field], poll[field]);
    t.equal(listed.eta?.limited_by, poll.eta?.limited_by);
    const minutesApart = (Date.parse(listed.eta?.at ?? '2000') - Date.parse(poll.eta?.at ?? '2000')) / 60_000;
    t.ok(Math.abs(minutesApart) < 5, `${minutesApart} minutes apart`);
  }
});
