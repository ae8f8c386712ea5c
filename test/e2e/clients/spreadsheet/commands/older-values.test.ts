/** A later file changes a row whose earlier call has not ended. The API's final values judge. */
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { submissionKey } from '../../../../../src/clients/spreadsheet/submission/submission.ts';
import { eventually } from '../../../../support/eventually.ts';
import { useIntake } from '../../../../support/intake.ts';
import { listen } from '../../../../support/listen.ts';
import { strictly } from '../../../../support/patterns.ts';
import { runHere } from '../../../../support/player/in-process.ts';
import { startProgram } from '../../../../support/program.ts';
import { startRecordingApi } from '../../../../support/recording-api.ts';
import { plan } from '../../../../support/table-plan.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { startWorker } from '../../../../support/worker.ts';

const intake = await useIntake(thisFile);
/** Runs once, between the plan of a command and its upload. */
let beforeUpload: (() => Promise<unknown>) | undefined;
await intake.app.app.ready();
const server = createServer(async (request, response) => {
  if (beforeUpload && request.headers['content-type']?.includes('ndjson')) {
    await beforeUpload();
    beforeUpload = undefined;
  }
  intake.app.app.routing(request, response);
});
const url = `http://127.0.0.1:${await listen(thisFile, server)}`;
const worker = await startWorker(thisFile, { ...intake, awake: true });
const client = new SluiceClient({ baseUrl: url });
let upstreams = 0;

type Fault = 'error' | 'lost' | 'refused' | 'slow';

/** The API takes a PUT as a partial update. */
async function setup(t: Test, method = 'PATCH', definition: object = { idempotency_header: 'Idempotency-Key' }) {
  const upstream = `older${upstreams++}`;
  const control = (verb: 'pause' | 'resume') => intake.request('POST', `/admin/upstreams/${upstream}/${verb}`);
  const records: Record<string, object> = {};
  const slow = Promise.withResolvers<void>();
  let nextFault: Fault | undefined;
  const api = await startRecordingApi(t, async (response, { method, url, body }) => {
    const fault = nextFault;
    nextFault = undefined;
    // The pause keeps the retry waiting.
    if (fault) await control('pause');
    if (fault === 'slow') await slow.promise;
    if (fault === 'lost') return response.destroy();
    if (fault) return response.writeHead(fault === 'refused' ? 422 : 500).end('{}');
    if (method === 'DELETE') delete records[url];
    else records[url] = { ...records[url], ...JSON.parse(body) };
    return response.end('{}');
  });
  await intake.putUpstream(upstream, { base_url: api.url, allow_private_addresses: true, ...definition });
  const folder = t.testdir();
  let file = join(folder, 'in.csv');
  function nameFile(name: string) {
    file = join(folder, name);
  }
  const args = ['--url', url, '--upstream', upstream, '--method', method, '--path', '/{id}'];
  const jobs = async () =>
    (
      await intake.get<{ items: Array<{ job_id: string; state: string; ordering_key: string | null }> }>(
        `/v1/jobs?upstream=${upstream}`,
      )
    ).body.items;
  const has = async (...states: string[]) => (await jobs()).some(({ state }) => states.includes(state));
  async function submit(table: string, ...more: string[]) {
    await writeFile(file, table);
    return startProgram(t, ['submit', file, ...args, ...more]).ended;
  }
  async function run(table: string, ...more: string[]) {
    await writeFile(file, table);
    return runHere([file, ...args, '--out', join(folder, 'out.csv'), ...more], undefined, () => worker.wake());
  }
  /** A run that is interrupted once its rows are stored. */
  async function beginRun(table: string, ...more: string[]) {
    await writeFile(file, table);
    const stop = new AbortController();
    return runHere([file, ...args, '--out', join(folder, 'out.csv'), ...more], stop.signal, () => stop.abort());
  }
  /** Submits the rows as a version without ordering keys does. */
  async function submitUnordered(table: string, idempotencyKey?: string) {
    const { calls } = await plan(table, { scope: upstream, method, path: '/{id}' });
    const defaults = { upstream };
    const options = { defaults, idempotencyKey: idempotencyKey ?? submissionKey(calls, defaults) };
    await Array.fromAsync(client.submitLines(calls.lines, options));
  }
  const sent = () => api.seen.map(({ body }) => Object.values(JSON.parse(body || '{}')).join());
  async function submitWith(fault: Fault, table: string, ...more: string[]) {
    nextFault = fault;
    const ended = await submit(table, ...more);
    worker.wake();
    await eventually('the call was made', async () => !nextFault && (await has('running')) === (fault === 'slow'));
    return ended;
  }
  /** Lets all calls end, and returns what the API has then. */
  async function finish() {
    slow.resolve();
    await control('resume');
    await eventually('no call waits', async () => {
      worker.wake();
      return !(await has('scheduled', 'ready', 'running'));
    });
    return records;
  }
  return {
    api,
    control,
    jobs,
    nameFile,
    submit,
    submitUnordered,
    run,
    beginRun,
    submitWith,
    finish,
    sent,
  };
}

const price = (value: number) => `id,price\n1,${value}\n`;
const priceAndStock = 'id,price,stock\n1,10,3\n';
const named = { code: 1, stderr: /row 2 is not sent, because an earlier call .* Send the table again/ };

const stock = 'id,stock\n1,3\n';
const conclusionOf = async ({ stdout }: { stdout: string }) =>
  (await client.getBatch(JSON.parse(stdout).batch_id)).conclusion;

for (const [method, fault, rows, options] of [
  ['PUT', 'error', 1, []],
  ['PATCH', 'lost', 2, ['--key-column', 'id']],
  ['PATCH', 'slow', 1, []],
] as const) {
  t.test(`submit sends a ${method} after its open call (${fault}), and replays its --key`, async (t) => {
    const { submit, submitWith, finish, sent } = await setup(t, method);
    await submitWith(fault, price(10), ...options);
    const newer = () => submit(`id,price\n${'1,8\n'.repeat(rows)}`, ...options, '--key', fault, '--json');
    t.equal((await newer()).code, 0);
    t.same(await finish(), { '/1': { price: '8' } });
    t.match(JSON.parse((await newer()).stdout), strictly({ exit_code: 0, replayed: rows }));
    t.same(sent(), ['10', '10', '8']);
  });
}

for (const command of ['submit', 'beginRun'] as const) {
  t.test(`${command} keeps a waiting price when a PUT sets the stock`, async (t) => {
    const { control, submit, finish, [command]: send } = await setup(t, 'PUT');
    await control('pause');
    await submit(price(10));
    await send(stock);
    t.same(await finish(), { '/1': { price: '10', stock: '3' } });
  });
}

for (const [command, ...more] of [['submit'], ['run'], ['run', '--retry']] as const) {
  for (const method of ['PUT', 'PATCH']) {
    t.test(
      `a refused price (${method}) stays a failure after a stock file, and ${command} ${more} repeats it`,
      async (t) => {
        const { submit, submitWith, finish, sent, [command]: send } = await setup(t, method);
        const prices = await submitWith('refused', price(10), '--json');
        await finish();
        await (command === 'run' ? send : submit)(stock);
        await finish();
        t.equal(await conclusionOf(prices), 'failure');
        for (const time of ['first', 'second']) {
          t.equal((await send(price(10), ...more)).code, 0, time);
          t.same(await finish(), { '/1': { price: '10', stock: '3' } });
        }
        t.same(sent(), ['10', '3', '10']);
      },
    );
  }
}

t.test('a failed call cannot be retried after submit has sent a newer value', async (t) => {
  const { jobs, submit, submitWith, finish } = await setup(t);
  await submitWith('refused', price(10));
  const [older] = await jobs();
  await submit(price(8));
  await finish();
  await t.rejects(client.retryJob(older!.job_id), { code: 'overtaken' });
  t.same(await finish(), { '/1': { price: '8' } });
});

for (const options of [[], ['--key-column', 'price'], ['--path', '/ticket'], ['--path', '/', '--key-column', 'id']]) {
  t.test(`submit ${options.join(' ')} sends each value for a record once, in order`, async (t) => {
    const { control, submit, finish, api } = await setup(t);
    await control('pause');
    for (const value of [10, 8, 8, 10, 7]) t.equal((await submit(price(value), ...options)).code, 0);
    await finish();
    t.equal((await submit(price(7), ...options)).code, 0, 'the older calls were made after its submission');
    await finish();
    t.same(
      api.seen.map(({ body }) => JSON.parse(body).price),
      ['10', '8', '10', '7'],
    );
  });
}

t.test('the order of a record outlasts the retry of its held call', async (t) => {
  const { jobs, submit, submitWith, finish, sent } = await setup(t, 'PATCH', { on_unknown: 'hold' });
  await submitWith('lost', price(10));
  const [held] = await jobs();
  await submit(price(8));
  await client.retryJob(held!.job_id);
  for (const value of [8, 8, 10]) {
    await finish();
    await submit(price(value));
  }
  await finish();
  t.same(sent(), ['10', '10', '8', '10']);
});

t.test('a row is sent although its older call ends during the upload', async (t) => {
  const { control, submit, finish } = await setup(t);
  await control('pause');
  await submit(price(10));
  beforeUpload = finish;
  t.equal((await submit(price(8))).code, 0);
  t.same(await finish(), { '/1': { price: '8' } });
});

t.test(
  'with --ordering-key none, the rows of a bulk endpoint wait neither for each other, nor for other files',
  async (t) => {
    for (const options of [
      ['--path', '/bulk'],
      ['--path', '/shops/{shop}/items', '--same-url', 'send'],
      ['--path', '/shops/{shop}', '--body', '[{"id":"{id}"}]', '--same-url', 'send'],
    ]) {
      const { control, jobs, submit } = await setup(t);
      await control('pause');
      options.push('--ordering-key', 'none');
      t.equal((await submit('shop,id\na,1\na,2\n', ...options)).code, 0);
      t.same(
        (await jobs()).map((job) => job.ordering_key),
        [null, null],
      );
      t.equal((await submit('shop,id\na,3\n', ...options)).code, 0);
    }
  },
);

t.test('the key cell tells the records at one URL apart', async (t) => {
  for (const [path, ...more] of [
    ['/bulk'],
    ['/shops/{shop}', '--ordering-key', '/shops/{shop}/{id}'],
    ['/shops/{shop}/items'],
  ] as const) {
    const { control, jobs, submit } = await setup(t);
    await control('pause');
    const options = ['--path', path, '--key-column', 'id', '--same-url', 'send', ...more];
    for (const value of [1, 2]) await submit(`shop,id,price\na,1,${value}\na,2,${value}\n`, ...options);
    const keys = (await jobs()).map((job) => job.ordering_key);
    t.same([keys.length, new Set(keys).size], [4, 2], path);
  }
});

t.test('an open call without the ordering key keeps its row back, and its file gives only duplicates', async (t) => {
  const { control, submit, submitUnordered, beginRun, finish, sent } = await setup(t);
  await control('pause');
  await submitUnordered(priceAndStock);
  await submitUnordered(priceAndStock, 'earlier');
  t.match(await submit(priceAndStock), strictly({ code: 0, stdout: /accepted 0, duplicate 1/, stderr: /^$/ }));
  t.match(await submit(priceAndStock, '--key', 'earlier'), strictly({ code: 0, stdout: /stored before/ }));
  t.match(await submit(price(8), '--key', 'fewer'), strictly(named));
  t.match((await beginRun(price(8))).stderr, /row 2 is not sent/);
  t.same(await finish(), { '/1': { price: '10', stock: '3' } });
  t.match(await submit(price(8), '--key', 'fewer'), strictly({ code: 1, stderr: /pass --key NEW/ }));
  t.equal((await submit(price(8))).code, 0);
  await finish();
  t.same(sent(), ['10,3', '8']);
});

t.test('submit sends each header, and the new URL of a key cell when its earlier call has ended', async (t) => {
  const { control, submit, finish, api } = await setup(t, 'PUT');
  await control('pause');
  for (const [shop, value] of Object.entries({ eu: 9, us: 8 }))
    t.equal((await submit(price(value), '--header', `X-Shop: ${shop}`)).code, 0);
  const line = (id: number) => submit(`line,id\n1,${id}\n`, '--key-column', 'line');
  t.equal((await line(2)).code, 0);
  t.match(
    await line(3),
    strictly({ code: 1, stderr: /row 2 is not sent, because the call before the edit.*--replace/ }),
  );
  await finish();
  t.equal((await line(3)).code, 0);
  await finish();
  t.same(api.seen.map(({ headers, url }) => headers['x-shop'] ?? url).sort(), ['/2', '/3', 'eu', 'us']);
});

for (const [name, options, arrived] of [
  ['in.csv', [], ['10', '8']],
  ['in.csv', ['--again'], ['10', '8']],
  ['in.csv', ['--replace'], ['8']],
  ['other.csv', ['--yes'], ['10', '8']],
  ['other.csv', ['--replace'], ['8']],
  ['in.csv', ['--same-url', 'send', '--replace'], ['10', '8']],
] as const) {
  t.test(
    `after a waiting 10 of in.csv and a run of ${name} ${options.join(' ')}, the API gets ${arrived}`,
    async (t) => {
      const { control, nameFile, beginRun, finish, sent } = await setup(t);
      await control('pause');
      await beginRun(price(10));
      nameFile(name);
      const { stderr } = await beginRun(price(8), ...options);
      t.equal(/row 2: sent after an earlier call .* --replace/.test(stderr), !options.join().includes('--replace'));
      await finish();
      t.same(sent(), arrived);
    },
  );
}

t.test('run replaces a failed update only with --replace, and otherwise leaves it a failure', async (t) => {
  for (const [conclusion, options] of Object.entries({ success: ['--replace'], failure: [] })) {
    const { run, submitWith, finish } = await setup(t);
    const first = await submitWith('refused', price(10), '--json');
    await finish();
    t.equal((await run(price(8), ...options)).code, 0);
    t.equal(await conclusionOf(first), conclusion);
  }
});

for (const command of ['submit', 'beginRun'] as const) {
  t.test(`with --same-url send, ${command} repeats no note, whatever the name of its file`, async (t) => {
    const { control, nameFile, finish, sent, [command]: send } = await setup(t);
    async function sendAs(name: string, value: number) {
      nameFile(name);
      await send(price(value), '--same-url', 'send');
    }
    await control('pause');
    for (const _time of ['waiting', 'sent']) {
      await sendAs('a.csv', 1);
      await sendAs('b.csv', 2);
      await sendAs('a.csv', 1);
      await finish();
    }
    await sendAs('c.csv', 1);
    await finish();
    t.same(sent(), ['1', '2']);
  });
}

t.test('with --same-url send, a waiting call without the ordering key keeps no note back', async (t) => {
  const { control, submitUnordered, beginRun, finish, sent } = await setup(t);
  await control('pause');
  await submitUnordered(price(10));
  t.notMatch((await beginRun(price(8), '--same-url', 'send')).stderr, /not sent/);
  await finish();
  t.same(sent().sort(), ['10', '8']);
});

t.test('submit does not repeat an overtaken call that may have taken effect', async (t) => {
  const definition = { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 1 } };
  const { nameFile, submit, submitWith, finish, sent } = await setup(t, 'PATCH', definition);
  await submitWith('lost', price(10));
  await finish();
  nameFile('stock.csv');
  await submit(stock);
  await finish();
  nameFile('in.csv');
  await submit(price(10));
  await finish();
  t.same(sent(), ['10', '3']);
});

t.test('a row that a later row of its own file has overtaken is not sent anew', async (t) => {
  const { submit, submitWith, finish } = await setup(t);
  const options = ['--yes', '--ordering-key', '/{id}'];
  await submitWith('refused', `${price(10)}1,8\n`, ...options);
  await finish();
  await submit(`${price(10)}1,8\n`, ...options);
  t.same(await finish(), { '/1': { price: '8' } });
});

t.test('after a verdict, run repeats an overtaken row that has given up after a 500', async (t) => {
  const definition = { idempotency_header: 'Idempotency-Key', retry: { max_attempts: 1 } };
  const { run, submit, submitWith, finish } = await setup(t, 'PATCH', definition);
  await submitWith('error', price(10));
  await finish();
  await submit(stock);
  await finish();
  await run(price(10), '--retry', '--retry-held');
  t.same(await finish(), { '/1': { price: '10', stock: '3' } });
});

t.test('run --again passes the held call of its row, but keeps a failing call that writes more', async (t) => {
  for (const [fault, table, definition, record] of [
    ['lost', price(10), { on_unknown: 'hold' }, { price: '10' }],
    ['error', priceAndStock, undefined, { price: '10', stock: '3' }],
  ] as const) {
    const { beginRun, submitWith, finish } = await setup(t, 'PUT', definition);
    await submitWith(fault, table);
    await beginRun(price(10), '--again');
    t.same(await finish(), { '/1': record });
  }
});

t.test('run sends an edited row after its running call', async (t) => {
  const { beginRun, submitWith, finish, sent } = await setup(t);
  await submitWith('slow', price(10));
  await beginRun(price(8));
  await finish();
  t.same(sent(), ['10', '10', '8']);
});

t.test('an edited row of a run does not pass a later DELETE of its record', async (t) => {
  const { control, submit, beginRun, finish } = await setup(t, 'PUT');
  await control('pause');
  await beginRun(price(10));
  await submit('id\n1\n', '--method', 'DELETE');
  await beginRun(price(8), '--replace');
  t.same(await finish(), { '/1': { price: '8' } });
});

t.test('a FIFO queue gets each changed value once, in order', async (t) => {
  const { control, submit, finish, api } = await setup(t);
  await intake.putQueue('in-order', { ordering: 'fifo' });
  await control('pause');
  for (const value of [10, 8, 8, 10, 10]) t.equal((await submit(price(value), '--queue', 'in-order')).code, 0);
  await finish();
  t.same(
    api.seen.map(({ body }) => JSON.parse(body).price),
    ['10', '8', '10'],
  );
});

for (const [fault, state, definition] of [
  ['lost', 'held', { on_unknown: 'hold' }],
  ['error', 'failing', undefined],
] as const) {
  t.test(`submit names a row behind a ${state} call, and the command that lets it pass`, async (t) => {
    const { submit, submitWith, finish, sent } = await setup(t, 'PATCH', definition);
    await submitWith(fault, price(10));
    t.notMatch((await submit(price(10))).stderr, /behind/);
    const { code, stderr } = await submit(`${stock}2,4\n`);
    const [, key] = new RegExp(
      `^row 2 waits behind .* is ${state}.*: sluice jobs cancel --idempotency-key '(\\S+)'\n$`,
    ).exec(stderr)!;
    t.equal(code, 0);
    t.equal((await startProgram(t, ['jobs', 'cancel', '--idempotency-key', key!, '--url', url]).ended).code, 0);
    await finish();
    t.same(sent().sort(), ['10', '3', '4']);
  });
}

t.test("a run ends if its row waits behind another table's held call, and names that call", async (t) => {
  const { control, run, submitWith } = await setup(t, 'PATCH', { on_unknown: 'hold' });
  await submitWith('lost', price(10));
  await control('resume');
  t.match(await run(stock), strictly({ code: 5, stderr: /row 2 waits behind .* sluice jobs cancel/ }));
});

t.test('the service says why an edited held row was not sent, and names no "replaces"', async (t) => {
  const { run, submitWith } = await setup(t, 'PATCH', { on_unknown: 'hold' });
  await submitWith('lost', price(10));
  await run(price(8));
  const [batch] = await intake.database.query<{ id: string }>(
    `select batch_id as id from sluice.stored_items where idempotency_key like '%~not-sent-held'`,
  );
  const shown = [await client.getBatch(batch!.id), await Array.fromAsync(client.batchItems(batch!.id))];
  for (const text of shown.map((each) => JSON.stringify(each))) {
    t.match(text, /not sent, because the call before the edit may have taken effect/);
    t.notMatch(text, /replaces/);
  }
});
