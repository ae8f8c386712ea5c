/** Responses as real APIs send them: compressed, in other charsets, as event streams, and with results in their headers. */
import { gzipSync } from 'node:zlib';
import t, { type Test } from 'tap';
import { eventually } from '../../../../../support/eventually.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { answer, rawUpstream } from '../../../../../support/raw-upstream.ts';
import { startWorker } from '../../../../../support/worker.ts';

const json = 'content-type: application/json';
const stream = 'content-type: text/event-stream; charset=utf-8';
const utf16 = (text: string) => Buffer.from(text, 'utf16le');
const data = (value: unknown) => `data: ${JSON.stringify(value)}\n\n`;

/** The value of every `${NAME}` in the upstream's definition. */
const apiSecret = 'top/secret+key';

/** @param responses by the path of the call, without its slash. Each becomes an item with this key. */
async function respondingApi(t: Test, responses: Readonly<Record<string, Buffer>>, definition: object = {}) {
  const upstream = await rawUpstream(t, ({ socket }, request) => {
    socket.write(responses[/^\w+ \/(\w+)/.exec(request)![1]!]!);
  });
  const intake = await useIntake(t);
  const base = { base_url: upstream.url().href, allow_private_addresses: true, retry: { base_ms: 1, max_attempts: 2 } };
  await intake.putUpstream('api', { ...base, ...definition });
  const worker = await startWorker(t, { ...intake, readSecret: () => apiSecret });
  const raw = (url: string, accept = '*/*') => intake.app.app.inject({ url, headers: { accept } });
  return {
    ...intake,
    raw,
    /** Makes all calls, and waits for their answers. */
    async run() {
      const items = Object.keys(responses).map((name) => ({ idempotency_key: name, path: `/${name}` }));
      const { body } = await intake.post({ defaults: { upstream: 'api', method: 'GET' }, items });
      worker.wake();
      const path = `/v1/batches/${body.batch_id}`;
      await eventually('the batch has ended', async () => (await raw(path)).json().status === 'completed');
      const lines = (await raw(`${path}/answers`)).payload.trim().split('\n');
      const answers = lines.map((line) => JSON.parse(line));
      return {
        answers: Object.fromEntries(answers.map((line) => [line.idempotency_key!, line])),
        table: (query: string) => raw(`${path}/answers?${query}`, 'text/csv'),
      };
    },
  };
}

t.test('rules, messages and exports read the same text, however a response is encoded', async (t) => {
  const refusal = { ok: false, message: 'Gebühr über 5 €' };
  const text = JSON.stringify(refusal);
  const bodies = {
    gzip: [Buffer.from(text), 'application/json'],
    mark: [Buffer.from(`\ufeff${text}`), 'application/json'],
    little: [utf16(`\ufeff${text}`), 'application/json'],
    big: [utf16(text).swap16(), 'application/json; charset=utf-16'],
    windows: [Buffer.from(text.replace('€', '\x80'), 'latin1'), 'application/json; charset="Windows-1252"'],
    unknown: [Buffer.from(text), 'application/json; charset=none'],
  } as const;
  const responses = Object.entries(bodies).map(([name, [body, type]]) =>
    name === 'gzip'
      ? [name, answer(200, gzipSync(body), [json, 'content-encoding: gzip'])]
      : [name, answer(200, body, [`content-type: ${type}`])],
  );
  const rules = [{ body: { '/ok': false, '/message': refusal.message }, then: 'fail' }];
  const { run, raw } = await respondingApi(t, Object.fromEntries(responses), { rules });
  const { answers, table } = await run();
  for (const [name, [body]] of Object.entries(bodies)) {
    t.has(answers[name], { state: 'failed', message: refusal.message, complete: true, body: refusal }, name);
    t.same((await raw(`/v1/jobs/${answers[name]!.job_id}/answer`)).rawPayload, body, 'stored byte for byte');
    t.equal((await raw(`/v1/receipts?key=${name}`)).json().excerpt, text);
    t.equal((await raw(`/v1/jobs/${answers[name]!.job_id}`)).json().response.excerpt, text);
  }
  t.equal((await table('fields=/message')).payload, `/message\n${`${refusal.message}\n`.repeat(responses.length)}`);
});

t.test('a picture stays bytes, also with a charset or the bytes of a byte order mark', async (t) => {
  const bytes = Buffer.from([0xff, 0xfe, 0x89, 0x50]);
  const { run } = await respondingApi(t, { png: answer(200, bytes, ['content-type: image/png;charset=ISO-8859-1']) });
  t.equal((await run()).answers.png!.body_base64, bytes.toString('base64'));
});

t.test('a secret is redacted in a compressed response and in UTF-16', async (t) => {
  const text = `{"a":"${apiSecret}","b":"${apiSecret.replace('/', '\\/')}"}`;
  const responses = {
    gzip: answer(200, gzipSync(text), [json, 'content-encoding: gzip']),
    little: answer(200, utf16(text), [`${json}; charset=utf-16le`]),
    big: answer(200, gzipSync(utf16(`\ufeff${text}`).swap16()), [json, 'content-encoding: gzip']),
  };
  const { run } = await respondingApi(t, responses, { headers: { authorization: 'Bearer ${API_KEY}' } });
  for (const { body } of Object.values((await run()).answers)) t.same(body, { a: '*'.repeat(14), b: '*'.repeat(15) });
});

t.test('a 2xx stream with an error event counts as a 500, unless a rule decides', async (t) => {
  const start = data({ delta: 'event: error' });
  const error = (type: string) => `event: error\n${data({ error: { type, message: `It is ${type}` } })}`;
  const responses = {
    broken: answer(200, start + error('overloaded'), [stream]),
    long: answer(200, start.repeat(60_000) + error('overloaded').trim().replaceAll('\n', '\r\n'), [stream]),
    bare: answer(200, `${start}event:error\n\n`, [stream]),
    ruled: answer(200, start + error('invalid'), [stream]),
    middle: answer(200, start + data({ error: { type: 'invalid', message: 'No' } }) + start, [stream]),
    good: answer(200, `${start}: event: error\n\nevent: errors\ndata: [DONE]\n\n`, [stream]),
    plain: answer(200, '{"error":{"type":"invalid"}}', [stream]),
  };
  const rules = [{ body: { '/error/type': 'invalid' }, then: 'fail' }];
  const { answers } = await (await respondingApi(t, responses, { rules, outage: null })).run();
  const exhausted = { state: 'failed', reason: 'attempts_exhausted' };
  t.has(answers.broken, { ...exhausted, status: 200, message: 'It is overloaded' });
  t.has(answers.long, { ...exhausted, message: 'It is overloaded' });
  t.has(answers.bare, exhausted);
  t.has(answers.ruled, { reason: 'rejected_by_upstream', message: 'It is invalid' });
  t.has(answers.middle, { reason: 'rejected_by_upstream', message: 'No' });
  t.has(answers.plain, { reason: 'rejected_by_upstream' }, 'JSON with the wrong type');
  t.has(answers.good, { state: 'succeeded', message: null });
});

t.test('settle_from uses the last value of each pointer in a stream, also beyond max_bytes', async (t) => {
  const events = (deltas: number) =>
    data({ usage: { input: 100, output: 1 } }) +
    data({ delta: 'é'.repeat(50), usage: null }).repeat(deltas) +
    data({ usage: { output: 800 } }) +
    'data: [DONE]\n\n';
  const responses = {
    short: answer(200, events(1), [stream]),
    long: answer(200, gzipSync(events(14_000)), [stream, 'content-encoding: gzip']),
    endless: answer(200, events(50_000), [stream]),
  };
  const { run, raw, putLimit } = await respondingApi(t, responses, { answers: { max_bytes: 1_000_000 } });
  const settle_from = ['/usage/input', '/usage/output'];
  await putLimit('tokens', { limit: 2_000, per: 3_600, upstreams: ['api'], settle_from });
  const { answers } = await run();
  const costs = async (name: string) => (await raw(`/v1/jobs/${answers[name]!.job_id}`)).json().attempts[0].costs;
  t.same(await costs('short'), { tokens: 900 });
  t.same(await costs('long'), { tokens: 900 });
  t.equal(await costs('endless'), null, 'a stream that was not read to its end keeps the estimate');
});

t.test('an answer keeps the headers that lead to its result', async (t) => {
  const sent = [
    'Location: /exports/7',
    'Link: <a>',
    'Link: <b>',
    'X-Amzn-Request-Id: r1',
    'X-Total: 5',
    'X-Total-Count: 12',
    'Set-Cookie: s=1',
  ];
  const responses = { accepted: answer(202, '', [...sent, `ETag: ${apiSecret}`]), bare: answer(200, '') };
  const definition = { answers: { headers: ['X-Total'] }, headers: { authorization: '${API_KEY}' } };
  const { run, raw } = await respondingApi(t, responses, definition);
  const { answers, table } = await run();
  const headers = {
    location: '/exports/7',
    link: '<a>, <b>',
    'x-amzn-request-id': 'r1',
    'x-total': '5',
    'x-total-count': '12',
    etag: '********',
  };
  t.same(answers.accepted!.headers, headers);
  t.same(answers.bare!.headers, {});
  t.same((await raw(`/v1/jobs/${answers.accepted!.job_id}`)).json().response.headers, headers);
  const { payload } = await table('fields=status,header:Location,header:constructor');
  t.equal(payload, 'status,header:Location,header:constructor\n202,/exports/7,\n200,,\n');
  t.equal((await table('fields=header:')).statusCode, 400);
});

t.test('the message of a page is its title, and the message of a redirect names its target', async (t) => {
  const page =
    '<!DOCTYPE html>\n<html><head><TITLE lang="en">\n Access &amp; use\n denied &#8211; 403</TITLE></head></html>';
  const { run, raw } = await respondingApi(t, {
    page: answer(403, page, ['content-type: text/html']),
    moved: answer(301, page, ['content-type: text/html', 'location: /v2/orders']),
  });
  const { answers } = await run();
  t.equal(answers.page!.message, 'Access & use denied – 403');
  t.equal(answers.moved!.message, 'Redirected to /v2/orders');
  t.equal((await raw(`/v1/jobs/${answers.moved!.job_id}`)).json().response.message, 'Redirected to /v2/orders');
});

t.test('excel=true adds a byte order mark and ends rows with CRLF', async (t) => {
  const { run } = await respondingApi(t, { a: answer(200, '{"name":"Zoë"}', [json]) });
  const { table } = await run();
  t.same((await table('fields=status,/name&excel=true')).rawPayload, Buffer.from('\ufeffstatus,/name\r\n200,Zoë\r\n'));
  t.same((await table('fields=status,/name&excel=false')).rawPayload, Buffer.from('status,/name\n200,Zoë\n'));
});

t.test('a secret is redacted if a page or an address escapes some of its characters', async (t) => {
  const page = (title: string) => answer(403, `<html><title>Bad key ${title}</title>`, ['content-type: text/html']);
  const responses = {
    decimal: page('top/secret&#43;key'),
    hex: page('top&#x2F;secret+key'),
    partly: answer(302, '', ['location: /login?key=top/secret%2Bkey']),
    lower: answer(302, 'see /login?key=top%2fsecret%2bkey', ['location: /login?key=top%2fsecret%2bkey']),
  };
  const { run } = await respondingApi(t, responses, { headers: { authorization: 'Bearer ${API_KEY}' } });
  for (const [name, line] of Object.entries((await run()).answers)) {
    t.match(line.message, /\*{8}/, name);
    t.notMatch(JSON.stringify(line), /secret/, name);
  }
});
