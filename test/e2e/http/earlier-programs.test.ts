/** What programs that were written against earlier releases send and expect. */
import t, { type Test } from 'tap';
import type { BatchProgress } from '../../../src/clients/library/index.ts';
import { applyConfigFile } from '../../../src/features/config-file/apply-config-file.ts';
import { numberedItems, waitFor } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { definitionDependencies } from '../../support/definitions.ts';
import { hangMs } from '../../support/eventually.ts';
import { expectError, testLogger } from '../../support/log.ts';
import { strictly } from '../../support/patterns.ts';
import { startProgram } from '../../support/program.ts';
import { startService } from '../../support/service.ts';
import { useUpstream } from '../../support/upstream.ts';

expectError(t, /their lanes? stop/);

type Definition = Record<string, unknown>;

async function setup(t: Test) {
  const { database, connectionString } = await createTestDatabase(t);
  const service = await startService(t, { databaseUrl: connectionString });
  const upstream = await useUpstream(t, { rules: [{ path: '/401', answer: { status: 401 } }] });
  return { database, service, client: service.client, url: upstream.url };
}

t.test('a limit without `per` keeps the stored period or gets one second, with a warning', async (t) => {
  const { database, service, client } = await setup(t);
  const limit = { limit: 5, queues: ['default'] };
  const put = (name: string, body: object) => client.call<Definition>('PUT', `/admin/rate-limits/${name}`, { body });
  await put('stored', { ...limit, per: 60 });
  t.match(await put('stored', { ...limit, limit: 0 }), strictly({ limit: 0, per: 60 }));
  t.match(await put('stored', limit), strictly({ limit: 5, per: 60 }));
  t.match(await put('new', limit), strictly({ limit: 5, per: 1 }));
  await service.waitForLine(({ rate_limit }) => rate_limit === 'new');
  const warned = service.lines.filter(({ level, rate_limit }) => level === 40 && rate_limit !== undefined);
  t.strictSame(
    warned.map(({ rate_limit, per }) => [rate_limit, per]),
    [
      ['stored', 60],
      ['new', 1],
    ],
  );

  const lines: string[] = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(line) });
  const file = { revision: 1, rate_limits: { stored: { ...limit, limit: 7 }, filed: limit } };
  await applyConfigFile({ ...definitionDependencies(database), logger }, file);
  t.match(await client.call('GET', '/admin/rate-limits/stored'), strictly({ limit: 7, per: 60 }));
  t.match(await client.call('GET', '/admin/rate-limits/filed'), strictly({ per: 1 }));
  t.equal(lines.length, 2);

  const cwd = t.testdir({ 'sluice.json': JSON.stringify(file) });
  const checked = await startProgram(t, ['check', 'sluice.json'], { cwd }).ended;
  t.match(checked, strictly({ code: 0, stderr: /\/rate_limits\/filed\/per warning/ }));
});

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
