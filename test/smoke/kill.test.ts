import t from 'tap';
import { numberedItems } from '../support/client.ts';
import { assertOneEffectEach, startFleet, waitForLog } from '../support/fleet.ts';
import { strictly } from '../support/patterns.ts';
import { crash, startService } from '../support/service.ts';

t.test('kill -9 with calls in flight, then a new start: the quota holds, and each key is done once', async (t) => {
  const { client, services, upstream, database } = await startFleet(t, {
    // Ten calls go well, then eight take effect and are never answered.
    upstream: { rules: [{ skip: 10, times: 8, answer: { gate: 'never' } }] },
  });
  const hourly = { per: 3_600, upstreams: ['api'] };
  await client.putRateLimit('api', { ...hourly, limit: 30 });
  const items = numberedItems('order', 100);
  const { batch_id } = await client.submit('api', items);
  await client.waitForBatch(batch_id, undefined, ({ jobs }) => jobs.succeeded === 22);
  const atCrash = await waitForLog(upstream, (log) => log.requests.length >= 30);
  const inFlight = atCrash.requests.filter(({ status }) => status === null);
  t.equal(inFlight.length, 8);

  await crash(services[0]!);
  await database.database.query('update sluice.workers set lease_expires_at = now()');
  const next = (await startService(t, { databaseUrl: database.connectionString })).client;
  await next.waitForBatch(batch_id, undefined, ({ jobs }) => jobs.running === 0);
  t.equal(await upstream.count(), 30, 'the new process counts the calls of the dead one');

  await next.putRateLimit('api', { ...hourly, limit: 108 });
  const done = await next.waitForBatch(batch_id);
  t.match(done, strictly({ counts: { total: 100, accepted: 100 }, jobs: { succeeded: 100 }, progress: 1 }));
  const keys = items.map((item) => item.idempotency_key);
  assertOneEffectEach(t, await upstream.log(), keys);
  for (const { jobId, key } of inFlight) {
    t.same(
      (await next.job(jobId!)).attempts.map(({ outcome }) => outcome),
      ['unknown', 'success'],
      `${key}: the lost call is on record, and the key was sent again`,
    );
  }
});
