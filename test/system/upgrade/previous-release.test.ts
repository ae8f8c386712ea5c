/** After a return, an earlier release reads and runs all that this version has stored. The use of a new feature ends that. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import t from 'tap';
import { grantsFor } from '../../../src/db/grants.ts';
import { migrate } from '../../../src/db/migrate.ts';
import { initialQueue } from '../../../src/engine/io/definitions/initial-queue.ts';
import { numberedItems, TestClient } from '../../support/client.ts';
import { useInstalledPostgres } from '../../support/installed-postgres.ts';
import { testLogger } from '../../support/log.ts';
import { declareFormat3, format3Env, tokenRule } from '../../support/releases/format-3.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { adminKey } from '../../support/releases/recordings.ts';
import { Stage } from '../../support/stage.ts';
import { useUpstream } from '../../support/upstream.ts';

/** 1.0.0, which lacks every new feature. */
const release = 'eb8b65f';
const newestFeatures = [{ key_format: 'uuid' }, { rules: [{ method: 'DELETE', status: 404, then: 'success' }] }];
const takenOver = /a newer version of Sluice has taken over the database: it needs version 1\.1\.0 or later/;

t.test(`a return to ${release}, and a takeover`, needsCommit(release), async (t) => {
  const dist = releaseFile(release, 'dist');
  const { connectionString: ownerUrl } = await useInstalledPostgres(t);
  const owner = new pg.Client({ connectionString: ownerUrl });
  await owner.connect();
  t.teardown(() => owner.end());
  const rows = async (text: string) => (await owner.query(text)).rows;
  const upstream = await useUpstream(t, {
    rules: [
      tokenRule(1),
      { path: '/suspect', answer: { body: '{"ok":false}' } },
      { path: '/page', answer: { headers: [['Content-Type', 'text/html']], body: '<html><title>Maintenance</title>' } },
    ],
  });
  const env = { SLUICE_ADMIN_KEY: adminKey, ...format3Env(t.testdir(), upstream.url) };
  const oldLines: string[] = [];
  const stage = new Stage(t, { connectionString: ownerUrl }, env);
  const startOld = (roles = 'api,worker') =>
    stage.add({ dist, env: { SLUICE_ROLES: roles }, onLine: (line) => oldLines.push(line) });
  // A migration may add a column that is null.
  const storedDefinitions = () =>
    rows(`select jsonb_strip_nulls(to_jsonb(x)) || jsonb_build_object('definition', x.definition) from sluice.upstreams x
          union all select jsonb_strip_nulls(to_jsonb(x)) from sluice.rate_limits x
          union all select to_jsonb(x) from sluice.filed_definitions x order by 1`);

  let old = await startOld();
  await old.client.putUpstream('pages', upstream.url);
  const page = await old.client.submit('pages', [{ idempotency_key: 'page', path: '/page' }]);
  await old.client.waitForBatch(page.batch_id);
  await stage.stop(old);
  const filedByOld = await storedDefinitions();

  // The role of this version may change no table.
  await migrate(ownerUrl, initialQueue, testLogger());
  await rows(`create role app login password 'secret'; ${grantsFor('app').join(';')}`);
  const databaseUrl = Object.assign(new URL(ownerUrl), { username: 'app', password: 'secret' }).href;
  const startNew = (roles: string) => stage.add({ env: { DATABASE_URL: databaseUrl, SLUICE_ROLES: roles } });
  const upgraded = await startNew('api');
  let { client } = upgraded;

  await t.test('an unchanged config file changes nothing', async (t) => {
    t.strictSame(await storedDefinitions(), filedByOld);
  });

  await declareFormat3(client, upstream.url);
  for (const file of readdirSync('presets').filter((name) => name.endsWith('.json'))) {
    const { definitions } = JSON.parse(readFileSync(join('presets', file), 'utf8'));
    for (const [name, { headers: _, credentials: __, ...preset }] of Object.entries<Record<string, unknown>>(
      definitions.upstreams,
    )) {
      await client.putUpstream(name, upstream.url, { ...preset, base_url: upstream.url, routes: [] });
    }
  }
  const readDefinitions = async (reader: TestClient) => {
    const kinds = ['upstreams', 'rate-limits', 'queues', 'upstreams/shops/accounts'];
    return Promise.all(
      kinds.map(async (kind) => (await reader.call<{ items: unknown }>('GET', `/admin/${kind}`)).items),
    );
  };
  const definitions = await readDefinitions(client);
  const shown = await client.call('GET', '/admin/upstreams/down');
  const { key } = await client.admin.apiKeys.create({ name: 'shop', scopes: ['submit', 'read', 'receipts'] });
  const items = numberedItems('ordered', 5).map((item) => ({ ...item, path: '/suspect', ordering_key: 'record' }));
  const { batch_id } = await client.submit('paced', items);
  await client.call('POST', `/v1/batches/${page.batch_id}/judge`, { body: {} });
  const groupOf = async (reader: TestClient) =>
    (await reader.call<{ suspects: [{ job_id: string }] }>('GET', `/v1/batches/${page.batch_id}/failures`)).suspects[0];
  t.has(await groupOf(client), { rule: { then: 'unavailable' } });
  await stage.stop(upgraded);
  old = await startOld();

  await t.test('it shows the same definitions and accepts them', async (t) => {
    t.strictSame(await readDefinitions(old.client), definitions);
    t.equal((await old.client.send('PUT', '/admin/upstreams/down', { body: shown })).status, 200);
  });

  await t.test('it sends the jobs that this version has accepted, and knows its API keys', async (t) => {
    const viaOld = new TestClient(old.url, key);
    t.equal((await viaOld.waitForBatch(batch_id)).jobs.succeeded, 5);
    const { suspects } = await viaOld.call<{ suspects: [{ jobs: number }] }>('GET', `/v1/batches/${batch_id}/failures`);
    t.equal(suspects[0].jobs, 5);
    t.strictSame(
      oldLines.filter((line) => /"level":[56]0/.test(line)),
      [],
    );
  });

  await t.test('it reads the suspect pages that this version has stored', async (t) => {
    const group = await groupOf(old.client);
    t.has(group, { message: 'Maintenance', rule: { then: 'hold' } });
    t.has(await old.client.call('GET', `/v1/jobs/${group.job_id}`), { suspect: { message: 'Maintenance' } });
    for (const path of [`/v1/batches/${page.batch_id}/answers`, '/v1/results', '/admin/overview'])
      t.equal((await old.client.send('GET', path)).status, 200, path);
  });

  ({ client } = await startNew('api,worker'));
  const store = (fields: object) => client.putUpstream('patient', upstream.url, fields);
  const forADay = { retry: { for_s: 86_400 } };

  await t.test('a new feature is refused while its worker is alive', async (t) => {
    await store({ retry: { for_s: 0 }, outage: { probe_path: null } });
    t.equal((await old.client.send('GET', '/admin/upstreams/patient')).status, 200, 'a default is no new feature');
    const refusal = { status: 409, message: new RegExp(`${old.workerId} on .*version 1\\.0\\.0`) };
    for (const fields of [forADay, { outage: { probe_path: '/status' } }, { rules: [{ then: 'unavailable' }] }]) {
      await t.rejects(store(fields), refusal);
    }
    for (const fields of newestFeatures)
      await t.rejects(store(fields), { ...refusal, message: new RegExp(`needs version 1.4.0 .*${old.workerId}`) });
    await t.rejects(
      client.putRateLimit('newest', { limit: 1, per: 1, queues: ['default'], counts_throttles: false }),
      refusal,
    );
    const text = { contains: '<Code>' };
    await t.rejects(store({ rules: [{ ...text, then: 'fail' }] }), refusal);
    for (const list of ['applied_when', 'absent_when'])
      await t.rejects(store({ reconcile: { path: '/{key}', [list]: [410, text] } }), refusal);
    await t.rejects(store({ accounts: 'required', account_origins: [] }), refusal);
    await t.rejects(client.admin.apiKeys.create({ name: 'shop', scopes: ['accounts'] }), refusal);
    const credentials = { type: 'standard_webhooks', secret: `whsec_${'A'.repeat(32)}` } as const;
    await t.rejects(client.admin.accounts.put('patient', 'signed', { credentials }), refusal);
  });

  await t.test('the first use waits for no backup, and then keeps it from starting', async (t) => {
    await stage.kill(old);
    await rows(`update sluice.workers set lease_expires_at = now() where id = '${old.workerId}'`);
    await rows('begin; lock table sluice.workers in access share mode');
    const body = { base_url: 'https://api.example.test', ...forADay };
    const duringBackup = await fetch(`${client.baseUrl}/admin/upstreams/patient`, {
      method: 'PUT',
      headers: { authorization: `Bearer ${adminKey}`, 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
    t.equal(duringBackup.status, 503);
    t.match(await duringBackup.text(), /backup/);
    await rows('commit');
    await store(forADay);
    for (const roles of ['api', 'worker']) await t.rejects(startOld(roles), takenOver, roles);

    const { batch_id } = await client.submit('paced', numberedItems('after', 1));
    t.equal((await client.waitForBatch(batch_id)).jobs.succeeded, 1);
  });
});
