import t from 'tap';
import { keysOf, numberedItems, type VerdictItem } from '../../support/client.ts';
import { assertOneEffectEach, startFleet } from '../../support/fleet.ts';
import type { Service } from '../../support/service.ts';

t.test(
  'two replicas with one database connection each: intake, reads, definitions and work all get their turn',
  async (t) => {
    const { client, services, upstream } = await startFleet(t, {
      replicas: 2,
      perSecond: 100,
      env: { SLUICE_POOL_MAX: '1' },
      upstream: { faults: { failed: 0.1 } },
    });
    const big = numberedItems('big', 200);
    const batch = await client.submit('api', big);

    // While the workers are busy: forty posts, as many reads, and a change of a definition, all at once.
    const small = numberedItems('small', 40);
    const api = (i: number) => (services[i % services.length] as Service).client;
    // On a slow machine, a request that waits behind the others gets a 503, which asks to try again.
    const untilServed = async <T>(what: string, request: () => Promise<T>): Promise<T> => {
      for (let refusals = 1; ; refusals += 1) {
        try {
          return await request();
        } catch (error) {
          if (error.status !== 503 || refusals === 10) throw error;
          console.error(`with one connection, ${what} got a 503 and is repeated`);
        }
      }
    };
    const [batches] = await Promise.all([
      Promise.all(small.map((item, i) => untilServed('a post', () => api(i).submit('api', [item])))),
      Promise.all(small.map((_, i) => untilServed('a count', () => api(i).batch(batch.batch_id)))),
      Promise.all(
        small.map((_, i) =>
          untilServed('a page', () => api(i).call('GET', `/v1/batches/${batch.batch_id}/items?limit=10`)),
        ),
      ),
      untilServed('the change', () => client.putRateLimit('api', { limit: 90, per: 1, upstreams: ['api'] })),
    ]);
    t.same([...new Set(batches.map(({ items }) => (items[0] as VerdictItem).verdict))], ['accepted']);

    await client.waitForBatch(batch.batch_id);
    for (const { batch_id } of batches) await client.waitForBatch(batch_id);
    assertOneEffectEach(t, await upstream.log(), keysOf([...big, ...small]));

    for (const service of services) {
      t.same(await service.stop(20_000), { code: 0, signal: null }, 'and it ends in order');
    }
  },
);
