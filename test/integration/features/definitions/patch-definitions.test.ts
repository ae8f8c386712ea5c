/** A PATCH changes only what it names, and no change ends a pause in silence. */

import { randomBytes } from 'node:crypto';
import t, { type Test } from 'tap';
import { Vault } from '../../../../src/engine/decisions/credentials/vault.ts';
import { openCredentials } from '../../../../src/engine/io/credentials/store-credentials.ts';
import { readCredentialStates } from '../../../../src/engine/io/definitions/credential-states.ts';
import { applyConfigFile } from '../../../../src/features/config-file/apply-config-file.ts';
import { createTestApp } from '../../../support/app.ts';
import { definitionDependencies } from '../../../support/definitions.ts';
import { testLogger } from '../../../support/log.ts';
import { backsOff, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { withKeys } from '../../../support/with-keys.ts';

const api = '/admin/upstreams/api';
const base_url = 'https://api.example.test';
const credentials = { type: 'header', name: 'x-key', value: 'old' };

async function setup(t: Test) {
  const store = await useOrderedJobs(t);
  const vault = new Vault([randomBytes(32)]);
  const service = await createTestApp(t, store.database, { vault });
  const call = async (method: 'GET' | 'PUT' | 'POST' | 'PATCH', url: string, body?: unknown, type = 'json') => {
    const sent = { payload: JSON.stringify(body), headers: { 'content-type': `application/${type}` } };
    return (await service.app.inject({ method, url, ...(body !== undefined && sent) })).json();
  };
  return {
    ...store,
    call,
    service,
    patch: (body: unknown, url = api) => call('PATCH', url, body, 'merge-patch+json'),
    async storedCredentials() {
      const place = { upstream: 'api', partitionKey: '' };
      const [state] = await readCredentialStates(store.database, [place]);
      return state && openCredentials(vault, state.sealed, place);
    },
  };
}

t.test('a patch keeps all that it does not name', async (t) => {
  const { call, patch, storedCredentials } = await setup(t);
  const fields = { headers: { a: 'Bearer ${API_KEY}', b: '2' }, retry: { max_attempts: 9, for_s: 60 } };
  await call('PUT', api, {
    ...withKeys,
    base_url,
    ...fields,
    rules: [{ status: 402, then: 'stop', probe_s: 60 }],
    credentials,
  });
  const paused = await call('POST', `${api}/pause`, { reason: 'a migration' });
  const renewed = await patch({ credentials: { value: 'new' } });
  const version = { ...paused.credentials, version: 2 };
  t.strictSame(renewed, { ...paused, credentials: version, updated_at: renewed.updated_at });

  const changed = await call('PATCH', api, { headers: { b: null }, retry: { max_attempts: null }, timeout_ms: 5 });
  t.strictSame(changed, {
    ...renewed,
    headers: { a: fields.headers.a },
    retry: { ...paused.retry, max_attempts: null },
    timeout_ms: 5,
    updated_at: changed.updated_at,
  });
  t.strictSame(await storedCredentials(), { ...credentials, value: 'new' });
  t.equal((await patch({ credentials: null })).credentials, null);

  await t.test('null is stored where it is a value, and restores the default elsewhere', async (t) => {
    const off = { idempotency_header: null, outage: null };
    t.hasStrict(await patch({ ...off, timeout_ms: null }), { ...off, timeout_ms: 15_000 });
    t.hasStrict(await patch({}), off);
    t.strictSame((await patch({ outage: { failures: null } })).outage, paused.outage);
  });

  await t.test('a refused patch changes nothing', async (t) => {
    const before = await call('GET', api);
    for (const [body, pointer] of [
      [{ base_url: null }, '/base_url'],
      [{ timeout_ms: 7, pasued: null }, '/pasued'],
      [{ headers: { c: '${OTHER}' } }, '/headers/c'],
      [{ credentials: { type: 'bearer' } }, '/credentials/token'],
      [{ name: 'other' }, '/name'],
      [{ headers: { A: 'the name differs only in case' } }, '/headers/A'],
    ] as const) {
      t.hasStrict(await patch(body), { code: 'invalid_definition', errors: [{ pointer }] }, JSON.stringify(body));
    }
    for (const body of [undefined, null, []]) t.equal((await patch(body)).code, 'invalid_definition');
    t.equal((await patch({ base_url }, '/admin/upstreams/new')).code, 'not_found');
    t.equal((await call('PUT', api, { base_url }, 'merge-patch+json')).status, 415);
    t.strictSame(await call('GET', api), before);
  });

  await t.test('concurrent patches and a pause lose nothing', async (t) => {
    await call('POST', `${api}/resume`);
    const headers = { c: '1', d: '2', e: '3' };
    const patches = Object.entries(headers).map(([name, value]) => patch({ headers: { [name]: value } }));
    await Promise.all([...patches, call('POST', `${api}/pause`)]);
    t.hasStrict(await call('GET', api), { headers, paused: true });
  });
});

t.test('a patch has the effects of a PUT', async (t) => {
  const { database, add, work, job, call, patch } = await setup(t);
  await add(update('a1'));
  await work(backsOff);
  await patch({ timeout_ms: 5 });
  t.equal((await job('a1')).state, 'scheduled');
  await patch({ base_url: 'https://new.example.test' });
  t.hasStrict(await job('a1'), { state: 'held', reason: 'upstream_changed' });

  const start = (timeout_ms: number) =>
    applyConfigFile(definitionDependencies(database), {
      upstreams: { filed: { base_url, idempotency_header: null, timeout_ms } },
    });
  await start(1);
  await patch({ timeout_ms: 2 }, '/admin/upstreams/filed');
  await start(1);
  t.equal((await call('GET', '/admin/upstreams/filed')).timeout_ms, 2, 'the file does not undo it');
});

t.test('a change that ends a pause says so', async (t) => {
  const { database, call, patch, service } = await setup(t);
  const isEnd = ({ msg }: { msg?: unknown }) => msg === 'a new definition has ended a pause';
  for (const [path, body] of [
    [api, { base_url, idempotency_header: null }],
    ['/admin/queues/default', {}],
  ] as const) {
    await call('POST', `${path}/pause`);
    t.hasStrict(await patch({}, path), { paused: true, warnings: undefined });
    t.hasStrict(await call('PUT', path, { ...body, paused: true }), { paused: true, warnings: undefined });
    const ended = await call('PUT', path, { ...body, paused: false });
    t.equal(ended.paused, false);
    t.match(ended.warnings[0], /has ended the pause/);
    t.hasStrict(await call('PUT', path, ended), { paused: false, warnings: undefined }, 'a PUT takes its response');
  }
  t.hasStrict(service.logLines().filter(isEnd), [{ upstream: 'api' }, { queue: 'default' }]);
  t.equal(service.logLines().filter(isEnd).length, 2);

  await call('POST', '/admin/queues/default/pause');
  const lines: object[] = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(JSON.parse(line)) });
  await applyConfigFile(
    { ...definitionDependencies(database), logger },
    { revision: 9, queues: { default: { paused: false } } },
  );
  t.hasStrict(lines.filter(isEnd), [{ queue: 'default', by: 'config file' }]);
});
