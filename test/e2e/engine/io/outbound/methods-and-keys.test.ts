/** `method` in a rule and `key_format`, from the definition to the requests that an API receives. */
import { createHash } from 'node:crypto';
import t from 'tap';
import type { Item } from '../../../../support/client.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { hangMs } from '../../../../support/eventually.ts';
import { startService } from '../../../../support/service.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { useUpstream } from '../../../../support/upstream.ts';

const { client } = await startService(thisFile, { databaseUrl: (await createTestDatabase(thisFile)).connectionString });
const upstream = await useUpstream(thisFile, {
  rules: [
    { path: '/gone', answer: { status: 404 } },
    { path: '/odd', answer: { body: '{"ok":false}' } },
    { path: '/busy', answer: { status: 400, body: '{"busy":true}' } },
    { path: '/later', answer: { status: 500, headers: [['Retry-After', '600']] } },
    { path: '/exports', answer: { status: 202, body: '{"id":"t1"}' } },
    { path: '/tasks/t1', answer: { body: '{"result":"r"}' } },
  ],
});
const packs = [{ method: 'PUT', path: '/gone', items: '', max_items: 2, unlisted: 'success' }];
const packed = [1, 2].map((n) => ({ method: 'PUT', path: '/gone', body: [n] }));
const byMethod = (path: string, ...methods: string[]) => methods.map((method) => ({ method, path }));
const patch = (name: string, body: object) => client.call('PATCH', `/admin/upstreams/${name}`, { body });
const lastKey = () => upstream.log.requests.at(-1)!.key;

async function run(name: string, definition: object, items: readonly Item[]) {
  await client.putUpstream(name, upstream.url, definition);
  const batch = await client.submit(
    name,
    items.map((item, at) => ({ idempotency_key: `${name}-${at}`, ...item })),
  );
  const read = async () => {
    await client.waitForBatch(batch.batch_id);
    return Promise.all(batch.items.map(({ job_id }) => client.job(job_id!)));
  };
  return { batchPath: `/v1/batches/${batch.batch_id}`, jobs: await read(), read };
}

t.test('a rule decides only for its methods, and keeps its index', async (t) => {
  const rules = [
    { method: 'DELETE', status: 404, then: 'success' },
    { method: ['GET', 'PATCH'], status: 404, then: 'fail' },
  ];
  const { jobs } = await run('calls', { rules }, byMethod('/gone', 'DELETE', 'PATCH', 'PUT'));
  t.has(jobs, [
    { state: 'succeeded', attempts: [{ rule: 0 }] },
    { state: 'failed', attempts: [{ rule: 1 }] },
    { state: 'failed', attempts: [{ rule: null }] },
  ]);
});

t.test('a pack has its own method', async (t) => {
  const rules = ['POST', 'PUT'].map((method) => ({ method, status: 404, then: 'fail' }));
  const { jobs } = await run('packs', { rules, packs }, packed);
  t.has(jobs[0]!.attempts[0], { pack_size: 2, rule: 1 });
});

t.test('a `follow` rule is chosen by the call, and its poll is a GET', async (t) => {
  const following = (method: string, then: string) => {
    return {
      method,
      status: 202,
      then: 'follow',
      follow: { get: '/tasks/{/id}', rules: [{ status: 200, then }, { then: 'success' }] },
    };
  };
  const rules = [following('PUT', 'fail'), following('POST', 'success'), { method: 'POST', status: 200, then: 'fail' }];
  const { jobs } = await run('follows', { rules }, byMethod('/exports', 'PUT', 'POST', 'DELETE'));
  t.has(jobs, [
    { state: 'failed' },
    { state: 'succeeded', response: { status: 200 } },
    { state: 'succeeded', response: { status: 202 } },
  ]);
});

t.test('a live call is repeated only by a rule for its method', async (t) => {
  const rules = [{ method: 'PUT', body: { '/busy': true }, then: 'throttle' }];
  await client.putUpstream('live', upstream.url, {
    gateway: true,
    rewrite_urls: false,
    pace: 'off',
    rules,
    retry: { max_throttles: 1 },
  });
  for (const [method, calls] of [
    ['POST', 1],
    ['PUT', 2],
  ] as const) {
    const before = upstream.log.requests.length;
    await client.send(method, '/gateway/live/busy', { body: {} });
    t.equal(upstream.log.requests.length - before, calls, method);
  }
});

t.test('a new judgement reads the method', async (t) => {
  const { batchPath, read } = await run('judged', {}, byMethod('/odd', 'GET', 'PUT'));
  const countSuspects = async (method: string | string[], then: string) => {
    await patch('judged', { rules: [{ method, body: { '/ok': false }, then }] });
    return (await client.call<{ suspects: unknown[] }>('GET', `${batchPath}/failures`)).suspects.length;
  };
  t.equal(await countSuspects(['GET', 'PUT'], 'success'), 0);
  t.equal(await countSuspects('GET', 'success'), 1, 'the PUT is still suspect');
  t.equal(await countSuspects('GET', 'fail'), 1);
  await client.call('POST', `${batchPath}/judge`, { body: {} });
  t.has(await read(), [{ state: 'failed' }, { state: 'succeeded' }]);
});

t.test('a job, its fresh key and a pack have the UUID that the job shows', async (t) => {
  const definition = { key_format: 'uuid', gateway: true, rewrite_urls: false };
  const { jobs, read } = await run('uuids', definition, [{ idempotency_key: 'abc', path: '/gone' }]);
  // The SHA-256 of "abc" begins with ba7816bf 8f01cfea 414140de 5dae2223 (FIPS 180-2).
  const first = 'ba7816bf-8f01-4fea-8141-40de5dae2223';
  t.equal(lastKey(), first);
  t.has(jobs, [{ outbound_key: first }]);

  await client.call('POST', `/v1/jobs/${jobs[0]!.job_id}/retry`, { body: { fresh_key: true } });
  t.has(await read(), [{ outbound_key: lastKey() }]);
  t.not(lastKey(), first);

  await client.send('POST', '/gateway/uuids/any', { body: {}, headers: { 'idempotency-key': 'own' } });
  t.equal(lastKey(), 'own', 'a live call keeps its key');
  await patch('uuids', { key_format: null });
  t.notOk('outbound_key' in (await read())[0]!);

  const path = '/bulk';
  const pack = await run(
    'bulk',
    { ...definition, packs: [{ ...packs[0], path }] },
    packed.map((item) => ({ ...item, path })),
  );
  t.has(pack.jobs, [{ outbound_key: lastKey() }, { outbound_key: lastKey() }]);
  const { attempts } = await client.getJob(pack.jobs[0]!.job_id);
  const digest = createHash('sha256').update(`sluice-pack-${attempts[0]!.pack_id}`).digest('hex');
  t.equal(lastKey()!.slice(0, 9), `${digest.slice(0, 8)}-`);
});

for (const [from, to] of [
  [null, 'uuid'],
  ['uuid', null],
]) {
  t.test(`a change of key_format to ${to} holds a job that was sent`, async (t) => {
    const name = `to-${to}`;
    await client.putUpstream(name, upstream.url, { key_format: from });
    const jobId = (await client.submit(name, [{ idempotency_key: name, path: '/later' }])).items[0]!.job_id!;
    await client.waitForJob(jobId, hangMs, ({ state }) => state === 'scheduled');
    await patch(name, { key_format: from, timeout_ms: 9_000 });
    t.has(await client.job(jobId), { state: 'scheduled' }, 'the same value does not');
    await patch(name, { key_format: to });
    t.has(await client.job(jobId), { state: 'held', reason: 'upstream_changed' });
    t.equal('key_format' in (await client.admin.upstreams.get(name)), to !== null);
  });
}

t.test('wrong definitions are refused', async (t) => {
  const put = (fields: object) => client.putUpstream('wrong', upstream.url, fields);
  await t.rejects(put({ key_format: 'ulid' }), /key_format.*uuid/);
  await t.rejects(put({ key_format: 'uuid', idempotency_header: null }), /key_format.*needs an/);
  for (const method of ['delete', [], ['GET', 7]])
    await t.rejects(put({ rules: [{ method, then: 'fail' }] }), /rules\/0\/method/);
});
