/** `run` and `submit` behind a proxy that loses lines, stalls an upload or refuses its size: what they say, write and send. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { open, readFile, writeFile } from 'node:fs/promises';
import { createServer, request as forward } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { CommandError } from '../../../../../src/clients/commands/run-client-command.ts';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import type { RunOptions } from '../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../../src/clients/spreadsheet/commands/run.ts';
import { addedColumn } from '../../../../../src/clients/spreadsheet/result/added-cells.ts';
import { fn } from '../../../../../src/db/functions.ts';
import { droppingProxy, type Loss } from '../../../../support/dropping-proxy.ts';
import { eventually } from '../../../../support/eventually.ts';
import { useIntake } from '../../../../support/intake.ts';
import { listen } from '../../../../support/listen.ts';
import { containing, strictly } from '../../../../support/patterns.ts';
import { startProgram } from '../../../../support/program.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { startWorker } from '../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const service = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
await intake.putQueue('in-order', { ordering: 'fifo' });
let upstreams = 0;

const numbers = Array.from({ length: 12 }, (_, at) => at + 1);
const table = `n,note\n${numbers.map((n) => `${n},x\n`).join('')}`;
const middle: Loss = { lines: [4, 5, 6] };

function working(what: string, isDone: () => boolean | Promise<boolean>) {
  return eventually(what, () => {
    worker.wake();
    return isDone();
  });
}

/** The API answers with the number in the body of the call. */
async function setup(t: Test) {
  const calls: number[] = [];
  const api = createServer(async (request, response) => {
    const n = Number(JSON.parse(await text(request)).n);
    calls.push(n);
    response.end(JSON.stringify({ n }));
  });
  const upstream = `lost${upstreams++}`;
  const base_url = `http://127.0.0.1:${await listen(t, api)}`;
  await intake.putUpstream(upstream, { base_url, allow_private_addresses: true });
  const ended = new AbortController();
  t.teardown(() => ended.abort());
  const folder = t.testdir();
  const [input, out] = [join(folder, 'in'), join(folder, 'out')];
  const [said, shown]: [string[], string[]] = [[], []];
  const view = {
    show(done: number, _total: number | null, rest: string) {
      shown.push(`${done} ${rest}`);
      worker.wake();
    },
    end() {},
    say: (line: string) => void said.push(line),
  };
  const batches = () =>
    intake.database.query<{ id: string }>('select id from sluice.batches where $1 = any (upstreams)', [upstream]);
  return {
    input,
    out,
    said,
    shown,
    batches,
    calls,
    async run(url: string, more: RunOptions = {}, signal = ended.signal) {
      const options = { url, upstream, path: '/c', mergeEqual: true, out, ...more };
      try {
        const { exitCode, result } = await runFile(input, options, view, signal);
        return { exitCode, words: result.join('\n') };
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        return { exitCode: error.failure.exitCode, words: error.message };
      }
    },
    submit: (url: string, ...args: string[]) =>
      startProgram(t, ['submit', '--url', url, '--upstream', upstream, '--path', '/c', '--merge-equal', ...args]),
    items: (more: (n: number) => object = (n) => ({ idempotency_key: `${upstream}-${n}` })) =>
      numbers.map((n) => `${JSON.stringify({ ...more(n), body: { n } })}\n`).join(''),
    async sentEachOnce() {
      await working('the calls', () => calls.length >= numbers.length);
      t.same(
        calls.toSorted((a, b) => a - b),
        numbers,
        'each row is sent once',
      );
    },
  };
}

const keyIn = (words: string) => /--key '(.*)'/.exec(words)![1]!;
const add = [addedColumn('answer=/n', [])];
const rowsOf = async (out: string) =>
  (await readFile(out, 'utf8'))
    .replace(/^\ufeff/, '')
    .trim()
    .split(/\r?\n/)
    .slice(1);

/** Passes on only the first lines of the first submission, and then stands still. Its header makes the response wait. */
async function stallingProxy(t: Test, target: string, lines: number): Promise<string> {
  let hasStalled = false;
  const server = createServer(async (request, response) => {
    const headers = { ...request.headers, 'x-forwarded-for': '127.0.0.1' };
    const far = forward(new URL(request.url!, target), { method: request.method, headers, agent: false });
    far.on('response', (answer) =>
      answer.on('error', () => response.destroy()).pipe(response.writeHead(answer.statusCode!, answer.headers)),
    );
    far.on('error', () => response.destroy());
    response.on('close', () => far.destroy());
    if (hasStalled || !request.headers['content-type']?.includes('ndjson')) return void request.pipe(far);
    hasStalled = true;
    far.write(`${(await text(request)).split('\n').slice(0, lines).join('\n')}\n`);
  });
  return `http://127.0.0.1:${await listen(t, server)}`;
}

const losses: Record<string, [Loss, number]> = {
  'in the middle': [middle, 5],
  'at the end': [{ lines: [10, 11] }, 11],
};
for (const [name, [loss, lastRow]] of Object.entries(losses)) {
  t.test(`run names the row before a gap ${name}, and the same command sends the missing rows`, async (t) => {
    const { run, input, out, said, sentEachOnce, batches } = await setup(t);
    const { url, submissions } = await droppingProxy(t, service, loss);
    await writeFile(input, table);
    await writeFile(out, 'kept');
    const first = await run(url, { add });
    t.equal(first.exitCode, 3);
    t.match(
      first.words,
      new RegExp(`lacks rows after row ${lastRow}\\. A proxy.*\n.*\n.*run the same command again\\.$`),
    );
    t.equal(await readFile(out, 'utf8'), 'kept');
    t.equal(submissions[0]!.prefer, 'respond-after-request');
    t.equal((await run(url, { add })).exitCode, 0);
    t.match(said.join('\n'), containing(`differs from the rows of this command after row ${lastRow}.`));
    t.same(
      await rowsOf(out),
      numbers.map((n) => `${n},x,succeeded,200,,${n}`),
    );
    t.equal((await run(url, { add })).exitCode, 0);
    t.equal((await batches()).length, 2, 'a third run finds the second batch');
    await sentEachOnce();
  });
}

t.test('a row that was joined with a later one never shows that answer', async (t) => {
  const { run, input, out, items } = await setup(t);
  const { url } = await droppingProxy(t, service, { join: { from: 5, to: 7, at: '"body"' } });
  await writeFile(input, `\n${items()}`);
  t.match((await run(url)).words, containing('lacks lines after line 6.'));
  t.equal((await run(url)).exitCode, 1);
  const answers = (await readFile(out, 'utf8'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.same(
    answers.sort((a, b) => a.index - b.index).map(({ state, body }) => body?.n ?? state),
    numbers.map((n) => (n === 5 ? 'conflict' : n)),
  );
});

t.test('the gap is found among lines with derived keys', async (t) => {
  const { run, input, items, sentEachOnce, said } = await setup(t);
  const { url } = await droppingProxy(t, service, middle);
  await writeFile(
    input,
    items(() => ({})),
  );
  t.match((await run(url, { deriveKeys: true })).words, containing('lacks lines after line 4.'));
  t.equal((await run(url, { deriveKeys: true })).exitCode, 0);
  t.match(said.join('\n'), containing('differs from the lines of this command after line 4.'));
  await sentEachOnce();
});

for (const order of ['ordering keys', 'a FIFO queue']) {
  t.test(`with ${order}, only a person sends the missing lines`, async (t) => {
    const { run, input, items, sentEachOnce, batches } = await setup(t);
    const { url } = await droppingProxy(t, service, middle);
    const options = { deriveKeys: true, ...(order === 'a FIFO queue' && { queue: 'in-order' }) } as const;
    // The only ordering key is in a line that is lost.
    await writeFile(
      input,
      items((n) => (order === 'ordering keys' && n === 6 ? { ordering_key: 'a' } : {})),
    );
    const [first, second] = [await run(url, options), await run(url, options)];
    t.same([first.exitCode, second.exitCode, (await batches()).length], [3, 4, 1]);
    for (const { words } of [first, second]) t.match(words, /after line 4\.[\s\S]*would arrive after later ones/);
    t.equal((await run(url, { ...options, key: keyIn(first.words) })).exitCode, 0);
    t.equal((await run(url, options)).exitCode, 0, 'the decision stands for later runs');
    await sentEachOnce();
  });
}

for (const stored of ['accepted', 'duplicates']) {
  t.test(`no new batch repeats the calls whose keys are forgotten, if their lines were ${stored}`, async (t) => {
    const { run, input, items, batches } = await setup(t);
    const { url } = await droppingProxy(t, service, middle);
    await writeFile(input, items());
    if (stored === 'duplicates') await run(service, { key: 'the day before' });
    await run(url);
    const ids = (await batches()).map(({ id }) => id);
    for (const id of ids) {
      await working('the end of the batch', async () => {
        await intake.app.app.inject({ method: 'POST', url: `/v1/batches/${id}/close` });
        return (await intake.get<{ status: string }>(`/v1/batches/${id}`)).body.status === 'completed';
      });
    }
    await intake.database.query(`select ${fn}.expire_keys($1, 0, 99, 'infinity')`, [ids]);
    t.match(await run(url), strictly({ exitCode: 4, words: /has forgotten their keys/ }));
    t.equal((await batches()).length, ids.length);
  });
}

t.test('a key that cannot read the batch with the gap starts no new one by itself', async (t) => {
  const adminKey = 'bootstrap-key-of-the-tests';
  const { app: guarded, count } = await useIntake(t, { app: { adminKey } });
  const baseUrl = await guarded.app.listen({ host: '127.0.0.1', port: 0 });
  t.teardown(() => guarded.app.server.closeAllConnections());
  const { admin } = new SluiceClient({ baseUrl, apiKey: adminKey });
  const env = { SLUICE_API_KEY: (await admin.apiKeys.create({ name: 'shop', scopes: ['submit'] })).key };
  const { url } = await droppingProxy(t, baseUrl, middle);
  const input = join(t.testdir({ in: table }), 'in');
  const submit = (...more: string[]) =>
    startProgram(t, ['submit', input, '--url', url, '--upstream', 'api', '--path', '/c', '--merge-equal', ...more], {
      env,
    }).ended;
  t.equal((await submit()).code, 3);
  const second = await submit();
  t.match(second, strictly({ code: 4, stderr: /cannot read it/ }));
  t.equal(await count('batches'), 1);
  t.match((await submit('--key', keyIn(second.stderr))).stdout, /accepted 3, duplicate 9/);
});

for (const keys of ['own', 'derived']) {
  t.test(`the live output of an open pipe with ${keys} keys has no answer of another line`, async (t) => {
    const { run, input, out, items, calls } = await setup(t);
    const { url, submissions } = await droppingProxy(t, service, { join: { from: 2, to: 4, at: '"body"' } });
    execFileSync('mkfifo', [input]); // cspell:ignore mkfifo
    const running = run(url, keys === 'own' ? {} : { deriveKeys: true });
    const writer = await open(input, 'w');
    t.teardown(() => writer.close());
    const lines = (keys === 'own' ? items() : items(() => ({}))).split(/(?<=\n)/);
    const answers = async () =>
      (await readFile(out, 'utf8'))
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line));
    await writer.write(lines.slice(0, 2).join(''));
    await working('two answers', async () => existsSync(out) && (await answers()).length === 2);
    await writer.write(lines.slice(2, 5).join(''));
    await working('the joined call', () => calls.includes(5));
    await writer.write(lines.slice(5).join(''));
    t.match(
      await running,
      strictly({ exitCode: 3, words: /lacks lines after line [23]\.[\s\S]*pipe the same lines again\.$/ }),
    );
    t.same((await answers()).map(({ body }) => body.n).sort(), [1, 2]);
    t.equal(submissions[0]!.prefer, undefined);
  });
}

t.test('submit names the gap, and the same command sends the missing rows', async (t) => {
  const { submit, input, sentEachOnce } = await setup(t);
  const { url } = await droppingProxy(t, service, middle);
  await writeFile(input, table);
  const first = await submit(url, input, '--json').ended;
  t.same([first.code, JSON.parse(first.stdout).error.code], [3, 'lost_lines']);
  t.match(first.stderr, /after row 5\.[\s\S]*run the same command again\.\n$/);
  t.match(await submit(url, input).ended, strictly({ code: 0, stdout: /^12 rows: accepted 3, duplicate 9,/ }));
  await sentEachOnce();
});

t.test('submit names a new key for a pipe that has a key', async (t) => {
  const { submit, items, sentEachOnce } = await setup(t);
  const { url, submissions } = await droppingProxy(t, service, middle);
  const pipe = (key: string) => {
    const { child, ended } = submit(url, '-', '--key', key, '--respond-after-request');
    child.stdin!.end(items());
    return ended;
  };
  const first = await pipe('night');
  t.match(first, strictly({ code: 3, stderr: /after line 4\./ }));
  t.equal(submissions[0]!.prefer, 'respond-after-request');
  t.equal((await pipe(keyIn(first.stderr))).code, 0);
  await sentEachOnce();
});

t.test('after an interrupt in the upload, run names the batch and writes its output', async (t) => {
  const { run, input, out, said, shown, calls, batches, sentEachOnce } = await setup(t);
  const url = await stallingProxy(t, service, 5);
  await writeFile(input, table);
  const interrupt = new AbortController();
  const running = run(url, { add }, interrupt.signal);
  await working('the first calls', () => calls.length === 5);
  interrupt.abort();
  t.equal((await running).exitCode, 130);
  t.ok(shown.includes('12 of 12 rows uploaded'));
  t.match(said.join('\n'), containing(`Batch ${(await batches())[0]!.id} has the rows that have arrived`));
  t.same(
    (await rowsOf(out)).map((row) => row.includes('before this call was submitted')),
    numbers.map((n) => n > 5),
  );
  t.equal((await run(url, { add })).exitCode, 0);
  t.equal((await batches()).length, 1);
  await sentEachOnce();
});

t.test('an interrupted upload with a gap gives no answers', async (t) => {
  const { run, input, out, said, calls, items } = await setup(t);
  const url = await stallingProxy(t, (await droppingProxy(t, service, middle)).url, 9);
  await writeFile(
    input,
    items(() => ({})),
  );
  const interrupt = new AbortController();
  const running = run(url, { deriveKeys: true }, interrupt.signal);
  await working('the first calls', () => calls.length === 6);
  interrupt.abort();
  await t.rejects(running);
  t.match(said.join('\n'), containing('after line 4'));
  t.equal(await readFile(out, 'utf8'), '');
});

t.test('after an interrupt in the upload, submit names the batch', async (t) => {
  const { submit, input, calls, batches } = await setup(t);
  await writeFile(input, table);
  const { child, ended } = submit(await stallingProxy(t, service, 5), input);
  await working('the first calls', () => calls.length === 5);
  child.kill('SIGINT');
  t.match(
    await ended,
    strictly({ code: 130, stderr: containing(`sluice: batch ${(await batches())[0]!.id} is incomplete. To continue`) }),
  );
});

t.test("a proxy's limit on bodies is one line, and no refusal of the key", async (t) => {
  const { submit, input, items } = await setup(t);
  const proxy = createServer(async (request, response) => {
    await text(request);
    response
      .writeHead(413, { 'content-type': 'text/html' })
      .end('<html>\r\n<h1>413 Request Entity Too Large</h1>\r\n</html>');
  });
  await writeFile(input, items());
  const { code, stderr } = await submit(`http://127.0.0.1:${await listen(t, proxy)}`, input).ended;
  t.equal(code, 2);
  t.match(stderr, /^sluice: [^<\n]*proxy[^<\n]*\n$/);
});
