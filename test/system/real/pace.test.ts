/** nginx's default limiter refuses calls that arrive close together, with 503. Its own log judges the pace. */

import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { startService } from '../../support/service.ts';
import { withKeys } from '../../support/with-keys.ts';
import { startNginxLimitReq } from './proxy-limiters.ts';

const numbers = Array.from({ length: 150 }, (_, n) => n);

t.test(
  "with the stated quota and defaults, nginx's limit_req accepts each job once and refuses few calls",
  async (t) => {
    const nginx = await startNginxLimitReq(t, 20);
    const { connectionString } = await createTestDatabase(t);
    const { client } = await startService(t, { databaseUrl: connectionString });
    await client.admin.upstreams.put('api', { ...withKeys, base_url: nginx.url, allow_private_addresses: true });
    await client.putRateLimit('api', { limit: 20, per: 1, upstreams: ['api'] });

    const items = numbers.map((n) => ({ idempotency_key: `k${n}`, path: `/calls/${n}` }));
    const { batch_id } = await client.submit('api', items);
    const { jobs } = await client.waitForBatch(batch_id, 180_000);
    const { cooldowns } = await client.admin.upstreams.get('api');
    const log = await nginx.stop();

    t.equal(jobs.succeeded, numbers.length, 'no job fails', { jobs });
    const accepted = log.filter(({ status }) => status === 200).map(({ number }) => number);
    t.same(
      accepted.sort((a, b) => a - b),
      numbers,
      'nginx accepted each job once',
    );
    // Nearly all of the first 20 calls are refused. A busy machine adds refusals, because it delivers calls in pairs.
    const refused = log.length - accepted.length;
    t.ok(refused > 0 && refused <= numbers.length / 2, `nginx refused ${refused} of ${log.length} calls`);
    t.notOk(
      cooldowns.some(({ reason }) => reason === 'outage'),
      'no outage remains',
    );
  },
);
