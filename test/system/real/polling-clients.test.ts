/** Many clients follow the README: each submits a batch, and polls it once a second. nginx's log judges the calls. */
import t from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { systemClock } from '../../../src/system/clock.ts';
import { TestClient } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { startService } from '../../support/service.ts';
import { startNginxLimitReq } from './proxy-limiters.ts';

const clients = 100;
const perSecond = 50;
const numbers = Array.from({ length: 3 * clients }, (_, n) => n);
const adminKey = 'admin-key-of-the-polling-test';

t.test('100 clients poll their batches until success, and nginx with a limit accepts each item once', async (t) => {
  const nginx = await startNginxLimitReq(t, perSecond, 'burst=10 nodelay', 429);
  const { connectionString } = await createTestDatabase(t);
  const { url } = await startService(t, { databaseUrl: connectionString, env: { SLUICE_ADMIN_KEY: adminKey } });
  const admin = new TestClient(url, adminKey);
  await admin.putUpstream('api', nginx.url, {
    tenants: ['shop'],
    retry: { for_s: 86_400 },
    pace: 'even',
    timeout_ms: hangMs,
  });
  await admin.putRateLimit('api', { limit: perSecond, per: 1, upstreams: ['api'] });
  const { key } = await admin.admin.apiKeys.create({ name: 'shop', tenant: 'shop', scopes: ['submit', 'read'] });

  const ended = await Promise.all(
    Array.from({ length: clients }, (_, nth) =>
      submitAndPoll(
        url,
        key,
        numbers.filter((n) => n % clients === nth),
      ),
    ),
  );
  const accepted = (await nginx.stop()).filter(({ status }) => status === 200).map(({ number }) => number);

  t.strictSame(
    ended,
    Array(clients).fill({ conclusion: 'success', succeeded: 3 }),
    'each client learns of its success',
  );
  t.strictSame(
    accepted.sort((a, b) => a - b),
    numbers,
    'nginx accepted each item once',
  );
});

/** The client repeats a request after a 503, which a starved machine can cause. */
async function submitAndPoll(baseUrl: string, apiKey: string, own: readonly number[]): Promise<object> {
  const client = new SluiceClient({ baseUrl, apiKey });
  const items = own.map((n) => ({ idempotency_key: `k${n}`, upstream: 'api', path: `/calls/${n}` }));
  const { batch_id } = await client.submitBatch({ items });
  const endMs = systemClock.monotonicMs() + hangMs;
  for (;;) {
    const { conclusion, jobs } = await client.getBatch(batch_id);
    if (conclusion !== null || systemClock.monotonicMs() > endMs) return { conclusion, succeeded: jobs.succeeded };
    await systemClock.sleep(1000);
  }
}
