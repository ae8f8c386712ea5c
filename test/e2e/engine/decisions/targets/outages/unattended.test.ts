/** A quiet application's calls through an outage, with a real worker. */

import t from 'tap';
import { numberedItems } from '../../../../../support/client.ts';
import { createTestDatabase } from '../../../../../support/database.ts';
import { eventually, hangMs } from '../../../../../support/eventually.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { startService } from '../../../../../support/service.ts';
import { thisFile } from '../../../../../support/this-file.ts';
import { useUpstream } from '../../../../../support/upstream.ts';
import { withKeys } from '../../../../../support/with-keys.ts';

const { connectionString: databaseUrl, database } = await createTestDatabase(thisFile);
const { client } = await startService(thisFile, { databaseUrl });

t.test('a lone job outlasts its attempts, and its key does not age while it gets a 503', async (t) => {
  const api = await useUpstream(t, { rules: [{ answer: { status: 503 } }] });
  const retry = { base_ms: 20, cap_ms: 100 };
  await client.putUpstream('lone', api.url, { retry, key_ttl_s: 1 });
  const jobId = (await client.submit('lone', numberedItems('lone', 1))).items[0]!.job_id!;
  const { requests } = api.log;
  const isPastKey = () => requests.length > 8 && requests.at(-1)!.arrivedMs - requests[0]!.arrivedMs > 1_500;
  await eventually('calls beyond the attempts and the life of a key', isPastKey);
  api.unscript();
  await client.waitForJob(jobId, hangMs, ({ state }) => state === 'succeeded');
});

t.test("the time starts again after a person's retry", async (t) => {
  const api = await useUpstream(t, { rules: [{ answer: { status: 500 } }] });
  await client.putUpstream('again', api.url, { retry: { for_s: 3_600, max_attempts: 2, base_ms: 20, cap_ms: 50 } });
  const jobId = (await client.submit('again', numberedItems('again', 1))).items[0]!.job_id!;
  const backdate = `update sluice.parked_jobs set failing_since = now() - interval '1 hour' where job_id = $1 returning 1`;
  await eventually('an hour passes', async () => (await database.query(backdate, [jobId])).length > 0);
  const failed = await client.waitForJob(jobId, hangMs, ({ state }) => state === 'failed');
  t.equal(failed.reason, 'attempts_exhausted');
  await client.call('POST', `/v1/jobs/${jobId}/retry`, { body: {} });
  await client.waitForJob(jobId, hangMs, ({ attempts }) => attempts.length > failed.attempts.length + 3);
  api.unscript();
  await client.waitForJob(jobId, hangMs, ({ state }) => state === 'succeeded');
});

t.test('a job whose time and key run out while it waits fails, and names its last failure', async (t) => {
  const api = await useUpstream(t, { rules: [{ answer: { status: 500, body: '{"message":"boom"}' } }] });
  await client.putUpstream('late', api.url, { retry: { for_s: 86_400, base_ms: 3_600_000, cap_ms: 3_600_000 } });
  const jobId = (await client.submit('late', numberedItems('late', 1))).items[0]!.job_id!;
  const { attempts } = await client.waitForJob(jobId, hangMs, ({ state }) => state === 'scheduled');
  await database.query(
    `update sluice.parked_jobs set due_at = now(), failing_since = failing_since - interval '25 hours',
            first_sent_at = first_sent_at - interval '25 hours' where job_id = $1`,
    [jobId],
  );
  const { batch_id } = await client.waitForJob(jobId, hangMs, ({ state }) => state === 'failed');
  t.equal(api.log.requests.length, attempts.length);
  const { items } = await client.call('GET', `/v1/batches/${batch_id}/failures`);
  t.match(items, strictly([{ reason: 'attempts_exhausted', status: 500, message: 'boom' }]));
});

t.test('without keys, an outage holds three jobs, and then only a GET tests the API', async (t) => {
  const api = await useUpstream(t, { rules: [{ answer: { status: 502 } }] });
  const definition = { idempotency_header: null, headers: { 'x-key': 'own' }, outage: { probe_path: '/status' } };
  await client.putUpstream('keyless', api.url, definition);
  for (const item of numberedItems('held', 3)) {
    const { batch_id } = await client.submit('keyless', [item]);
    await client.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.held === 1);
  }
  const { batch_id, items } = await client.submit('keyless', numberedItems('saved', 5));
  const probes = () => api.log.requests.filter(({ path }) => path === '/status');
  await eventually('two probes', () => probes().length >= 2);
  t.equal(api.log.requests.length - probes().length, 3, 'no further job is sent');
  t.match(probes()[0], strictly({ method: 'GET', headers: { 'x-key': 'own' } }));

  api.unscript();
  t.equal((await client.waitForBatch(batch_id)).jobs.succeeded, 5);
  for (const { job_id } of items) t.equal((await client.job(job_id!)).attempts.length, 1, 'a probe is no attempt');
});

t.test('a lane without a target of its own ends the probes of its host', async (t) => {
  const api = await useUpstream(t, { rules: [{ answer: { status: 502 } }] });
  await client.putUpstream('shops', api.url, { idempotency_header: null, outage: { probe_path: '/status' } });
  const limit = { limit: 1_000, per: 1, upstreams: ['shops'] };
  await client.putRateLimit('shops', { ...limit, by_partition: true });
  for (const item of numberedItems('shop', 3)) {
    const { batch_id } = await client.submit('shops', [{ ...item, partition_key: item.idempotency_key }]);
    await client.waitForBatch(batch_id, hangMs, ({ jobs }) => jobs.held === 1);
  }
  await client.putRateLimit('shops', limit);
  api.unscript();
  await client.submit('shops', numberedItems('later', 1));
  await eventually('two more calls', () => api.log.requests.length >= 5);
  t.strictSame(
    api.log.requests.slice(3, 5).map(({ path }) => path),
    ['/status', '/charges'],
  );
});

t.test('a probe path that could leave the base URL is refused', async (t) => {
  const body = { ...withKeys, base_url: 'https://api.example.test', outage: { probe_path: '/../status' } };
  const response = await client.send('PUT', '/admin/upstreams/outside', { body });
  t.match(response, strictly({ status: 422, body: { errors: [{ pointer: '/outage/probe_path' }] } }));
});
