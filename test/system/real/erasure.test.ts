/** After an erasure, a dump by Debian's pg_dump has nothing of a customer whose data the API has repeated everywhere. */
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { deflateRawSync, gzipSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { eventually } from '../../support/eventually.ts';
import { type InstalledPostgres, useInstalledPostgres } from '../../support/installed-postgres.ts';
import { listen } from '../../support/listen.ts';
import { expectError } from '../../support/log.ts';
import { hasMarker, marker } from '../../support/marker.ts';
import { entry } from '../../support/packed-jobs.ts';
import { sendJson } from '../../support/recording-api.ts';
import { startService } from '../../support/service.ts';

const metadata = { customer: marker };

/** An item of the customer. The first segment of its path tells the API what to do. */
function own(key: string, action: string, fields: object = {}) {
  const request = { path: `/${action}/${marker}`, headers: { 'x-note': marker }, body: { note: marker, ref: key } };
  return { idempotency_key: key, label: marker, metadata, ...request, ...fields };
}

/** Two items that share a call, and so their path and headers. */
function pair(name: string) {
  const call = { upstream: 'bulk', path: `/bulk/${name}` };
  return [
    { ...call, idempotency_key: `other-${name}`, body: { inputs: [{ id: 'other' }] } },
    { ...call, idempotency_key: name, body: { inputs: [{ id: marker }] }, label: marker, metadata },
  ];
}

/** It repeats each request in the body and in a header. `waiting` has the responses to `/slow`. */
async function startEchoingApi(t: Test) {
  const waiting: Array<() => void> = [];
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const [, action, name] = request.url!.split(/[/?]/);
    const message = [request.url, request.headers['x-note'], body].join(' ');
    const note = hasMarker(message) ? marker : 'none';
    const send = (status: number, json: object = { message }, headers = {}) =>
      sendJson(response, status, json, { 'x-request-id': note, ...headers });
    if (action === 'lost' || action === 'orders') request.socket.destroy();
    else if (action === 'search') send(200, { orders: [{ ref: 'found', note: marker }] });
    else if (action === 'slow') waiting.push(() => send(503));
    else if (action === 'long') send(200, { message: message.repeat(100) });
    else if (action === 'suspect') send(200, { error: message });
    else if (action === '429') send(429, { message }, { 'retry-after': note });
    else if (name === 'listed') send(200, { results: JSON.parse(body).inputs });
    else send(name === 'refused' ? 404 : Number(action));
  });
  return { url: `http://127.0.0.1:${await listen(t, server)}`, waiting };
}

/** The columns of a dump that have the marker. */
async function markedColumns(server: InstalledPostgres): Promise<string[]> {
  const found = new Set<string>();
  let columns: string[] = [];
  for (const line of (await server.run('pg_dump')).split('\n')) {
    const [, table, names] = /^COPY \w+\.(\w+) \((.*)\) FROM/.exec(line) ?? [];
    if (names !== undefined) columns = names.split(', ').map((name) => `${table}.${name}`);
    for (const [nth, value] of line.split('\t').entries()) if (hasMarker(value)) found.add(columns[nth] ?? line);
  }
  return [...found].sort();
}

t.test('the search finds the marker in each form', async (t) => {
  for (const prefix of ['', 'a', 'ab']) {
    const bytes = Buffer.from(`${prefix}${marker}${' '.repeat(100)}`);
    const binary = [bytes, gzipSync(bytes), deflateRawSync(bytes)].map((each) => `\\x${each.toString('hex')}`);
    for (const form of [bytes.toString('base64'), ...binary]) t.ok(hasMarker(form), form);
  }
});

t.test("an erasure leaves no trace of one customer, and all of the others' data", async (t) => {
  const server = await useInstalledPostgres(t);
  expectError(t, /their lane stops/);
  const env = { SLUICE_CALLBACK_SECRET: `whsec_${randomBytes(32).toString('base64')}` };
  const { client } = await startService(t, { databaseUrl: server.connectionString, env });
  const api = await startEchoingApi(t);
  const lookup = { method: 'POST', path: '/orders/*', key: '/ref', get: '/search?ref={key}', list: '/orders' };
  const upstreams = {
    ...{ api: {}, stopped: {}, hook: {}, bulk: { packs: [entry] }, slow: { timeout_ms: 120_000 } },
    keyless: { idempotency_header: null },
    searched: { idempotency_header: null, lookups: [lookup] },
    throttled: { cooldown_s: 600 },
  };
  for (const [name, fields] of Object.entries(upstreams)) await client.putUpstream(name, api.url, fields);

  const later = { run_at: '2099-01-01T00:00:00Z' };
  const ordered = { upstream: 'keyless', ordering_key: 'record' };
  const byState = {
    succeeded: [
      ...['200', 'long', 'suspect'].map((action) => own(action, action)),
      own('binary', '200', { body: undefined, body_base64: btoa(marker) }),
      own('found', 'orders', { upstream: 'searched' }),
      ...pair('listed'),
      { idempotency_key: 'other', path: '/200/other', body: { note: 'stays' }, label: 'stays' },
    ],
    failed: [own('failed', '422'), ...pair('refused')],
    held: [own('held', 'lost', ordered)],
    ready: [
      own('blocked', '200', ordered),
      own('throttled', '429', { upstream: 'throttled' }),
      ...['stop-1', 'stop-2'].map((key) => own(key, '401', { upstream: 'stopped' })),
    ],
    expired: [own('expired', '200', { ...ordered, expires_at: new Date(Date.now() + 5_000).toISOString() })],
    scheduled: ['scheduled', 'cancelled', 'receipt'].map((key) => own(key, '200', later)),
    running: [own('running', 'slow', { upstream: 'slow' })],
  };
  const batch = await client.submit('api', Object.values(byState).flat());
  const ids = new Map(batch.items.map((item) => [item.idempotency_key, item.job_id!]));
  const job = (key: string) => client.getJob(ids.get(key)!);
  for (const [state, items] of Object.entries(byState)) {
    for (const { idempotency_key: key } of items)
      await eventually(`${key} to be ${state}`, async () => (await job(key)).state === state);
  }
  await client.cancelJob(ids.get('cancelled')!);
  await client.call('PUT', '/v1/receipts/receipt', { body: { status: 200, body: marker, note: marker } });
  await client.submitLines([JSON.stringify(own('streamed', '200', { upstream: 'api', ...later }))]).end();
  const conflict = await client.submit('api', [own('failed', '200')]);
  const callback = { upstream: 'hook', path: '/200', events: ['needs_action'] };
  const duplicate = await client.submit('stopped', [own('stop-1', '401')], { callback });
  for (const { batch_id } of [batch, conflict, duplicate])
    await client.putBatchFile(batch_id, new Blob([gzipSync(marker.repeat(9))]), { name: marker });
  const sent = await eventually('the callback', async () => {
    return (await client.call('GET', '/v1/jobs?upstream=hook&state=succeeded')).items[0];
  });
  t.ok(hasMarker(JSON.stringify((await client.getJob(sent.job_id)).body)), 'the callback quotes the stop');
  await eventually('a snapshot', async () => hasMarker(JSON.stringify(await client.call('GET', '/admin/overview'))));
  const filled = `answers.body attempts.excerpt attempts.headers attempts.message batch_files.bytes batch_files.settings
    done_jobs.message done_jobs.suspect jobs.body jobs.headers jobs.label jobs.metadata jobs.path receipts.excerpt receipts.note
    reconciliations.excerpt reconciliations.headers snapshots.body stops.message stored_items.label targets.header`;
  t.strictSame(await markedColumns(server), filled.split(/\s+/));

  const [other, feed] = [await job('other'), await client.call('GET', '/v1/results')];
  const total = await client.eraseJobs({ metadata }, { onProgress: () => api.waiting.pop()?.() });
  t.hasStrict(total, { changed: 19, skipped: 0 });
  t.strictSame(await markedColumns(server), []);

  const { state, attempts } = await job('running');
  t.strictSame([state, attempts.length], ['cancelled', 1]);
  t.strictSame(await job('other'), other);
  const body = { inputs: [{ id: 'other' }] };
  t.hasStrict(await job('other-listed'), { body, response: { excerpt: '{"id":"other"}' } });
  t.hasStrict(await job('other-refused'), { body, response: { status: 404 }, dismissed_at: null });
  const rest = await client.call('GET', `/v1/results?cursor=${feed.next_cursor}`);
  const keysOf = (items) => [...new Set(items.map((item) => item.idempotency_key))].sort();
  const all = [...ids.keys(), 'streamed'].sort();
  t.strictSame(keysOf([...feed.items, ...rest.items]), all, 'a reader of the feed misses nothing');
  const { items } = await client.call('GET', '/v1/results');
  t.strictSame(keysOf(items), all, 'neither does a new reader');
  t.strictSame(keysOf(items.filter((item) => item.erased_at === null)), ['other', 'other-listed', 'other-refused']);
});

t.test('a start with SLUICE_ERASE_AFTER_DAYS erases', async (t) => {
  const server = await useInstalledPostgres(t);
  const start = (env) => startService(t, { databaseUrl: server.connectionString, env });
  const { client } = await start({ SLUICE_ROLES: 'api' });
  await client.putUpstream('api', (await startEchoingApi(t)).url);
  await client.cancelBatch((await client.submit('api', [own('old', '200')])).batch_id);
  const service = await start({ SLUICE_ERASE_AFTER_DAYS: '0' });
  t.hasStrict(await service.waitForLine(({ msg }) => msg === 'past SLUICE_ERASE_AFTER_DAYS: erased'), { jobs: 1 });
  t.strictSame(await markedColumns(server), []);
});
