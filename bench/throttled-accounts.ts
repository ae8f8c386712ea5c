/** Accounts of the upstream `api` that have each had a 429. Half of them have recovered, and half stay closed for the whole run. */
import { SluiceClient } from '../src/client/index.ts';
import type { UpstreamProcess } from '../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../src/system/clock.ts';
import { items } from './calls-to-make.ts';
import { declareRateLimit, postAll } from './service-client.ts';

/** Makes each partition key a target. It covers only their queue, so the measured jobs pay for no limit. */
const eachAlone = { limit: null, by_partition: true, queues: ['accounts'] };

/** Uses only the public API, so it works with every release. The upstream `api` must be declared. */
export async function throttleAccounts(serviceUrl: string, upstream: UpstreamProcess, accounts: number): Promise<void> {
  await new SluiceClient({ baseUrl: serviceUrl }).admin.queues.put('accounts', {});
  await declareRateLimit(serviceUrl, 'each-alone', eachAlone);
  const all = items('account', accounts).map((item) => ({ ...item, partition_key: item.idempotency_key }));
  await upstream.script(
    ...all.map(({ idempotency_key: key }, nth) => ({
      key,
      times: 1,
      answer: { status: 429, headers: [['Retry-After', nth % 2 === 0 ? '3600' : '1'] as const] },
    })),
  );
  const defaults = { upstream: 'api', path: '/charges', queue: 'accounts' };
  await postAll(serviceUrl, [JSON.stringify({ defaults, items: all })]);
  while ((await upstream.count()) < accounts + Math.floor(accounts / 2)) await clock.sleep(50);
  await upstream.unscript();
}
