/** `sluice run` in the process of the test, with a worker and an API on loopback: what it sends, and what it writes. */
import { execFileSync } from 'node:child_process';
import { open, readdir, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import type { RunOptions } from '../../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { parseTo } from '../../../../../../src/clients/spreadsheet/commands/run/parse-to.ts';
import { runFile } from '../../../../../../src/clients/spreadsheet/commands/run.ts';
import { addedColumn } from '../../../../../../src/clients/spreadsheet/result/added-cells.ts';
import { keyFor } from '../../../../../../src/clients/spreadsheet/submission/item-keys.ts';
import { sha256 } from '../../../../../../src/system/sha256.ts';
import { FileError } from '../../../../../../src/system/text-file/file-error.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { listen } from '../../../../../support/listen.ts';
import { containing, strictly } from '../../../../../support/patterns.ts';
import { thisFile } from '../../../../../support/this-file.ts';
import { Gate, startWorker } from '../../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
let upstreams = 0;

/** An API that answers by the body: `bad` gets a 422, `lost` no answer, and `slow` waits for the gate. */
async function useApi(t: Test) {
  const api = {
    name: `api${upstreams++}`,
    calls: [] as string[],
    tenants: [] as unknown[],
    gate: new Gate(),
    isMended: false,
  };
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const number = api.calls.push(`${request.method} ${request.url} ${body}`);
    if ('x-tenant' in request.headers) api.tenants.push(request.headers['x-tenant']);
    if (body.includes('slow')) await api.gate.pass();
    if (body.includes('lost') && !api.isMended) return void request.socket.destroy();
    if (body.includes('unpaid')) return void response.writeHead(402).end();
    if (body.includes('moved')) return void response.writeHead(302, { location: '/done' }).end();
    const doubtful = /OVER_QUERY_LIMIT|REQUEST_DENIED/.exec(body)?.[0];
    if (doubtful !== undefined) return void response.end(JSON.stringify({ results: [], status: doubtful }));
    const isBad = body.includes('bad') && !api.isMended;
    response.writeHead(isBad ? 422 : 200, { 'content-type': 'application/json', location: `/at${request.url}` });
    response.end(isBad ? '{"message":"=no"}' : `{"id":12903847561029384771,"number":${number},"got":${body || 0}}`);
  });
  const base_url = `http://127.0.0.1:${await listen(t, server)}`;
  const definition = { base_url, allow_private_addresses: true, on_unknown: 'hold' } as const;
  await intake.putUpstream(api.name, definition);
  return Object.assign(api, { definition });
}

async function setup(t: Test, common: RunOptions = {}) {
  const api = await useApi(t);
  const folder = t.testdir();
  const [file, out] = [join(folder, 'in'), join(folder, 'out')];
  const said: string[] = [];
  const shown: string[] = [];
  const show = (_done: number, _total: number | null, rest: string) => {
    shown.push(rest);
    worker.wake();
  };
  const view = { show, end() {}, say: (line: string) => void said.push(line) };
  async function run(content: string, more: RunOptions = {}, signal = new AbortController().signal) {
    await writeFile(file, content);
    const options = { url, upstream: api.name, path: '/c', out, mergeEqual: true, ...common, ...more };
    const { exitCode, result } = await runFile(file, options, view, signal);
    const output = await readFile(options.out, 'utf8');
    const lines = () => output.split(/(?<=\n)/).map((line) => JSON.parse(line));
    return { exitCode, result: result.join('\n'), last: result.at(-1), output, lines };
  }
  return { api, folder, file, said, shown, run };
}

const added = (...texts: string[]) => texts.map((each) => addedColumn(each, []));
const jsonLines = (...values: object[]) => values.map((value) => `${JSON.stringify(value)}\n`).join('');
const batchLine = (custom_id: string | number, say: string) => ({ custom_id, url: '/c', body: { say } });

t.test('a table with semicolons comes back with its answers, and --retry sends only the failed row', async (t) => {
  const add = added('new_id=/id', 'at=header:location');
  const { api, run } = await setup(t, { method: 'PATCH', path: '/c/{nr}', add });
  const table = '\ufeffNr;Name\r\n007;"Café; Co"\r\n008;bad\r\n007;"Café; Co"\r\n';
  const first = await run(table);
  const good = '007;"Café; Co";succeeded;200;;12903847561029384771;/at/c/007\r\n';
  t.equal(
    first.output,
    `\ufeffNr;Name;state;status;message;new_id;at\r\n${good}008;bad;failed;422;'=no;;/at/c/008\r\n${good}`,
  );
  t.match(first, strictly({ exitCode: 1, last: 'This run sent 2 calls; 0 answers came from earlier runs.' }));
  t.match(await run(table), strictly({ exitCode: 1, output: first.output, last: /sent nothing.*3 answers came/ }));
  api.isMended = true;
  t.match(await run(table, { retry: true }), strictly({ exitCode: 0, last: /sent 1 call; 2 answers came/ }));
  t.same(api.calls.sort(), ['PATCH /c/007 {"Name":"Café; Co"}', ...Array(2).fill('PATCH /c/008 {"Name":"bad"}')]);
});

t.test('a held row is listed, and only --retry-held sends it', async (t) => {
  const { api, run, said } = await setup(t);
  const table = 'id,say\n1,a\n2,lost\n';
  t.match(
    await run(table),
    strictly({ exitCode: 5, result: containing('Held: row 3.'), output: /2,lost,held,,.*may have taken effect/ }),
  );
  api.isMended = true;
  t.match(await run(table, { retry: true }), strictly({ exitCode: 5, last: containing('sent nothing') }));
  said.length = 0;
  t.match(await run(table, { retryHeld: true }), strictly({ exitCode: 0, last: containing('sent 1 call;') }));
  t.match(said.join('\n'), /^1 held call may have taken effect.*PUT \/v1\/receipts/ms);
});

t.test('suspect successes are shown with their rows and a rule, also by a run that sends nothing', async (t) => {
  const { run, said } = await setup(t);
  const table = 'id,say\n1,OVER_QUERY_LIMIT\n2,fine\n3,REQUEST_DENIED\n4,OVER_QUERY_LIMIT\n';
  for (const last of ['sent 4 calls', 'sent nothing']) {
    said.length = 0;
    const output = /^1,OVER_QUERY_LIMIT,succeeded,200,suspect: \/status looks like an error.*\n2,fine,succeeded,200,$/m;
    t.match(await run(table), strictly({ exitCode: 1, last: containing(last), output }));
    const notes = said.join('\n');
    t.match(
      notes,
      /^2 suspect successes: .*\n {2}In rows 2, 5\n {2}One answer .*"results":\[\].*\n.*"\/status":"OVER_/m,
    );
    t.match(notes, /^1 suspect success: .*\n {2}In row 4\n/m);
  }
});

t.test('after a 302, run does not advise --retry, whether the row is held or has failed', async (t) => {
  for (const on_unknown of ['hold', 'resend'] as const) {
    const { api, run, said } = await setup(t);
    await intake.putUpstream(api.name, { ...api.definition, on_unknown });
    const { result, output } = await run('id,say\n1,moved\n');
    const text = [...said, result].join('\n');
    t.match(output, containing(on_unknown === 'hold' ? ',held,' : ',failed,'));
    t.notMatch(text, / --retry(?!-held)/);
    t.match(text, /may have taken effect|after they have applied a call/);
  }
});

t.test('an edited batch line replaces its old answer, and lines with other ids stay', async (t) => {
  const { run } = await setup(t);
  await run(jsonLines(batchLine('a', 'old'), batchLine('other', 'x')));
  const { lines } = await run(jsonLines(batchLine('a', 'new'), { custom_id: 7, params: { say: 'y' } }));
  const found = lines().map(({ custom_id, response }) => [custom_id, response.body.got.say]);
  t.strictSame(found.sort(), [
    [7, 'y'],
    ['a', 'new'],
    ['other', 'x'],
  ]);
});

t.test('a rejected line and a conflict each have one entry, also after a second run', async (t) => {
  const batch = await setup(t);
  const file = jsonLines(batchLine('a', 'x'), { ...batchLine('b', 'x'), method: 'FETCH' });
  await batch.run(file);
  const { exitCode, lines } = await batch.run(file);
  t.equal(exitCode, 1);
  t.match(
    lines(),
    strictly([
      { custom_id: 'a', error: null },
      { custom_id: 'b', response: null, error: { message: /method/ } },
    ]),
  );
  t.equal(lines().length, 2);
  const items = await setup(t);
  const own = [1, 2].map((body) => ({ idempotency_key: 'twice', body }));
  const states = async (...more: object[]) =>
    (await items.run(jsonLines(...own, ...more)))
      .lines()
      .map(({ state }) => state)
      .sort();
  t.same(await states({ body: 3 }), ['conflict', 'rejected', 'succeeded']);
  t.same(await states({ idempotency_key: 'mended', body: 3 }), ['conflict', 'succeeded', 'succeeded']);
});

t.test('a run that sends nothing names --again, and later runs show the answers of --again', async (t) => {
  const { api, run } = await setup(t, { deriveKeys: true });
  const tier = (name: string) => jsonLines({ body: { tier: name } });
  await run(tier('gold'));
  await run(tier('silver'));
  t.match(await run(tier('gold')), strictly({ exitCode: 0, last: /sent nothing.*1 answer came.*--again/ }));
  for (const number of [3, 4, 5]) {
    t.match(await run(tier('gold'), { again: true }), strictly({ exitCode: 0, last: /sent 1 call; 0 answers/ }));
    const { lines } = await run(tier('gold'));
    t.same(
      lines().map(({ body }) => body.number),
      [2, number],
    );
  }
  t.equal(api.calls.length, 5);
});

t.test('an interrupted --again writes honest states, and the same command continues it', async (t) => {
  const { api, run, folder, shown } = await setup(t);
  const table = 'id,say\n1,a\n2,slow\n';
  api.gate.open();
  await run(table);
  api.gate = new Gate();
  shown.length = 0;
  const interrupt = new AbortController();
  const running = run(table, { again: true }, interrupt.signal);
  await eventually('both calls have arrived', async () => api.calls.length === 4 && /running/.test(shown.join()));
  interrupt.abort();
  t.match(await running, strictly({ exitCode: 130, output: containing('2,slow,running,,') }));
  api.gate.open();
  t.equal((await run(table, { again: true })).exitCode, 0);
  t.equal(api.calls.length, 4);
  t.same(await readdir(folder), ['in', 'out']);
  t.match(await run(`${table}3,b\n`), strictly({ last: /sent 1 call; 2 answers/ }));
});

t.test('a table that is saved during its run gets no answers of other rows', async (t) => {
  const { api, run, file, folder } = await setup(t);
  const running = run('id,say\n1,a\n2,slow\n');
  await eventually('both calls have arrived', async () => api.calls.length === 2);
  await writeFile(file, 'id,say\n2,slow\n1,a\n\n');
  api.gate.open();
  const error = await running.catch((thrown: unknown) => thrown);
  t.ok(error instanceof FileError);
  t.match(String(error), /changed while it was in use/);
  t.same(await readdir(folder), ['in']);
});

t.test('with --key-column, an edit replaces a call that has not succeeded', async (t) => {
  const { api, run, said } = await setup(t, { keyColumn: 'id', path: '/c/{id}' });
  const edit = (say: string, more = {}) => run(`id,say\n1,${say}\n`, more);
  await edit('bad');
  t.match(await edit('bad too'), strictly({ output: containing(',failed,422'), last: containing('sent 1 call') }));
  t.match(
    await edit('bad'),
    strictly({ output: containing(',failed,422'), last: containing('sent 1 call') }),
    'an edit that is undone',
  );
  t.match(await edit('bad'), strictly({ output: containing(',failed,422'), last: containing('sent nothing') }));
  await edit('lost');
  t.match(
    await edit('fine'),
    strictly({ exitCode: 5, output: containing(',held,'), last: containing('sent nothing') }),
    'after a held call',
  );
  t.match(await edit('fine', { retryHeld: true }), strictly({ exitCode: 0, last: containing('sent 1 call') }));
  t.match(
    await edit('later'),
    strictly({ exitCode: 1, output: /,rejected,,.*not sent.*has succeeded/, last: containing('sent nothing') }),
  );
  t.match(said.at(-1), /^row 2 .*has succeeded or is suspect/);
  t.match(await edit('fine'), strictly({ exitCode: 0, last: containing('sent nothing') }));
  t.match(
    await edit('later', { path: '/notes/{id}' }),
    strictly({ exitCode: 0, last: containing('sent 1 call') }),
    'another operation',
  );
  t.match(await edit('later', { again: true }), strictly({ exitCode: 0, last: containing('sent 1 call') }));
  t.equal(api.calls.length, 7);
});

t.test('a second upstream gets separate answers for every kind of file', async (t) => {
  for (const file of [
    'id,say\n1,a\n',
    jsonLines(batchLine('a', 'x')),
    jsonLines({ idempotency_key: 'own', body: 1 }),
  ]) {
    const [{ run }, second] = [await setup(t), await useApi(t)];
    await run(file);
    const atSecond = { upstream: second.name };
    t.match(await run(file, atSecond), strictly({ exitCode: 0, last: containing('sent 1 call') }));
    for (const more of [{}, atSecond])
      t.match(await run(file, more), strictly({ exitCode: 0, last: containing('nothing') }));
    t.equal(second.calls.length, 1);
  }
});

const payment = (body: unknown, idempotency_key = 'pay') => jsonLines({ idempotency_key, body });

t.test('an item is a conflict at a second name of the same API, and is sent with other headers', async (t) => {
  const [{ api, run }, other] = [await setup(t), await useApi(t)];
  const file = payment(1, 'pay-once');
  await intake.putUpstream('alias', { ...api.definition, base_url: `${api.definition.base_url}/`, timeout_ms: 9000 });
  await intake.putUpstream('other-alias', other.definition);
  await intake.putUpstream('other-tenant', { ...api.definition, headers: { 'x-tenant': 'b' } });
  await run(file);
  t.match(await run(file, { upstream: 'alias' }), strictly({ exitCode: 1, last: containing('sent nothing') }));
  t.match(await run(file, { upstream: other.name }), strictly({ exitCode: 0, last: containing('sent 1 call') }));
  t.match(await run(file, { upstream: 'other-alias' }), strictly({ exitCode: 1, last: containing('sent nothing') }));
  t.same([api.calls.length, other.calls.length], [1, 1]);
  t.match(await run(file, { upstream: 'other-tenant' }), strictly({ exitCode: 0, last: containing('sent 1 call') }));
});

t.test('a call that an earlier release stored for a second name of the same API still counts', async (t) => {
  const { api, run } = await setup(t);
  await intake.putUpstream('stored-alias', api.definition);
  await run(payment(1, 'stored'));
  await run(payment(1, keyFor('stored-alias', 'stored')), { upstream: 'stored-alias' });
  t.match(
    await run(payment(1, 'stored'), { upstream: 'stored-alias' }),
    strictly({ exitCode: 0, last: containing('sent nothing') }),
  );
  t.equal(api.calls.length, 2);
});

t.test('a line without an answer leaves a success in the output, and a new answer replaces it', async (t) => {
  const { run, said } = await setup(t);
  const { output } = await run(payment(1, 'kept'));
  for (const file of [payment(2, 'kept'), jsonLines({ idempotency_key: 'kept', method: 'FETCH' })]) {
    t.match(await run(file), strictly({ exitCode: 1, output }));
  }
  t.notMatch(said.join(), 'new answers replaced');
  t.match((await run(payment(2, 'kept'), { again: true })).lines(), strictly([{ body: { got: 2 } }]));
  t.match(said.join(), containing('new answers replaced: 1.'));
  const batch = await setup(t);
  const first = await batch.run(jsonLines(batchLine('a', 'x')));
  t.equal((await batch.run(jsonLines(batchLine('a', 'lost')))).output, first.output);
});

t.test('an output is rewritten in place if no file can be created beside it', async (t) => {
  const { api, folder, run } = await setup(t);
  // Unlike permissions, the limit on the length of a name also binds root.
  const out = join(folder, 'o'.repeat(250));
  await writeFile(out, '');
  await run(payment('bad', 'in-place'), { out });
  api.isMended = true;
  const { exitCode, lines } = await run(payment('bad', 'in-place'), { out, retry: true });
  t.same([exitCode, lines().map(({ state }) => state)], [0, ['succeeded']]);
  t.match(await run('id,say\n1,a\n', { out }), strictly({ exitCode: 0, output: /^id,say,state/ }));
});

t.test('items from an open pipe are sent and answered, and a second run sends nothing', async (t) => {
  const { api, folder, run } = await setup(t);
  const [pipe, out] = [join(folder, 'pipe'), join(folder, 'piped')];
  execFileSync('mkfifo', [pipe]); // cspell:ignore mkfifo
  await run(payment(0, 'piped-0'));
  await run(payment(0, 'piped-0'), { again: true });
  const view = { show: () => worker.wake(), end() {}, say() {} };
  const answers = async () => (await readFile(out, 'utf8').catch(() => '')).split('\n').slice(0, -1);
  for (const last of ['sent 2 calls; 1 answer came', 'sent nothing (0 calls); 3 answers came']) {
    const running = runFile(pipe, { url, upstream: api.name, path: '/c', out }, view, new AbortController().signal);
    const producer = await open(pipe, 'w');
    await producer.write(`${payment(0, 'piped-0')}\n${payment(1, 'piped-1')}{"idempotency_key":`);
    await eventually('the first answers are written', async () => (await answers()).length >= 2).finally(async () => {
      await producer.write('"piped-2"}\nbroken');
      await producer.close();
    });
    const { exitCode, result } = await running;
    t.match({ exitCode, last: result.at(-1) }, strictly({ exitCode: 1, last: containing(last) }));
    t.equal((await answers()).length, 4);
  }
  t.match((await answers())[0], /"number":2/);
  t.equal(api.calls.length, 4);
});

const filesForAccounts: Array<[string, string, RunOptions]> = [
  ['a table', 'id,say\n1,a\n', {}],
  ['a table with a key column', 'id,say\n1,a\n', { keyColumn: 'id' }],
  ['a file of batch lines', jsonLines(batchLine('a', 'x')), {}],
];
for (const [kind, file, options] of filesForAccounts) {
  t.test(`${kind} gets calls and answers of its own for each partition key`, async (t) => {
    const { api, run } = await setup(t, options);
    const named = ['A', 'B'].map((partitionKey) => ({ partitionKey }));
    const accounts = [...named, {}];
    const outputs: string[] = [];
    for (const account of accounts) {
      const { exitCode, last, output } = await run(file, account);
      t.match({ exitCode, last }, strictly({ exitCode: 0, last: containing('sent 1 call;') }));
      outputs.push(output);
    }
    for (const [at, account] of accounts.entries()) t.equal((await run(file, account)).output, outputs[at]);
    t.equal(api.calls.length, 3);
  });
}

t.test('a batch line that an earlier release sent for one partition key is sent only for another one', async (t) => {
  const { api, run } = await setup(t);
  const digest = sha256('{"method":"POST","path":"/c","body":{"say":"for A"}}').slice(0, 16);
  const call = { upstream: api.name, path: '/c', body: { say: 'for A' } };
  await intake.request('PUT', `/admin/upstreams/${api.name}/accounts/A`, {});
  await intake.submit([{ idempotency_key: `a#${digest}`, partition_key: 'A', ...call }]);
  const file = jsonLines(batchLine('a', 'for A'));
  t.equal((await run(file, { partitionKey: 'A' })).exitCode, 0);
  t.equal((await run(file, {})).exitCode, 1, 'without a partition key, the line is a conflict');
  t.equal(api.calls.length, 1);
  t.match(await run(file, { partitionKey: 'B' }), strictly({ exitCode: 0, last: containing('sent 1 call;') }));
});

t.test('batch lines that an earlier release sent under keys without an upstream are not sent again', async (t) => {
  const [{ api, run }, second] = [await setup(t), await useApi(t)];
  const digest = sha256('{"method":"POST","path":"/c","body":{"say":"before"}}').slice(0, 16);
  await intake.submit([{ idempotency_key: `a#${digest}`, upstream: api.name, path: '/c', body: { say: 'before' } }]);
  const file = jsonLines(batchLine('a', 'before'), batchLine('b', 'after'));
  for (const _round of [1, 2]) t.equal((await run(file, { format: 'openai' })).exitCode, 0);
  t.equal(api.calls.length, 2);
  t.match(await run(file, { upstream: second.name }), strictly({ exitCode: 0, last: containing('sent 2 calls') }));
});

t.test('options that do not fit are refused before anything is sent', async (t) => {
  const { api, run, file, folder } = await setup(t);
  const cases: Array<[RunOptions, RegExp]> = [
    [{ rate: [{ limit: 1, per: 1 }] }, /--rate needs --to/],
    [{ to: 'http://127.0.0.1:1/c' }, /--upstream is for a service/],
    [{ again: true, retry: true }, /leave out --retry/],
    [{ out: file }, /is the input/],
    [{ out: folder }, /is a directory/],
    [{ out: join(folder, 'missing', 'out') }, /cannot write .*ENOENT/],
    [{ out: '' }, /--out is missing/],
    [{ upstream: undefined as never }, /add --to .*sluice serve/s],
  ];
  for (const [options, message] of cases) await t.rejects(run('id,say\n1,a\n', options), message);
  t.same(api.calls, []);
  for (const bad of ['id', '=/id', 'id=id', 'Status=/status']) t.throws(() => added(bad), SyntaxError, bad);
});

t.test('--to has a fixed origin', async (t) => {
  const origin = 'https://api.example.com';
  t.same(parseTo(`patch ${origin}:443/c/{order #}?x={a b}`), { origin, method: 'PATCH', path: '/c/{order #}?x={a b}' });
  for (const bare of [origin, `${origin}/`]) t.same(parseTo(bare), { origin, method: undefined, path: undefined });
  for (const host of ['{host}', '{a}.example.com', 'example.com:{port}', 'example.com{path}']) {
    t.throws(() => parseTo(`https://${host}/c`), /part of the host/);
  }
  for (const bad of [
    'example.com/c',
    `FETCH ${origin}`,
    `${origin}/c#top`,
    `${origin}/\${KEY}?a=1`,
    'https://a:b@c/',
  ]) {
    t.throws(() => parseTo(bad), /^--to: /, bad);
  }
});

t.test('a result table as the next input does not repeat its POSTs, but can go to another path', async (t) => {
  const { api, run } = await setup(t, { add: added('number=/number') });
  const { output } = await run('id,say\n1,a\n2,bad\n');
  await run(output.replace('bad', 'b'));
  t.same(api.calls.slice(2), ['POST /c {"id":"2","say":"b"}']);
  t.match(
    await run(output.replace(/2,bad.*\n/, ''), { path: '/other' }),
    strictly({ exitCode: 0, last: containing('sent 1 call;') }),
  );
});

t.test('a --key-column that is added or forgotten repeats POSTs only on request', async (t) => {
  const { api, run } = await setup(t);
  const [one, two] = ['id,say\n1,a\n', 'id,say\n2,b\n'];
  await run(one);
  const reported = { exitCode: 1, output: /,rejected,,.*sent under another id, or without one/ };
  t.match(await run(one, { keyColumn: 'id' }), strictly(reported));
  await run(two, { keyColumn: 'id' });
  t.match(await run(two), strictly(reported));
  t.equal(api.calls.length, 2);
  t.match(await run(two, { again: true }), strictly({ exitCode: 0, last: containing('sent 1 call;') }));
  t.match(await run(two), strictly({ exitCode: 0, last: containing('sent nothing') }));
});

t.test('an --add that no answer has, and an --out with the name of another format, are pointed out', async (t) => {
  const { folder, said, run } = await setup(t);
  await run('id\n1\n', { add: added('a=/id', 'b=/idd') });
  t.match(said[1], /^The column "b" is empty.*has \/id, \/number/);
  await run('id\n1\n', { out: join(folder, 'r.xlsx') });
  t.match(said[2], /r\.xlsx will be CSV/);
});

t.test('the advice for failed and edited rows of a table names options, and no keys', async (t) => {
  const { said, run } = await setup(t, { keyColumn: 'id' });
  const { result } = await run('id,say\n1,a\n2,bad\n');
  t.match(said.at(-1), /^Correct row 3 and run again/);
  t.notMatch(result, /--retry/);
  t.notMatch(result, /idempotency_key/);
  await run('id,say\n1,b\n2,bad\n');
  t.match(said.at(-2), /^row 2 was edited and is not sent.*--again/);
});

t.test(
  'refused rows are to be corrected, held rows to be checked, and only other failures to be retried',
  async (t) => {
    const { said, run } = await setup(t);
    const { result } = await run('id,say\n1,a\n2,bad\n3,lost\n4,bad\n');
    t.equal([...said, result].join('\n').match(/1 succeeded/g)?.length, 1, 'the result is stated once');
    t.match(said.at(-2), /^Correct rows 3, 5 and run again/);
    t.match(said.at(-1), /--held-done.*--retry-held/);
    t.notMatch([...said, result].join('\n'), /--retry(?!-held)/);
    t.match((await run('id,say\n5,unpaid\n6,bad\n')).result, /add --retry\./);
    t.match(said.at(-1), /^Correct row 3 and/);
  },
);

t.test('a corrected header goes out with the rows that are retried, and sends no other row again', async (t) => {
  const { api, run, said } = await setup(t);
  const table = 'id,say\n1,a\n2,bad\n3,lost\n';
  await run(table, { header: ['X-Wrong: {id}'] });
  api.isMended = true;
  const header = ['X-Tenant: t-{id}'];
  t.match(await run(table, { header }), strictly({ last: containing('sent nothing') }));
  t.match(said.join('\n'), containing('another --header count as conflicts: 3'));
  t.match(
    await run(table, { header, retry: true }),
    strictly({ output: containing('2,bad,succeeded'), last: containing('sent 1 call;') }),
  );
  t.match(
    await run(table, { header, retryHeld: true }),
    strictly({ output: containing('3,lost,succeeded'), last: containing('sent 1 call;') }),
  );
  t.same(api.tenants, ['t-2', 't-3']);
  t.equal(api.calls.length, 5);
});

t.test('an unchanged header of an account does not count as corrected', async (t) => {
  const { run, said } = await setup(t, { header: ['X-Tenant: t'], partitionKey: 'A' });
  await run('id,say\n1,a\n');
  t.match(await run('id,say\n1,a\n'), strictly({ exitCode: 0, last: containing('sent nothing') }));
  t.notMatch(said.join('\n'), /another --header/);
});

t.test('POSTs that still wait with another header are reported, and are sent once', async (t) => {
  const { api, run, shown, said } = await setup(t);
  const table = 'id,say\n1,a\n2,b\n';
  await intake.putUpstream(api.name, { ...api.definition, paused: true });
  const interrupt = new AbortController();
  const running = run(table, { header: ['X-Tenant: old'] }, interrupt.signal);
  await eventually('the rows are stored', () => shown.some((rest) => !rest.endsWith('uploaded')));
  interrupt.abort();
  await running;
  t.equal((await run(table, { header: ['X-Tenant: new'] })).exitCode, 1);
  await intake.putUpstream(api.name, { ...api.definition, paused: false });
  t.match(said.join('\n'), /rows 2, 3 are not sent, because the waiting call of this id may have other headers/);
  t.match(await run(table, { header: ['X-Tenant: old'] }), strictly({ exitCode: 0 }));
  t.same(api.tenants, ['old', 'old']);
});
