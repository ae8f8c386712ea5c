/** The path to an API goes dead during an update, and comes back after Sluice has given up that call. A newer update follows. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { eventually, hangMs } from '../../support/eventually.ts';
import { type Protocol, startApi } from './api.ts';
import { Network } from './network.ts';
import { startPostgres, startSluice } from './programs.ts';

/** Only the packet of the first update has this size. A TLS handshake has smaller or full packets. */
const firstUpdate = { padding: 'X'.repeat(900), packet: 'tcp dport { 80, 443 } ip length 900-1450' };

/** @param gapSeconds without it, the call has a short timeout, and the gap ends as soon as the call was given up */
export async function giveUpDuringGap(t: Test, gapSeconds?: number): Promise<void> {
  const network = await Network.create(t);
  const database = await startPostgres(t, await network.addHost());
  const replica = await network.addHost();
  const { client } = await startSluice(replica, { DATABASE_URL: database.url() });

  const play = async (protocol: Protocol, nth: number) => {
    const upstream = `api${nth}`;
    const api = await startApi(network, `${upstream}.test`, protocol);
    const define = (timeoutMs: number | undefined) =>
      client.putUpstream(upstream, api.url, {
        idempotency_header: null,
        tls: api.tls,
        timeout_ms: timeoutMs,
        retry: undefined,
      });
    await define(gapSeconds === undefined ? 3000 : undefined);
    const gap = await network.cut(replica, api.host, firstUpdate.packet);
    const update = { method: 'PUT', ordering_key: 'plan', body: {}, max_attempts: 100 };
    const batch = await client.submit(upstream, [
      // The next call finds an open connection. During a handshake, the API's own repeats would provoke a reset.
      { ...update, idempotency_key: `${upstream}-0`, path: '/free' },
      { ...update, idempotency_key: `${upstream}-1`, path: `/trial?${firstUpdate.padding}` },
      { ...update, idempotency_key: `${upstream}-2`, path: '/paid' },
    ]);
    const jobId = batch.items[1]!.job_id!;
    await eventually('the gap to begin', async () => (await gap.dropped()) > 0);
    if (gapSeconds === undefined) {
      // On a busy machine, a call after the gap could miss the short timeout, and rightly arrive twice.
      await define(hangMs);
      const { length } = (await client.job(jobId)).attempts;
      await client.waitForJob(jobId, hangMs, (job) => job.attempts.length > length);
    } else {
      await sleep(gapSeconds * 1000);
    }
    const beforeGap = api.values.length;
    t.notOk(api.values.includes('trial'), `${protocol}: nothing passes the gap`);
    await gap.end();

    await client.waitForBatch(batch.batch_id);
    await eventually('the kernels to have nothing left', async () => {
      return (await replica.queuedBytes(api.host)) + (await api.host.queuedBytes(replica)) === 0;
    });
    t.same(
      api.values.slice(beforeGap),
      ['trial', 'paid'],
      `${protocol}: only the repeat arrives, and the newest value is last`,
    );
    t.comment(
      `${protocol}: ${api.values.join(', ')}; attempts: ${(await client.job(jobId)).attempts.map((each) => each.outcome)}`,
    );
  };
  await Promise.all((['plain HTTP', 'TLS', 'HTTP/2'] as const).map(play));
}
