import t from 'tap';
import { numberedItems } from '../../support/client.ts';
import { assertOneEffectEach, startFleet } from '../../support/fleet.ts';
import { strictly } from '../../support/patterns.ts';
import { crash, type Service, startService } from '../../support/service.ts';

t.test('kill -9 right after the answer of POST: what was accepted is there', async (t) => {
  const { client, services, upstream, database } = await startFleet(t, { env: { SLUICE_ROLES: 'api' } });
  const items = numberedItems('order', 50);
  const batch = await client.submit('api', items);
  await crash(services[0] as Service);

  const next = await startService(t, { databaseUrl: database.connectionString });
  const again = await next.client.submit('api', items);
  t.match(again.counts, strictly({ accepted: 0, duplicate: 50 }));
  await next.client.waitForBatch(batch.batch_id, 30_000);
  assertOneEffectEach(
    t,
    await upstream.log(),
    items.map((item) => item.idempotency_key),
  );
});
