/** The main job, through two replicas: submit a batch, poll it, and inspect its rate window. */
import t from 'tap';
import { numberedItems } from '../support/client.ts';
import { addUpstream, assertOneEffectEach, startFleet } from '../support/fleet.ts';
import { strictly } from '../support/patterns.ts';
import { thisFile } from '../support/this-file.ts';

const { client, services } = await startFleet(thisFile, { replicas: 2 });

t.test('500 items against an API that answers some with 429 or 500: each is done once', async (t) => {
  // The API draws each fault from its seed and the key.
  const faults = { throttled: 0.01, retryAfterSeconds: 1, failed: 0.1 };
  const upstream = await addUpstream(t, client, 'faulty', { upstream: { faults } });
  await client.putRateLimit('faulty', { limit: 1_000, per: 3_600, upstreams: ['faulty'] });
  const items = numberedItems('order', 500);
  const batch = await client.submit('faulty', items);
  t.same(batch.counts, { total: 500, accepted: 500, duplicate: 0, conflict: 0, rejected: 0 });
  t.equal(
    (await services[1]!.client.submit('faulty', items)).counts.duplicate,
    500,
    'a second submission adds nothing',
  );

  const done = await client.waitForBatch(batch.batch_id);
  t.match(done, strictly({ status: 'completed', progress: 1, jobs: { succeeded: 500 } }));

  const log = await upstream.log();
  const keys = items.map((item) => item.idempotency_key);
  assertOneEffectEach(t, log, keys);
  const { throttled, refused } = log.summary();
  t.ok(throttled > 0 && refused > 20, `the upstream did misbehave: ${throttled} times 429, ${refused} times 500`);

  const reported = await client.items(batch.batch_id);
  t.same(
    reported.map(({ index, idempotency_key, job_state }) => [index, idempotency_key, job_state]),
    keys.map((key, index) => [index, key, 'succeeded']),
    'every item is there, in order, and succeeded',
  );
});

for (const algorithm of ['sliding_window', 'fixed_window']) {
  t.test(`under a ${algorithm} of 5 calls an hour, exactly 5 arrive; under 8, three more`, async (t) => {
    const upstream = await addUpstream(t, client, algorithm);
    const allow = (limit: number) =>
      client.putRateLimit(algorithm, { limit, per: 3_600, algorithm, upstreams: [algorithm] });
    await allow(5);
    const { batch_id } = await client.submit(algorithm, numberedItems(algorithm, 20));
    for (const limit of [5, 8]) {
      await allow(limit);
      await client.waitForBatch(batch_id, undefined, ({ jobs }) => jobs.succeeded! >= limit);
      // A later job of another upstream shows that the workers have claimed again.
      const later = await client.submit('api', numberedItems(`${algorithm}-${limit}`, 1));
      await client.waitForBatch(later.batch_id);
      t.equal(await upstream.count(), limit);
      t.match(await client.batch(batch_id), strictly({ jobs: { succeeded: limit, ready: 20 - limit } }));
      t.match(await client.call('GET', `/admin/rate-windows/${algorithm}`), strictly({ used: limit, remaining: 0 }));
    }
  });
}
