/** Jobs that wait behind a real rate limit. The service would notice lanes that were closed by hand, and open them. */
import { SluiceClient } from '../src/clients/library/index.ts';
import { systemClock as clock } from '../src/system/clock.ts';
import type { UpstreamProcess } from '../src/testing/practice-api/upstream-process.ts';
import { items } from './calls-to-make.ts';
import { declareRateLimit, submitAll } from './service-client.ts';
import type { BenchDatabase } from './stage.ts';

const closedLanes = 100;
/** One start of each partition in the longest period that there is: the other jobs of its lane wait for the whole run. */
const onceEach = { limit: 1, per: 2_678_400, by_partition: true, queues: ['waiting'] };
const batchSize = 5_000;

/** Uses only the public API, so it works with every release. The upstream `api` must be declared. */
export async function fillClosedLanes(serviceUrl: string, upstream: UpstreamProcess, waiting: number): Promise<void> {
  await new SluiceClient({ baseUrl: serviceUrl }).admin.queues.put('waiting', {});
  await declareRateLimit(serviceUrl, 'once-each', onceEach);
  const defaults = { upstream: 'api', path: '/charges', queue: 'waiting' };
  for (let from = 0; from < waiting; from += batchSize) {
    const inLanes = items(`waiting-${from}`, Math.min(batchSize, waiting - from)).map((item, i) => ({
      ...item,
      partition_key: `closed-${i % closedLanes}`,
    }));
    await submitAll(serviceUrl, [JSON.stringify({ defaults, items: inLanes })]);
  }
  while ((await upstream.count()) < Math.min(closedLanes, waiting)) await clock.sleep(50);
}

/** So that a measurement does not pay for what the filling left behind. */
export async function settleDown({ database }: BenchDatabase): Promise<void> {
  await database.query('vacuum (analyze)');
  await database.query('checkpoint');
}
