import t from 'tap';
import { lookup, order } from '../../../../support/looked-up-jobs.ts';
import { lost, response, usePackedJobs } from '../../../../support/packed-jobs.ts';

t.test('a call and its lookup accept any type, unless the item or the upstream says otherwise', async (t) => {
  const store = await usePackedJobs(t, { idempotency_header: null, lookups: [lookup] });
  const seen: string[] = [];
  const round = async () => {
    await store.work(({ method }, { headers }) => {
      seen.push(`${method} ${headers.accept}`);
      return lost;
    });
    await store.later();
  };
  await store.add(order('a', { headers: { Accept: 'text/csv' } }), order('b'));
  await round();
  await round();
  t.strictSame(seen.splice(0).sort(), ['GET */*', 'GET text/csv', 'POST */*', 'POST text/csv']);
  await store.define({ headers: { Accept: 'text/xml' } });
  await round();
  t.strictSame(seen, ['GET text/xml', 'GET text/xml']);
});

t.test('a page in place of JSON is suspect, unless the item itself accepts any type', async (t) => {
  const store = await usePackedJobs(t);
  await store.add(order('a'), order('b', { headers: { accept: '*/*' } }));
  await store.work(response(200, '<!doctype html><title>Shop</title>', { 'content-type': 'text/html' }));
  t.has(await store.job('a'), { state: 'succeeded', suspect: { message: 'Shop' } });
  t.has(await store.job('b'), { state: 'succeeded', suspect: null });
});
