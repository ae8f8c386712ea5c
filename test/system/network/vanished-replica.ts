/** A replica's machine vanishes in the middle of a message from or to PostgreSQL, while its transaction holds locks. */
import type { Test } from 'tap';
import type { BatchAnswer, TestClient } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { shortLease } from '../../support/service.ts';
import { bySize } from '../../support/size.ts';
import { startApi } from './api.ts';
import { Network } from './network.ts';
import { startPostgres, startSluice } from './programs.ts';

/** 2 MB. Equal bodies would be sent to PostgreSQL only once. */
const largeItems = Array.from({ length: 40 }, (_, nth) => ({
  idempotency_key: `large-${nth}`,
  path: `/large-${nth}`,
  body: { nth, padding: 'x'.repeat(50_000) },
}));
const newItem = { idempotency_key: 'new', path: '/new' };
const allValues = [...largeItems, newItem].map((item) => item.idempotency_key).sort();

export async function vanishDuringClaim(t: Test): Promise<void> {
  const { api, other, startOther, gapBegins } = await setUp(t, 'worker', 'receives');
  await eventually('the large batch to be accepted', () => other.submit('api', largeItems));
  const sinceGap = await gapBegins();
  // An earlier worker could have taken the large claim.
  await startOther('worker');
  await eventually('a new batch to be accepted', () => other.submit('api', [newItem]));
  await eventually('the new job to be sent', () => api.values.includes('new'));
  sinceGap('the new job is sent');
  await eventually('all jobs to be sent', () => new Set(api.values).size === allValues.length);
  t.same([...api.values].sort(), allValues, 'each job arrives once');
}

export async function vanishDuringBatch(t: Test): Promise<void> {
  const { api, doomed, other, startOther, gapBegins } = await setUp(t, 'api', 'sends');
  await startOther('worker');
  const submit = (client: TestClient) =>
    client.call<BatchAnswer>('POST', '/v1/batches', {
      headers: { 'idempotency-key': 'import' },
      body: { defaults: { upstream: 'api' }, items: largeItems },
    });
  const sinceGap = await gapBegins(() => submit(doomed));
  const [repeated] = await Promise.all([
    eventually('the repeated batch to be accepted', () => submit(other)).finally(() =>
      sinceGap('the repeated batch is accepted'),
    ),
    eventually('a new batch to be accepted', () => other.submit('api', [newItem])),
    eventually('the new job to be sent', () => api.values.includes('new')).finally(() =>
      sinceGap('the new job is sent'),
    ),
  ]);
  t.equal(repeated.counts.accepted, largeItems.length);
  await eventually('all jobs to be sent', () => new Set(api.values).size === allValues.length);
  t.same([...api.values].sort(), allValues, 'each job arrives once');
}

/** The doomed replica has this role. It vanishes after it has sent or received 100 kB in full packets. */
async function setUp(t: Test, role: 'api' | 'worker', direction: 'sends' | 'receives') {
  const network = await Network.create(t);
  const [database, api] = await Promise.all([
    startPostgres(t, await network.addHost()),
    startApi(network, 'api.test', 'TLS'),
  ]);
  // A result that fits into the send buffer would let its transaction commit.
  await database.host.run('echo 4096 16384 65536 >/proc/sys/net/ipv4/tcp_wmem');
  const startOther = async (roles: string) =>
    (await startSluice(await network.addHost(), { DATABASE_URL: database.url(), SLUICE_ROLES: roles })).client;
  const other = await startOther('api');
  await other.putUpstream('api', api.url, { tls: api.tls, timeout_ms: 60_000 });
  await other.putRateLimit('quota', { limit: 6000, per: 60, upstreams: ['api'] });

  const host = await network.addHost();
  const lease = bySize({ small: shortLease, full: {} });
  const { client: doomed } = await startSluice(host, { DATABASE_URL: database.url(), SLUICE_ROLES: role, ...lease });
  const way = `ip ${direction === 'sends' ? 'saddr' : 'daddr'} ${host.address}`;
  const gap = await network.cut(host, undefined, `${way} ip length 1500 quota over 100 kbytes`);
  /** @param provoke is repeated if it fails before the gap, as it can on a busy machine */
  const gapBegins = async (provoke?: () => Promise<unknown>) => {
    let isUnderWay = false;
    await eventually('the replica to vanish', async () => {
      if (!isUnderWay) {
        isUnderWay = true;
        provoke?.().catch(() => {
          isUnderWay = false;
        });
      }
      return (await gap.dropped()) > 0;
    });
    const beganMs = performance.now();
    return (event: string) => {
      const seconds = (performance.now() - beganMs) / 1000;
      t.comment(`${event} after ${seconds.toFixed(1)} s`);
      if (bySize({ small: false, full: true })) t.ok(seconds < 60, `${event} within a minute`);
    };
  };
  return { api, doomed, other, startOther, gapBegins };
}
