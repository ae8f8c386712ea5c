/**
 * No request leaves for a tenant that an upstream excludes. The test walks the OpenAPI document, so a new route fails it until
 * `requests` says how to call that route.
 */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { scopes } from '../../../../src/system/access.ts';
import { useApiWithKeys } from '../../../support/api-with-keys.ts';
import { TestClient } from '../../../support/client.ts';
import { useComposedService } from '../../../support/composed-service.ts';
import { eventually } from '../../../support/eventually.ts';
import { strictly } from '../../../support/patterns.ts';

const document = JSON.parse(readFileSync(new URL('../../../../openapi/openapi.json', import.meta.url), 'utf8'));
const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, operation]) => ({ ...operation, path, method: method.toUpperCase() })),
);
const upstreams = ['payroll', 'ledger', 'shops'];
const item = (id, path, more = {}) => ({ idempotency_key: id, upstream: 'payroll', path, body: { id }, ...more });
const packed = (id) => item(id, '/bulk', { body: { records: [{ id }] } });
const batchOf = (...items) => ({ defaults: { method: 'POST' }, items });
const callback = { upstream: 'payroll', path: '/hook' };

async function setup(t) {
  const secrets = { SLUICE_CALLBACK_SECRET: `whsec_${'A'.repeat(32)}` };
  const { url, client: operator, database } = await useComposedService(t, {}, secrets);
  const api = await useApiWithKeys(t);
  const patient = { outage: null, pace: 'off', retry: { max_attempts: 1000, base_ms: 50, cap_ms: 100 } };
  await operator.putUpstream('payroll', api.url, {
    tenants: ['*'],
    ...patient,
    gateway: true,
    rewrite_urls: false,
    rules: [
      { status: 418, then: 'hold' },
      {
        status: 202,
        then: 'follow',
        follow: { get: '/task/{/id}', every_s: 1, rules: [{ body: { '/status': 'done' }, then: 'success' }] },
      },
    ],
    packs: [
      {
        method: 'POST',
        path: '/bulk',
        items: '/records',
        max_items: 10,
        key: '/id',
        results: [{ list: '/results', key: '/id', then: 'success' }],
      },
    ],
  });
  await operator.putUpstream('ledger', api.url, {
    tenants: ['*'],
    ...patient,
    idempotency_header: null,
    cooldown_s: 0.5,
    lookups: [{ method: 'POST', path: '/loses', key: '/id', get: '/search?id={key}', list: '', record_key: '/id' }],
  });
  await operator.putUpstream('shops', api.url, { tenants: ['*'], accounts: 'required', account_origins: [api.url] });
  const wish = { name: 'marketing', tenant: 'marketing', scopes: scopes.filter((scope) => scope !== 'admin') };
  const { key } = await operator.admin.apiKeys.create(wish);
  const tenant = new TestClient(url, key);
  const jobs = async () => (await tenant.call('GET', '/v1/jobs')).items;
  return {
    ...{ url, api, key, tenant, operator, database, jobs },
    submit: (body) => tenant.call('POST', '/v1/batches', { body }),
    allow: (tenants) =>
      Promise.all(upstreams.map((name) => operator.call('PATCH', `/admin/upstreams/${name}`, { body: { tenants } }))),
    untilAtRest: () =>
      eventually('the next state', async () =>
        (await jobs()).every(({ state }) => !['scheduled', 'ready', 'running'].includes(state)),
      ),
    byKey: async (show) => Object.fromEntries((await jobs()).map((job) => [job.idempotency_key, show(job)])),
  };
}

t.test('an excluded tenant tries each operation, and the API sees no request', async (t) => {
  const { url, api, key, tenant, operator, submit, allow, untilAtRest, byKey } = await setup(t);
  await tenant.call('PUT', '/v1/upstreams/shops/accounts/shop', { body: {} });
  const troubled = [
    item('failed', '/refuses'),
    item('held', '/holds'),
    item('scheduled', '/loses'),
    item('followed', '/accepts'),
    item('looked-up', '/loses', { upstream: 'ledger' }),
    item('of-account', '/loses', { upstream: 'shops', partition_key: 'shop' }),
    ...['packed-1', 'packed-2'].map(packed),
  ];
  const batch = await submit({ ...batchOf(...troubled), callback });
  await submit({ ...batchOf(item('spare-1', '/refuses'), item('spare-2', '/refuses')), correlation_id: 'spare' });
  await eventually('the next state', async () => {
    const [states, { requests }] = [await byKey((job) => job.state), api];
    const areAsked = ['GET /task/1', 'GET /search?id=looked-up'].every((request) => requests.includes(request));
    const haveEnded = ['failed', 'spare-1', 'spare-2'].every((name) => states[name] === 'failed');
    return areAsked && haveEnded && states.held === 'held' && Object.keys(api.effects).length === 6;
  });

  await allow(['payroll']);
  await untilAtRest();
  api.requests.length = 0;
  api.isWell = true;
  const inDoubt = ['held', 'tenant_not_allowed', true];
  t.match(
    await byKey((job) => [job.state, job.reason, job.in_doubt]),
    strictly({
      scheduled: inDoubt,
      followed: inDoubt,
      'looked-up': inDoubt,
      'of-account': inDoubt,
      'packed-1': inDoubt,
      'packed-2': inDoubt,
    }),
  );

  const filter = { correlation_id: 'spare' };
  const all = { filter: { upstream: 'payroll' } };
  const hash = '5c1d07e94b22';
  const receipt = { status: 201 };
  const refused = { status: 403, code: 'tenant_not_allowed' };
  /** `status`: default 2xx or 409, which the state of a job can cause. */
  const requests = {
    getUpstreamAliases: refused,
    listOwnAccounts: refused,
    getOwnAccount: refused,
    putOwnAccount: { ...refused, body: {} },
    patchOwnAccount: { ...refused, body: {} },
    deleteOwnAccount: refused,
    liveGet: refused,
    liveDelete: refused,
    livePost: { ...refused, body: {} },
    livePut: { ...refused, body: {} },
    livePatch: { ...refused, body: {} },
    submitBatch: { body: batchOf(item('new', '/works')) },
    retryBatch: { body: {} },
    dismissBatch: { body: {} },
    judgeBatch: { body: {} },
    getMetrics: { status: 403 },
    getBatchFile: { status: 404 },
    putBatchFile: { body: 'id\n', type: 'application/octet-stream' },
    retryJob: { body: {} },
    dismissJob: { body: {} },
    getAnswer: { status: [200, 404, 409] },
    cancelJobs: { body: all },
    retryJobs: { body: { filter: { ...all.filter, state: 'cancelled' } } },
    dismissJobs: { body: { filter } },
    eraseJobs: { body: { filter: { idempotency_key: 'spare-2' } } },
    getReceipt: { query: '?key=spare-1' },
    putReceipt: { query: '?key=spare-1', body: receipt },
    putReceiptByPath: { body: receipt },
    lookUpReceipts: { body: { keys: ['scheduled'] } },
    listCalls: { query: '?upstream=payroll&key_prefix=packed' },
    recordRun: { body: { destination: hash, operation: hash, name: hash, header: [hash], state: hash, added: [] } },
  };
  const jobIds = batch.items.map(({ job_id }) => job_id);
  // Only the retry of a single job takes a dismissed one. The pause lets the jobs of the pack return together.
  const pause = () => operator.call('POST', '/admin/queues/default/pause');
  const retryAll = async () => {
    for (const id of jobIds) await tenant.send('POST', `/v1/jobs/${id}/retry`);
    await operator.call('POST', '/admin/queues/default/resume');
    await untilAtRest();
  };
  for (const { operationId, method, path, requestBody } of operations) {
    const isAdmin = path.startsWith('/admin');
    const { body, type, query = '', status, code } = isAdmin ? { status: 403 } : (requests[operationId] ?? {});
    const movesJobs = method !== 'GET' && !isAdmin && code === undefined;
    if (movesJobs) await pause();
    if (!isAdmin && requestBody !== undefined) t.not(body, undefined, `the test has a body for ${operationId}`);
    for (const job_id of path.includes('{job_id}') ? jobIds : ['']) {
      const name = path.includes('/accounts') ? 'shops' : 'payroll';
      const places = { name, upstream: name, partition_key: 'shop', batch_id: batch.batch_id, job_id, key: 'spare-1' };
      const response = await fetch(url + path.replace(/{(\w+)}/g, (_, place) => places[place] ?? 'works') + query, {
        method,
        headers: { authorization: `Bearer ${key}`, ...(body && { 'content-type': type ?? 'application/json' }) },
        body: type ? body : body && JSON.stringify(body),
      });
      const isEndless = response.headers.get('content-type')?.includes('event-stream');
      const text = isEndless ? await response.body!.cancel() : await response.text();
      const expected = [status ?? [200, 201, 202, 204, 409]].flat();
      t.ok(expected.includes(response.status), `${operationId}: ${response.status}`, { text });
      if (code !== undefined) t.equal(JSON.parse(text!).code, code, operationId);
    }
    // A cancel or a dismissal must not leave the later operations without jobs to move.
    if (movesJobs) await retryAll();
    t.strictSame(api.requests, [], `no request after ${operationId}`);
  }

  await allow(['payroll', 'marketing']);
  await pause();
  await retryAll();
  t.hasStrict(
    await byKey((job) => job.state),
    Object.fromEntries(troubled.map(({ idempotency_key }) => [idempotency_key, 'succeeded'])),
  );
  t.strictSame(api.effects, Object.fromEntries(troubled.map(({ idempotency_key }) => [idempotency_key, 1])));
  t.notOk(api.requests.includes('POST /accepts'), 'the followed job only polls');
});

t.test('items, callbacks and a due callback are refused with one code', async (t) => {
  const { url, key, api, tenant, operator, submit, allow, untilAtRest } = await setup(t);
  await operator.putUpstream('open', api.url, { tenants: ['*'] });
  await operator.call('POST', '/admin/upstreams/open/pause');
  const open = batchOf(item('open', '/works', { upstream: 'open' }));
  const { batch_id } = await submit({ ...open, callback });
  await allow(['hr']);
  const message = /^the tenant marketing may not call the upstream \w+; (?!.*\bhr\b)/;
  const errors = [{ pointer: '/items/0/upstream', code: 'tenant_not_allowed', message }];
  const body = batchOf(item('a', '/works', { upstream: 'shops', partition_key: 'none' }), open.items[0]);
  for (const path of ['/v1/batches', '/v1/batches?dry_run=true']) {
    const { items } = await tenant.call('POST', path, { body });
    t.match(items, strictly([{ verdict: 'rejected', errors }, { verdict: 'duplicate' }]), path);
    const response = await tenant.send('POST', path, { body: { ...open, callback } });
    t.match(response, strictly({ status: 400, body: { errors: [{ code: 'tenant_not_allowed', message }] } }));
  }
  for (const query of ['', '?callback_upstream=payroll&callback_path=/hook']) {
    const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/x-ndjson' };
    const line = `${JSON.stringify(item('line', '/works', { method: 'POST' }))}\n`;
    t.match(
      await (await fetch(`${url}/v1/batches${query}`, { method: 'POST', headers, body: line })).text(),
      /tenant_not_allowed/,
    );
  }
  t.hasStrict(
    await operator.submit('payroll', [{ idempotency_key: 'b' }]),
    { items: [{ verdict: 'rejected' }] },
    'the admin key',
  );

  await operator.call('POST', '/admin/upstreams/open/resume');
  await eventually('the next state', async () => 'unsent_callbacks' in (await tenant.batch(batch_id)));
  t.hasStrict(await tenant.batch(batch_id), { unsent_callbacks: [{ code: 'tenant_not_allowed' }] });
  await untilAtRest();
  t.strictSame(api.requests, ['POST /works']);
});

t.test('at the gateway, the upstream in the URL decides, also for a call that has waited', async (t) => {
  const { url, key, api, operator, database, allow } = await setup(t);
  await operator.call('PATCH', '/admin/upstreams/payroll', {
    body: { routes: [{ path: '/routed', upstream: 'ledger' }] },
  });
  const call = (path) =>
    fetch(`${url}/gateway/payroll${path}`, { headers: { authorization: `Bearer ${key}`, 'sluice-wait': '100' } });
  await operator.call('PATCH', '/admin/upstreams/ledger', { body: { tenants: [] } });
  t.equal((await call('/routed')).status, 200);

  await operator.putRateLimit('slow', { limit: 1, per: 90, upstreams: ['payroll'] });
  t.equal((await call('/first')).status, 200);
  const waiting = call('/second');
  await eventually(
    'the next state',
    async () =>
      (
        await database.query(
          `select from sluice.ready_jobs r join sluice.jobs j on j.id = r.job_id where j.tenant = 'marketing/live'`,
        )
      ).length > 0,
  );
  await allow([]);
  await operator.call('DELETE', '/admin/rate-limits/slow');
  t.hasStrict(await (await waiting).json(), { status: 403, code: 'tenant_not_allowed' });
  t.strictSame(api.requests, ['GET /routed', 'GET /first']);
});

t.test('the retry of a job that was held for its tenant is no decision to risk a double', async (t) => {
  const { api, tenant, operator, submit, allow, untilAtRest, byKey } = await setup(t);
  const { items } = await submit(batchOf(item('forgotten', '/loses'), packed('packed-1'), packed('packed-2')));
  await eventually('the next state', async () => Object.keys(api.effects).length === 3);
  await allow([]);
  await untilAtRest();
  api.requests.length = 0;
  api.isWell = true;
  await allow(['marketing']);
  await tenant.call('POST', `/v1/jobs/${items[1].job_id}/retry`);
  await untilAtRest();
  await operator.call('PATCH', '/admin/upstreams/payroll', { body: { key_ttl_s: 1 } });
  await eventually(
    'the next state',
    async () => Date.now() - Date.parse((await tenant.job(items[0].job_id)).attempts[0]!.started_at) > 1500,
  );
  await tenant.call('POST', `/v1/jobs/${items[0].job_id}/retry`);
  await untilAtRest();
  t.strictSame(api.requests, [], 'neither half a pack, nor a call whose key the API may have forgotten');
  t.hasStrict(await byKey((job) => job.reason), { forgotten: 'outcome_unknown', 'packed-1': 'outcome_unknown' });
});
