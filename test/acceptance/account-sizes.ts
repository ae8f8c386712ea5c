/** Two accounts give one limit different sizes, and keep three replicas busy for 30 s. The upstream's own clock judges. */

import { fullestInterval } from '../../src/simulator/fullest-interval.ts';
import { numberedItems } from '../support/client.ts';
import { quotaUsed } from './quota-used.ts';
import type { Scene } from './scene.ts';

const per = 2;
const periods = 15;
/** One below the size of the limit, and one above it. */
const sizes = { small: 10, large: 120 };
const leastShare = 0.85;

export async function accountSizes(scene: Scene): Promise<void> {
  const { client } = await scene.startFleet({ replicas: 3 });
  const upstream = await scene.startUpstream(client, 'api');
  await client.putRateLimit('each', { limit: 40, per, by_partition: true, upstreams: ['api'] });
  for (const [account, limit] of Object.entries(sizes)) {
    await client.call('PUT', `/admin/upstreams/api/accounts/${account}`, { body: { limits: { each: { limit } } } });
  }
  const items = Object.entries(sizes).flatMap(([account, limit]) =>
    numberedItems(account, limit * periods).map((item) => ({ ...item, partition_key: account, path: `/${account}` })),
  );
  await client.waitForBatch((await client.submit('api', items)).batch_id, 180_000);
  const { requests } = await upstream.log();
  for (const [account, limit] of Object.entries(sizes)) {
    const times = requests.filter(({ path }) => path === `/${account}`).map(({ arrivedMs }) => arrivedMs);
    const { count } = fullestInterval(times, per * 1000);
    scene.check(
      count <= limit,
      `${account}: never above ${limit} in ${per} s`,
      `at most ${count} of ${times.length} calls`,
    );
    const share = quotaUsed(times, limit, per * 1000) ?? 0;
    scene.check(share >= leastShare, `${account}: uses 85 % of its size or more`, `${(share * 100).toFixed(1)} %`);
  }
}
