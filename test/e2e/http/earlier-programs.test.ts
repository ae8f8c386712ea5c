/** What programs that were written against earlier releases send and expect. */
import t, { type Test } from 'tap';
import type { BatchProgress } from '../../../src/clients/library/index.ts';
import { numberedItems, waitFor } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { hangMs } from '../../support/eventually.ts';
import { expectError } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';

expectError(t, /their lanes? stop/);

async function setup(t: Test) {
  const { database, connectionString } = await createTestDatabase(t);
  const service = await startService(t, { databaseUrl: connectionString });
  const upstream = await useUpstream(t, { rules: [{ path: '/401', answer: { status: 401 } }] });
  return { database, service, client: service.client, url: upstream.url };
}

t.test('the event `stopped` follows the progress once all remaining jobs wait in stopped lanes', async (t) => {
  const { client, url } = await setup(t);
  await client.putUpstream('api', url);
  await client.putUpstream('later', url, { paused: true });
  const { batch_id } = await client.submit('api', [
    ...numberedItems('refused', 5).map((item) => ({ ...item, path: '/401' })),
    { idempotency_key: 'other', upstream: 'later', path: '/200' },
  ]);
  await waitFor(
    () => client.batch(batch_id),
    ({ held_by, jobs }) => held_by !== null && jobs.running === 0,
    hangMs,
  );
  let last: BatchProgress | undefined;
  for await (const event of client.events(batch_id, { signal: AbortSignal.timeout(hangMs) })) {
    if (event.type === 'job') continue;
    if (last === undefined) await client.call('POST', '/admin/upstreams/later/resume');
    if (event.type === 'stopped') {
      t.strictSame(event.data, last);
      break;
    }
    last = event.data;
  }
  t.match(last, strictly({ jobs: { ready: 5, held: 0, succeeded: 1 }, held_by: { status: 401 } }));
  t.hasStrict(await client.waitForEnd(batch_id, { endOnStop: true }), { jobs: { ready: 5, held: 0 } });
});

t.test('a later batch with another token does not show the stop that it passes', async (t) => {
  const { client, url } = await setup(t);
  await client.putUpstream('api', url);
  const items = (prefix: string, path: string) =>
    numberedItems(prefix, 3).map((item) => ({ ...item, path, headers: { authorization: prefix } }));
  const refused = await client.submit('api', items('old', '/401'));
  await client.waitForBatch(refused.batch_id, hangMs, ({ held_by, jobs }) => held_by !== null && jobs.running === 0);
  await client.call('POST', '/admin/upstreams/api/pause');
  const later = await client.submit('api', items('new', '/200'));
  t.match(await client.batch(later.batch_id), strictly({ jobs: { ready: 3 }, held_by: null }));
  t.match(await client.batch(refused.batch_id), strictly({ held_by: { status: 401 } }));
});

t.test('the reference is also at /docs/, without a key', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const env = { SLUICE_ADMIN_KEY: 'admin-key-of-this-test' };
  const { url } = await startService(t, { databaseUrl: connectionString, env });
  const text = async (path: string | URL) => {
    const response = await fetch(new URL(path, url), { redirect: 'manual' });
    t.equal(response.status, 200, String(path));
    return response.text();
  };
  const page = await text('/docs/');
  const base = new URL(/<base href="(.*?)">/.exec(page)?.[1] ?? '', `${url}/docs/`);
  for (const [, file] of page.matchAll(/src="(.*?)"/g)) await text(new URL(file!, base));
  await text(new URL('openapi.json', base));
});
