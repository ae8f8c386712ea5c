/** What the client makes of a proxy's pages, of broken uploads, and of responses that a proxy has ended early. */
import { buffer } from 'node:stream/consumers';
import t from 'tap';
import { SluiceClient } from '../../../../src/clients/library/index.ts';
import { all } from '../../../support/table-samples.ts';

type Respond = (url: URL, init: RequestInit) => Response | Promise<Response>;

const clientOf = (respond: Respond, attempts = 1) =>
  new SluiceClient({ attempts, fetch: async (url, init) => respond(new URL(String(url)), init!) });
const text = (...lines: object[]) => lines.map((line) => `${JSON.stringify(line)}\n`).join('');
const bodyOf = (init: RequestInit) => buffer(init.body as AsyncIterable<Uint8Array>);
const verdict = (index: number, key: string) => ({ index, idempotency_key: key, verdict: 'accepted' });
const summary = (total: number) => ({ summary: { counts: { total } } });
const named = { headers: { 'sluice-batch-id': 'b' } };

t.test("a proxy's page becomes one line", async (t) => {
  const page = (status: number, title: string) =>
    clientOf(() => new Response(`<html>\r\n<head><title>${title}</title></head>\r\n<body>…</body></html>`, { status }));
  await t.rejects(page(413, 'Too Large').submitLines(['{}']).end(), {
    code: 'http_413',
    message: /^[^<\n]*proxy's limit on bodies[^<\n]*$/,
  });
  await t.rejects(page(502, '502 Bad\n\u001bGateway').me(), { message: /^[^<\n]*proxy.*\(502 Bad Gateway\)$/ });
});

t.test('a table whose first column begins with < is no page', async (t) => {
  const table = '<Name>,id\nAda,1\n';
  t.equal(await clientOf(() => new Response(table)).call('GET', '/v1/batches/b/file'), table);
});

t.test("a read and an upload are repeated after a proxy's timeout", async (t) => {
  for (const status of [504, 524]) {
    const calls: string[] = [];
    const client = clientOf((url, init) => {
      calls.push(`${init.method} ${url.pathname}`);
      return new Response('timeout', { status });
    }, 2);
    await t.rejects(client.me(), { status });
    t.equal(calls.length, 2, `reads at ${status}`);
    await t.rejects(client.submitLines(['{}']).end(), { status });
    t.equal(calls.filter((call) => call.startsWith('POST')).length, 2, `uploads at ${status}`);
  }
});

t.test('a reset during a large upload names the limit on bodies', async (t) => {
  const client = clientOf(async (_url, init) => {
    if (init.method === 'POST') await bodyOf(init);
    throw new Error('write ECONNRESET');
  });
  await t.rejects(client.submitLines(['x'.repeat(2_000_000)]).end(), { message: /limit on bodies/ });
  await t.rejects(client.submitLines(['x']).end(), { message: /ECONNRESET\)$/ });
});

t.test('an attempt after which the batch has more items counts as progress', async (t) => {
  for (const [growsUntil, expected] of [
    [3, 4],
    [0, 2],
  ] as const) {
    let posts = 0;
    const client = clientOf((url, init) => {
      if (init.method === 'POST') return new Response(`broken ${++posts}`, { status: 502 });
      const batch = { batch_id: 'b', counts: { total: Math.min(posts, growsUntil) } };
      return Response.json(url.searchParams.has('idempotency_key') ? { items: [batch] } : batch);
    }, 2);
    await t.rejects(client.submitLines(['{}']).end(), { status: 502 });
    t.equal(posts, expected);
  }
});

t.test('findBatch gives nothing if the service refuses or fails', async (t) => {
  for (const status of [200, 400, 403, 503]) {
    const client = clientOf(() => new Response('no list', { status }));
    t.equal(await client.submitLines([]).findBatch(), undefined);
  }
});

t.test('a summary before the end of the source is a loss, and an unread queue may keep an order', async (t) => {
  const client = clientOf(async (url, init) => {
    if (url.searchParams.has('dry_run')) return new Response(null, { status: 403 });
    await (init.body as unknown as AsyncIterator<Uint8Array>).next();
    return new Response(text(verdict(0, 'a'), summary(1)), named);
  });
  await t.rejects(client.submitLines([{ idempotency_key: 'a' }]).end(), {
    name: 'SluiceLostLinesError',
    lastGoodIndex: 0,
    isOrdered: true,
  });
});

t.test('run gives no answer from behind a gap, even if it comes before the verdicts', async (t) => {
  let answered: () => void = () => undefined;
  const answers = new Promise<void>((resolve) => {
    answered = resolve;
  });
  const client = clientOf(async ({ pathname }, init) => {
    if (pathname.endsWith('/answers')) return new Response(text(verdict(0, 'a'), verdict(1, 'c')));
    if (init.method !== 'POST') return Response.json({ ordering: 'none' });
    await bodyOf(init);
    async function* verdicts() {
      yield Buffer.from(text(verdict(0, 'a')));
      await answers;
      yield Buffer.from(text(verdict(1, 'c'), summary(2)));
    }
    return new Response(verdicts(), named);
  });
  const run = client.run(['a', 'b', 'c'].map((key) => ({ idempotency_key: key })));
  t.equal((await run.next()).value?.idempotency_key, 'a');
  const second = run.next();
  setImmediate(answered);
  await t.rejects(second, { name: 'SluiceLostLinesError' });
});

t.test('answers go on after a response that has ended early, also in the middle of a line', async (t) => {
  const answer = (index: number) => ({ index, cursor: `c${index}` });
  for (const follow of [false, true]) {
    const bodies = [text(answer(0)), `${text(answer(1))}{"ind`, ...(follow ? ['\n'] : []), text(answer(2))];
    const places: unknown[] = [];
    const client = clientOf(({ pathname, searchParams }) => {
      if (!pathname.endsWith('/answers')) return Response.json({ status: bodies[0] ? 'processing' : 'completed' });
      places.push(searchParams.get(follow ? 'cursor' : 'after'));
      return new Response(bodies.shift() ?? '');
    });
    t.same(await all(client.answers('b', { follow })), [0, 1, 2].map(answer));
    t.same(places, follow ? [null, 'c0', 'c1', 'c1', 'c2'] : [null, '0', '1', '2']);
  }
});

t.test('an export or a page that has ended early is an error', async (t) => {
  const counts = { total: 3, accepted: 1, duplicate: 1, rejected: 1 };
  const sending = (body: string) =>
    clientOf(({ pathname }) =>
      pathname === '/v1/batches/b'
        ? Response.json({ counts })
        : new Response(body, { headers: { 'content-type': 'application/json' } }),
    );
  const cutOff = { name: 'SluiceConnectionError' };
  await t.rejects(all(sending(text({ index: 0 }, { index: 1 })).exportItems('b')), cutOff);
  await t.resolves(all(sending(text({ index: 2 })).exportItems('b', { verdict: 'rejected' })));
  await t.rejects(all(sending('key\n"a\nb"\n').answerTable('b')), cutOff);
  await t.rejects(all(sending('key\na').answerTable('b', { state: 'failed' })), cutOff);
  await t.resolves(all(sending('key\n"a\n""b"\nc\n').answerTable('b')));
  await t.rejects(all(sending('{"items":[').listBatches()), cutOff);
});
