/**
 * What ordinary clients write by default. client-requests.ndjson has the content headers and the bodies that real programs
 * have sent: PHP's streams, Python's requests, Ruby's Net::HTTP, axios and Go's net/http.
 */
import { readFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { planCalls } from '../../../src/clients/spreadsheet/calls/plan-calls.ts';
import { defaults, type Problem, useIntake } from '../../support/intake.ts';
import { bytesOf } from '../../support/table-plan.ts';

const form = { 'content-type': 'application/x-www-form-urlencoded' };
const json = { 'content-type': 'application/json' };
const lines = { 'content-type': 'application/x-ndjson' };
const item = { idempotency_key: 'k', ...defaults };

t.test('five clients declare an API, submit, poll, pause, retry and cancel', async (t) => {
  const { app, get } = await useIntake(t);
  const recorded = readFileSync(new URL('client-requests.ndjson', import.meta.url), 'utf8');
  let batchId = '';
  for (const line of recorded.trim().split('\n')) {
    const { client, ...sent } = JSON.parse(line.replace('BATCH', batchId));
    const response = await app.app.inject(sent);
    t.ok(response.statusCode < 300, `${client}: ${sent.url}`, { body: response.body });
    if (sent.url !== '/v1/batches') continue;
    batchId = response.json().batch_id;
    const job = await get<{ run_at: string }>(`/v1/jobs/${response.json().items[0].job_id}`);
    t.equal(job.body.run_at, '2099-01-01T08:00:00.000Z', client);
  }
  t.equal((await get<{ items: unknown[] }>('/v1/jobs?state=cancelled')).body.items.length, 5);
});

t.test('an empty body may have any type, and a body that cannot be read gets its cause', async (t) => {
  const intake = await useIntake(t);
  const origin = await intake.app.app.listen({ host: '127.0.0.1', port: 0 });
  const post = async (path: string, headers: Record<string, string>, body?: string | Buffer) => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(origin + path, { method: 'POST', headers, agent: false }, resolve)
        .on('error', reject)
        .end(body);
    });
    return `${response.statusCode} ${await text(response)}`;
  };
  const pause = '/admin/upstreams/api/pause';
  const gzip = { 'content-encoding': 'gzip' };
  for (const framing of [{}, { 'transfer-encoding': 'chunked' }] as Array<Record<string, string>>) {
    for (const type of [form['content-type'], 'text/plain; charset=ISO-8859-1', 'nonsense', 'application/json']) {
      t.match(await post(pause, { ...framing, 'content-type': type, origin }), /^200 .*"paused":true/, type);
    }
    t.match(await post(pause, { ...framing, ...json, ...gzip }), /^200/);
    t.match(await post(pause, { ...framing, ...form }, 'a=1'), /^415/);
    t.match(await post(pause, { ...framing, ...form, origin: 'http://localhost:1' }), /^415/);
    t.match(await post(pause, { ...framing, ...form, 'sec-fetch-site': 'same-site' }), /^415/);
    for (const [type, value] of [
      [json, { items: [item] }],
      [lines, item],
    ] as const) {
      const body = JSON.stringify(value);
      const submit = (bytes: string | Buffer, more = {}) =>
        post('/v1/batches', { ...framing, ...type, ...more }, bytes);
      t.match(await submit(gzipSync(body), gzip), /^415 .*Content-Encoding: gzip\); send it uncompressed"/);
      t.match(await submit(gzipSync(body)), /compressed with gzip/);
      t.match(await submit(body, gzip), /^202 .*"job_id"/, 'a proxy has unpacked it');
      t.match(await submit(`\ufeff${body}`), /^202 .*"job_id"/);
      for (const mark of ['', '\ufeff']) t.match(await submit(Buffer.from(mark + body, 'utf16le')), /UTF-16/);
    }
  }
});

t.test('a habit makes the same job as the usual form, and widens nothing', async (t) => {
  const { app, get, post, submit } = await useIntake(t);
  const body = { headers: [], queue: null, run_at: '2099-01-01 08:00:00 UTC' };
  const loose = { ...item, body, headers: [], costs: [], metadata: [], run_at: '2099-01-01 02:30:00 -0530' };
  const batch = JSON.stringify({ queue: null, derive_keys: null, defaults: [], items: [loose] });
  // A thread reads a batch of this size.
  const [first] = (await post(`\ufeff${batch}${' '.repeat(200_000)}`)).body.items;
  const { body: job } = await get<{ metadata: unknown }>(`/v1/jobs/${first!.job_id}`);
  t.strictSame(job.metadata, {});
  t.ok(JSON.stringify(job).includes(JSON.stringify(body)), 'the body is unchanged');
  for (const run_at of ['2099-01-01T08:00:00Z', '2099-01-01 10:00:00+02', '2099-01-01 08:00:00 UTC']) {
    const [again] = await submit([{ ...item, body, headers: {}, costs: {}, metadata: {}, run_at }], { defaults: null });
    t.equal(again!.verdict, 'duplicate');
    t.notOk('ignored' in again!, run_at);
    t.equal((await get(`/v1/jobs?since=${encodeURIComponent(run_at)}`)).status, 200);
    t.equal((await get(`/v1/calls?upstream=api&key_prefix=r&others_since=${encodeURIComponent(run_at)}`)).status, 200);
  }
  const payload = JSON.stringify(loose);
  t.match(
    (await app.app.inject({ method: 'POST', url: '/v1/batches', headers: lines, payload })).body,
    /"verdict":"duplicate"/,
  );
  for (const run_at of ['2099-01-01 08:00:00', '2099-01-01 08:00:00 CST', '2099-02-30 08:00:00 UTC']) {
    t.match((await post<Problem>({ defaults: { run_at }, items: [item] })).body.detail, /offset, such as 2026-/);
  }
  for (const [method, url, payload] of [
    ['POST', '/v1/jobs/cancel', { filter: [] }],
    ['POST', '/v1/jobs/cancel', { filter: { upstream: 'api', queue: null } }],
    ['PATCH', '/admin/upstreams/api', { headers: [] }],
  ] as const) {
    t.match((await app.app.inject({ method, url, payload })).json().code, /^invalid_/);
  }
});

t.test('a file of a batch may have the same habits', async (t) => {
  for (const defaults of [null, [], { label: null }]) {
    const file = JSON.stringify({ name: null, defaults, callback: null, items: [{ ...item, headers: [] }] });
    const calls = await planCalls(bytesOf(file), { scope: 'api', headers: ['A: b'] });
    t.strictSame(JSON.parse(await text(calls.items())), { ...item, headers: { a: 'b' } });
  }
});

t.test('a file of a batch is not read as lines because of its start', async (t) => {
  const rest = `"defaults": {"method": "PUT"}, "items": [\n${JSON.stringify(item)}\n]}`;
  for (const [start, cause] of [
    ['// May\n{', /comment/],
    ['```json\n{', /code fence/],
    ['{"name": "May",', /with a name/],
  ] as const) {
    await t.rejects(planCalls(bytesOf(start + rest), { scope: 'api', headers: [] }), cause);
  }
});
