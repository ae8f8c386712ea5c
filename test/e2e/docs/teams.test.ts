/** Runs the config file and the commands of docs/guides/teams.md, and searches the database for the team that has left. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import type { Database } from '../../../src/db/database.ts';
import { retentionRound } from '../../../src/features/retention/retention.ts';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { fences, readDocument, section } from '../../support/documents.ts';
import { eventually } from '../../support/eventually.ts';
import { strictly } from '../../support/patterns.ts';
import { type Responder, sendJson, startRecordingApi } from '../../support/recording-api.ts';
import { curlRequest, shellCommands } from '../../support/shell-commands.ts';

const guide = readDocument('docs/guides/teams.md');

async function setup(t: Test, { withQueue = false, respond }: { withQueue?: boolean; respond?: Responder }) {
  const api = await startRecordingApi(t, respond);
  const folder = mkdtempSync(join(tmpdir(), 'sluice-teams-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const [plain, queue] = fences(guide).filter(({ language }) => language === 'yaml');
  const file = (withQueue ? plain!.text.replace(/^rate_limits:.*/ms, queue!.text) : plain!.text)
    .replaceAll(/\{ base_url/g, '{ allow_private_addresses: true, base_url')
    .replace('  crm:\n', '  crm:\n    allow_private_addresses: true\n')
    .replaceAll(/https:\/\/(\w+)\.example\.com/g, `${api.url}/$1`);
  writeFileSync(join(folder, 'sluice.yaml'), file);
  const service = await useComposedService(t, {}, { SLUICE_CONFIG: join(folder, 'sluice.yaml') }, { fresh: true });
  const variables = new Map([['SLUICE_ADMIN_KEY', adminKey]]);

  /** Runs the one block that contains `text`, or only its commands with that method. Returns the last response. */
  const run = async (text: string, only?: 'GET' | 'DELETE') => {
    const block = fences(guide).find((fence) => fence.language === 'sh' && fence.text.includes(text))!;
    let last = '';
    for (const command of shellCommands(block.text.replace('http://127.0.0.1:3000', service.url))) {
      const [, name, value] = /^(\w+)=(.*)$/.exec(command.words[0]!(variables)) ?? [];
      if (name !== undefined) {
        variables.set(name, value!);
        continue;
      }
      const request = curlRequest(
        command.words.map((word) => word(variables)),
        new Map(),
      );
      if (only !== undefined && request.method !== only) continue;
      const response = await fetch(request.url, request);
      last = await response.text();
      if (!response.ok) throw new Error(`${request.method} ${request.url} got ${response.status} ${last}`);
    }
    return JSON.parse(last || 'null');
  };
  return { ...service, seen: api.seen, variables, run };
}

/** The tables in which a row has this text. */
async function tablesWith(database: Database, text: string): Promise<string[]> {
  const tables = await database.query<{ name: string }>(
    `select c.relname as name from pg_class c
      where c.relnamespace = 'sluice'::regnamespace and c.relkind = 'r' order by 1`,
  );
  const found = [];
  for (const { name } of tables) {
    const rows = await database.query(`select from sluice.${name} x where strpos(x::text, $1) > 0 limit 1`, [text]);
    if (rows.length > 0) found.push(name);
  }
  return found;
}

t.test('an outage of the shared API holds no job, and doubles no lead', async (t) => {
  // The CRM stores each lead, but its gateway answers 502 until the first probe.
  const leads: { reference: string }[] = [];
  let isDown = true;
  const respond: Responder = (response, { method, url, body }) => {
    if (url === '/crm/status') isDown = false;
    if (method === 'POST') leads.push(JSON.parse(body));
    if (isDown) return sendJson(response, 502, {});
    const reference = new URLSearchParams(url.split('?')[1]).get('reference');
    sendJson(response, 200, { leads: leads.filter((lead) => lead.reference === reference) });
  };
  const { url, run } = await setup(t, { respond });
  const marketing = new SluiceClient({ baseUrl: url, apiKey: (await run('"name":"campaigns"')).key });
  const references = Array.from({ length: 12 }, (_, index) => `lead-${index}`);

  const { batch_id } = await marketing.submitBatch({
    defaults: { upstream: 'crm', path: '/leads' },
    items: references.map((reference) => ({ idempotency_key: reference, body: { reference } })),
  });
  const batch = await marketing.waitForEnd(batch_id, { endOnStop: true });

  t.equal(batch.jobs.succeeded, references.length);
  t.strictSame(leads.map((lead) => lead.reference).sort(), references.sort());
});

t.test('an operator sets up two teams, finds the one that floods, stops only that one, and removes it', async (t) => {
  const { url, client, database, seen, variables, run } = await setup(t, { withQueue: true });
  const { key } = await run('"name":"campaigns"');
  variables.set('KEY', key).set('ID', '').set('ACCOUNT', '').set('BATCH', '');
  const marketing = new SluiceClient({ baseUrl: url, apiKey: key });
  const hrKey = await client.admin.apiKeys.create({ name: 'people', tenant: 'hr', scopes: ['submit', 'read'] });
  const hr = new SluiceClient({ baseUrl: url, apiKey: hrKey.key });
  const send = (team: SluiceClient, defaults: { upstream: string; queue: string }, ...paths: string[]) =>
    team.submitBatch({ defaults, items: paths.map((path) => ({ idempotency_key: path, path })) });
  const paths = () => seen.map((request) => request.url);

  await marketing.waitForEnd((await run('"lead-1"')).batch_id);
  await hr.waitForEnd((await send(hr, { upstream: 'payroll', queue: 'default' }, '/salaries')).batch_id);
  const foreign = await send(marketing, { upstream: 'payroll', queue: 'marketing' }, '/salaries').catch((e) => e);
  t.match(JSON.stringify(foreign), /tenant_not_allowed/);
  t.strictSame(paths(), ['/crm/leads', '/payroll/salaries']);

  await run('/pause');
  await client.admin.accounts.put('crm', 'brand-one', { tenant: 'marketing' });
  const ofTeam = { upstream: 'crm', queue: 'marketing', partition_key: 'brand-one' };
  const flood = await send(marketing, ofTeam, '/1', '/2', '/3');
  await eventually('the overview names the team', async () => {
    return (await run('/admin/overview')).tenants[0]?.name === 'marketing';
  });
  await hr.waitForEnd((await send(hr, { upstream: 'crm', queue: 'default' }, '/staff')).batch_id);
  t.strictSame(paths().slice(2), ['/crm/staff'], 'the other team goes on');

  variables.set('SINCE', new Date(Date.now() - 60_000).toISOString());
  t.equal((await run('TEAM=')).changed, 3);
  await run('{"tenants":["hr"]}');
  const excluded = await send(marketing, ofTeam, '/4').catch((e) => e);
  t.match(JSON.stringify(excluded), /tenant_not_allowed/);
  await client.admin.queues.resume('marketing');
  t.equal((await run('/v1/jobs/retry')).changed, 3);
  await marketing.waitForEnd(flood.batch_id);
  t.strictSame(paths().slice(3).sort(), ['/crm/1', '/crm/2', '/crm/3']);

  await run('/pause');
  await send(marketing, ofTeam, '/never');
  const digest = '0123456789ab';
  const record = { destination: digest, operation: digest, name: digest, header: [], state: digest, added: [] };
  await marketing.call('POST', '/v1/runs', { body: record });

  const keys = await run('api-keys?tenant', 'GET');
  t.equal(keys.items.length, 1);
  variables.set('ID', keys.items[0].id);
  await run('api-keys?tenant', 'DELETE');
  await t.rejects(marketing.me(), { status: 401 });
  const ofKey = (await run('api_key_id=', 'GET')).items;
  t.equal(ofKey.length, 5, 'the batches of the deleted key');
  variables.set('BATCH', ofKey[0].batch_id);
  t.match(await run('api_key_id='), strictly({ status: 'cancelled' }));
  t.match(await run('ALL='), strictly({ changed: 5, skipped: 0 }));
  t.match(await run('ALL='), strictly({ changed: 0, skipped: 0 }), 'the repeats come to an end');
  variables.set('ACCOUNT', (await run('accounts?tenant', 'GET')).items[0].partition_key);
  await run('accounts?tenant', 'DELETE');
  await client.admin.upstreams.patch('crm', { tenants: ['hr'] });
  await client.admin.upstreams.patch('ads', { tenants: [] });
  await run('/admin/rate-limits/marketing');
  await hr.waitForEnd((await send(hr, { upstream: 'crm', queue: 'default' }, '/later')).batch_id);
  t.strictSame(paths().slice(6), ['/crm/later']);

  // As if the times in "What remains of a tenant" had passed.
  await database.query(`update sluice.deleted_accounts set deleted_at = deleted_at - interval '2 days'`);
  for await (const _ of retentionRound(database, { retentionDays: 0, keyRetentionDays: 0 }, 100));
  // Other duties replace the snapshot, and remove a deleted limit when its window is empty.
  const passing = ['snapshots', 'rate_limits', 'rate_windows'];
  const lasting = async (text: string) => (await tablesWith(database, text)).filter((name) => !passing.includes(name));
  t.strictSame(await lasting('brand-one'), ['lanes']);
  const forEver = ['filed_definitions', 'lane_groups', 'lanes', 'pauses', 'result_feeds', 'run_records'];
  t.strictSame(await lasting('marketing'), forEver);
  const remains = section(readDocument('docs/reference/access.md'), '## What remains of a tenant');
  for (const kept of ['its lanes', 'its feed', 'spreadsheet runs', 'the names of the queues'])
    t.match(remains, new RegExp(`${kept}.*\\| for ever`));
});
