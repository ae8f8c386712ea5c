/** Changes of limits while jobs wait, with real processes. */
import t from 'tap';
import { numberedItems } from '../../../support/client.ts';
import { addUpstream, startFleet, waitForLog } from '../../../support/fleet.ts';
import { strictly } from '../../../support/patterns.ts';
import { thisFile } from '../../../support/this-file.ts';
import type { UpstreamProcess } from '../../../support/upstream.ts';

const { client, services, upstream: marker } = await startFleet(thisFile, { replicas: 2 });
const hour = 3600;

/**
 * Whether the number of calls stays while other work is claimed and done: jobs of another upstream, submitted now one after
 * the other, that no limit covers. Nothing is waited for but them.
 */
async function stays(upstream: UpstreamProcess, count: number): Promise<boolean> {
  for (let i = 0; i < 5; i += 1) {
    const batch = await client.submit('api', [{ idempotency_key: `marker-${await marker.count()}` }]);
    await client.waitForBatch(batch.batch_id);
    if ((await upstream.count()) !== count) return false;
  }
  return true;
}

t.test('limit 0 holds, a raise is used at once, a lowering stops at once; all of it in two replicas', async (t) => {
  const upstream = await addUpstream(t, client, 'changed');
  const putLimit = (limit: number, by = client) =>
    by.putRateLimit('changed', { limit, per: hour, upstreams: ['changed'] });
  await putLimit(0);
  const batch = await client.submit('changed', numberedItems('changed', 120));
  t.ok(await stays(upstream, 0), 'limit 0: nothing starts');

  await putLimit(40);
  await waitForLog(upstream, ({ requests }) => requests.length >= 40);
  t.ok(await stays(upstream, 40), 'and no more than 40');

  await putLimit(5, services[1]!.client);
  t.ok(await stays(upstream, 40), 'lowered under what is used: nothing starts');
  const window = await client.call<{ remaining: number; state: string }>('GET', '/admin/rate-windows/changed');
  t.match(window, strictly({ remaining: 0, state: 'exhausted' }));

  await putLimit(100);
  await waitForLog(upstream, ({ requests }) => requests.length >= 100);
  t.ok(await stays(upstream, 100), 'raised: the difference, at once');

  await client.call('POST', '/admin/rate-windows/changed/reset');
  await client.waitForBatch(batch.batch_id);
  t.same((await upstream.log()).doubles(), []);
});
