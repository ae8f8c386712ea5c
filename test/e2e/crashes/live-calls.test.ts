/** A live call belongs to the process that has its caller's connection, so no other process may send it. */
import t from 'tap';
import { createTestDatabase } from '../../support/database.ts';
import { eventually } from '../../support/eventually.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { crash, type Service, startReplicas } from '../../support/service.ts';

t.test('the live calls of a killed replica are not sent later, and its waiting calls use no quota', async (t) => {
  const { connectionString: databaseUrl, database } = await createTestDatabase(t);
  const [victim, survivor] = (await startReplicas(t, 2, { databaseUrl })) as [Service, Service];
  const api = await startRecordingApi(t, (response, { url }) => {
    if (url !== '/running') response.writeHead(200, json).end('{}');
  });
  const allow = ({ client }: Service, limit: number) =>
    client.putRateLimit('api', { limit, per: 200, upstreams: ['api'] });
  const callTwice = ({ url }: Service, path: string) => {
    const call = async () =>
      (await fetch(`${url}/gateway/api/${path}`, { headers: { 'sluice-wait': '240', 'x-api-key': 'unused' } })).text();
    return Promise.all([call(), call()]).catch(() => 'lost');
  };
  const countJobs = async () =>
    (await database.query('select from sluice.ready_jobs union all select from sluice.running_jobs')).length;
  await victim.client.putUpstream('api', api.url, { gateway: true, rewrite_urls: false, timeout_ms: 120_000 });
  await allow(victim, 2);

  const running = callTwice(victim, 'running');
  await eventually('two calls run', () => api.seen.length === 2);
  const waiting = callTwice(victim, 'waiting');
  await eventually('two more calls wait', async () => (await countJobs()) === 4);
  await crash(victim);
  t.strictSame([await running, await waiting], ['lost', 'lost']);

  await allow(survivor, 4);
  t.strictSame(await callTwice(survivor, 'other'), ['{}', '{}']);
  t.equal((await survivor.client.call<{ used: number }>('GET', '/admin/rate-windows/api')).used, 4);
  await allow(survivor, 100);
  await database.query(`update sluice.workers set lease_expires_at = now() where id = $1`, [victim.workerId]);
  await eventually('the calls of the killed replica are gone', async () => (await countJobs()) === 0, 120_000);
  t.strictSame(
    api.seen.map(({ url }) => url),
    ['/running', '/running', '/other', '/other'],
  );
});
