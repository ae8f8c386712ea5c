/** A later file repeats a row of an earlier one: a value that returns, or an equal payment. The API must get what is meant. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../../src/clients/library/index.ts';
import { createTestApp } from '../../../../support/app.ts';
import { eventually } from '../../../../support/eventually.ts';
import { useIntake } from '../../../../support/intake.ts';
import { strictly } from '../../../../support/patterns.ts';
import { runHere } from '../../../../support/player/in-process.ts';
import { startProgram } from '../../../../support/program.ts';
import { startRecordingApi } from '../../../../support/recording-api.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { startWorker } from '../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
let upstreams = 0;

/** The API refuses a body with `bad`, and gives no answer to one with `lost`. */
async function setup(t: Test, method = 'POST', path = '/payments', id = method === 'POST' ? ['--merge-equal'] : []) {
  const api = await startRecordingApi(t, (response, { body }) => {
    if (body.includes('lost')) response.destroy();
    else response.writeHead(body.includes('bad') ? 422 : 200).end('{}');
  });
  const upstream = `later${upstreams++}`;
  await intake.putUpstream(upstream, { base_url: api.url, allow_private_addresses: true, on_unknown: 'hold' });
  const folder = t.testdir();
  const [file, out] = [join(folder, 'in.csv'), join(folder, 'out.csv')];
  const args = [file, '--url', url, '--upstream', upstream, '--method', method, '--path', path, ...id];
  const sent = () =>
    api.seen.splice(0).map(({ method, body }) => Object.values(JSON.parse(body || '{}')).join() || method);
  async function isIdle() {
    worker.wake();
    const { body } = await intake.get<{ items: Array<{ state: string }> }>(`/v1/jobs?upstream=${upstream}`);
    return !body.items.some(({ state }) => ['scheduled', 'ready', 'running'].includes(state));
  }
  async function runUntil(table: string, signal: AbortSignal | undefined, onProgress: () => void, ...more: string[]) {
    await writeFile(file, table);
    const ended = await runHere([...args, '--out', out, ...more], signal, onProgress);
    return { ...ended, sent: sent().sort() };
  }
  const run = (table: string, ...more: string[]) => runUntil(table, undefined, () => worker.wake(), ...more);
  async function enqueue(table: string, more: string[]) {
    await writeFile(file, table);
    return startProgram(t, ['submit', ...args, ...more]).ended;
  }
  async function submit(table: string, more: string[] = []) {
    const ended = await enqueue(table, more);
    await eventually('no call waits', isIdle);
    return { ...ended, sent: sent().sort() };
  }
  async function pass(days: number) {
    const back = (column: string) => `${column} = ${column} - $2 * interval '1 day'`;
    for (const statement of [
      `update sluice.jobs set ${back('created_at')} where upstream = $1`,
      `update sluice.batches set ${back('created_at')}, ${back('renewed_at')} where $1 = any (upstreams)`,
      `update sluice.attempts set ${back('ended_at')} where job_id in (select id from sluice.jobs where upstream = $1)`,
    ])
      await intake.database.query(statement, [upstream, days]);
  }
  const control = (verb: 'pause' | 'resume') => intake.request('POST', `/admin/upstreams/${upstream}/${verb}`);
  return { run, runUntil, enqueue, submit, control, pass, output: () => readFile(out, 'utf8') };
}

const price = (value: number | string) => `id,price\n1,${value}\n2,5\n`;

for (const method of ['PATCH', 'PUT']) {
  t.test(`submit sends a ${method} whose value returns, and only once`, async (t) => {
    const { submit } = await setup(t, method, '/products/{id}');
    t.same((await submit(price(10))).sent, ['10', '5']);
    t.same((await submit(price(8))).sent, ['8']);
    const third = await submit(price(10), ['--json']);
    t.same([third.code, third.sent], [0, ['10']]);
    const repeated = await submit(price(10), ['--json']);
    t.same([repeated.code, repeated.sent], [0, []]);
    t.equal(JSON.parse(repeated.stdout).batch_id, JSON.parse(third.stdout).batch_id, 'it continues the same batch');
    const keyed = await submit(price(8), ['--json', '--key', `${method}-4`]);
    t.same([JSON.parse(keyed.stdout).idempotency_key, keyed.sent], [`${method}-4`, ['8']]);
  });
}

t.test('submit deletes a record again that was written since', async (t) => {
  const { submit } = await setup(t, 'DELETE', '/products/{id}');
  t.same((await submit('id\n1\n')).sent, ['DELETE']);
  t.same((await submit('id,price\n1,7\n', ['--method', 'PUT'])).sent, ['7']);
  t.same((await submit('id\n1\n')).sent, ['DELETE']);
  t.same((await submit('id,price\n1,7\n', ['--method', 'POST', '--path', '/products', '--key-column', 'id'])).sent, [
    '1,7',
  ]);
  t.match(await submit('id\n1\n'), strictly({ code: 2, stderr: /a later POST .* add --undone send/ }));
  t.same((await submit('id\n1\n', ['--undone', 'send'])).sent, ['DELETE']);
});

t.test('submit of a mended table can be repeated under its --key', async (t) => {
  const { submit } = await setup(t, 'PATCH', '/products/{id}');
  await submit(price('bad'));
  t.same((await submit(price(7), ['--key', 'mended'])).sent, ['7']);
  const repeated = await submit(price(7), ['--key', 'mended']);
  t.same([repeated.code, repeated.sent], [0, []]);
});

t.test('a repeated --key replays its batch, although another file has changed a row since', async (t) => {
  const { submit } = await setup(t, 'PATCH', '/products/{id}');
  const keyed = (value: number, key: string) => submit(price(value), ['--json', '--key', key]);
  await keyed(10, 'first');
  await submit('id,price\n1,8\n2,6\n');
  t.same((await keyed(10, 'returning')).sent, ['10', '5']);
  await keyed(9, 'with-duplicate');
  await submit('id,price\n1,7\n2,7\n');
  for (const { code, sent, stdout } of [
    await keyed(10, 'first'),
    await keyed(10, 'returning'),
    await keyed(9, 'with-duplicate'),
  ])
    t.same([code, sent, JSON.parse(stdout).replayed], [0, [], 2]);
  const other = await keyed(11, 'first');
  t.same([other.code, other.sent], [4, []], 'another table is refused');
});

t.test('a repeated --key replays its batch, although that batch has renewed expiring keys', async (t) => {
  const { submit } = await setup(t, 'PATCH', '/products/{id}');
  const { batch_id } = JSON.parse((await submit(price(10), ['--json'])).stdout);
  await intake.database.query(
    `with batch as (update sluice.batches set created_at = created_at - $2::interval where id = $1)
     update sluice.done_jobs set ended_at = ended_at - $2::interval
      where job_id in (select id from sluice.jobs where batch_id = $1)`,
    [batch_id, '6 days 12 hours'],
  );
  const weekly = () => submit(price(10), ['--key', 'next-week']);
  for (const { code, sent } of [await weekly(), await weekly()]) t.same([code, sent], [0, []]);
});

t.test('submit drops no write that still waits in a FIFO queue', async (t) => {
  const { enqueue, submit, control } = await setup(t, 'PATCH', '/products/{id}');
  await intake.putQueue('in-order', { ordering: 'fifo' });
  const status = (value: string) => `id,status\n1,${value}\n`;
  await control('pause');
  for (const value of ['open', 'paid']) await enqueue(status(value), ['--queue', 'in-order']);
  await control('resume');
  t.same((await submit(status('open'), ['--queue', 'in-order'])).sent, ['open', 'open', 'paid']);
});

t.test('a key that cannot read the earlier calls stops a table, unless the id of a POST is its request', async (t) => {
  const adminKey = 'bootstrap-key-of-the-tests';
  const guarded = await createTestApp(t, (await useIntake(t)).database, { adminKey });
  const baseUrl = await guarded.app.listen({ host: '127.0.0.1', port: 0 });
  t.teardown(() => guarded.app.server.closeAllConnections());
  const { apiKeys } = new SluiceClient({ baseUrl, apiKey: adminKey }).admin;
  const env = { SLUICE_API_KEY: (await apiKeys.create({ name: 'nightly', scopes: ['submit'] })).key };
  const file = join(t.testdir({ 'in.csv': price(10) }), 'in.csv');
  const target = ['--url', baseUrl, '--upstream', 'api', '--path', '/products/{id}', '--method'];
  const submit = (env: Record<string, string>, ...more: string[]) =>
    startProgram(t, ['submit', file, ...target, ...more], { env }).ended;
  t.match(await submit(env, 'PATCH'), strictly({ code: 2, stderr: /the scope read/ }));
  t.match(await submit(env, 'PATCH', '--yes'), strictly({ code: 0, stdout: /accepted 2/ }));
  t.match(await submit(env, 'POST', '--key-column', 'id'), strictly({ code: 2, stderr: /the scope read/ }));
  t.match(await submit(env, 'POST', '--merge-equal'), strictly({ code: 0, stdout: /accepted 2/ }));
  const { stdout } = await submit({}, 'PATCH', '--json');
  t.match(JSON.parse(stdout), strictly({ batch_id: null, error: { code: 'unauthorized' }, exit_code: 4 }));
});

const payments = (...rows: string[]) => `for,amount\n${rows.join('\n')}\n`;
const [january, february] = [payments('rent,400', 'gas,61'), payments('rent,400', 'gas,58')];

for (const command of ['run', 'submit'] as const) {
  t.test(`${command} sends no POST without an id, and with --merge-equal skips an equal one at any time`, async (t) => {
    const { run, submit, pass } = await setup(t, 'POST', '/payments', []);
    const send = (table: string, ...more: string[]) => (command === 'run' ? run(table, ...more) : submit(table, more));
    t.match(
      await send(january),
      strictly({ stderr: /needs an id.*--key-column.*--merge-equal/s, sent: { length: 0 } }),
    );
    for (const [days, table, sent] of [
      [0, january, ['gas,61', 'rent,400']],
      [1, january, []],
      [9, february, ['gas,58']],
    ] as const) {
      await pass(days);
      const ended = await send(table, '--merge-equal');
      t.same([ended.code, ended.sent], [0, sent]);
    }
  });
}

t.test('a dry run of submit needs no id either, if the upstream may repeat the POST', async (t) => {
  const { enqueue } = await setup(t, 'POST', '/chat', []);
  await intake.putUpstream('model', { resend_paths: ['/chat'], paused: true });
  for (const more of [['--dry-run'], []]) t.equal((await enqueue(january, ['--upstream', 'model', ...more])).code, 0);
});

t.test('--again sends an equal POST once more', async (t) => {
  const { run } = await setup(t);
  await run(january);
  t.same((await run(february, '--again')).sent, ['gas,58', 'rent,400']);
  t.match(await run(february), strictly({ code: 0, sent: { length: 0 } }), 'that file again');
});

t.test('a file that is resumed, repeated, longer or mended raises nothing', async (t) => {
  const { run, pass } = await setup(t);
  const steps = [
    [payments('rent,400', 'gas,bad', 'tax,9'), ['rent,400'], '--first', '1'],
    [payments('rent,400', 'gas,bad', 'tax,9'), ['gas,bad', 'tax,9']],
    [payments('rent,400', 'gas,61', 'tax,9'), ['gas,61']],
    [payments('tax,9', 'rent,400', 'gas,61'), []],
    [payments('rent,400', 'gas,61', 'tax,9', 'fee,2'), ['fee,2']],
    ['for,amount,note\nrent,400,a\ngas,61,b\ntax,9,c\nfee,2,d\n', [], '--columns', 'same'],
    ['for,amount,note\nrent,400,a\ngas,61,b\ntax,9,c\nfee,2,d\n', [], '--columns', 'same'],
  ] as const;
  for (const [table, sent, ...more] of steps) {
    const ended = await run(table, '--strict', ...more);
    t.same(ended.sent, sent, table);
    t.notMatch(ended.stderr, /Nothing was sent/);
    await pass(7);
  }
});

t.test('a key column, --updates and a result as the input raise nothing later either', async (t) => {
  const { run, pass, output } = await setup(t);
  await run(january);
  const [header, row] = (await output()).split('\n');
  await run('for,amount\nfee,2\ntax,9\n', '--key-column', 'for');
  await pass(28);
  t.equal((await run('for,amount\nfee,2\n', '--key-column', 'for')).code, 0);
  t.equal((await run(`${header}\n${row}\n`)).code, 0);
  t.equal((await run(february, '--updates', '--ordering-key', 'none')).code, 0);
});

const invoices = (...rows: string[]) => `mail,amount,due,paid\n${rows.join('\n')}\n`;
const exported = invoices(
  'ada@example.com,12.50,2027-01-31,true',
  'bad,7.00,2027-01-02,false',
  'cy@example.com,3.10,2027-01-02,false',
);
const resaved = invoices(
  'ada@example.com,12.5,1/31/2027,TRUE',
  'bo@example.com,7,1/2/2027,FALSE',
  'cy@example.com,3.1,1/2/2027,FALSE',
);
const mended = 'bo@example.com,7,1/2/2027,FALSE';
const asksForColumns = /rows 2, 4.* not sent, .* 12\.5 for 12\.50.*--columns same.*--columns new/;

t.test('run sends only the corrected row of a file that a spreadsheet has saved again', async (t) => {
  const { run, pass } = await setup(t);
  await run(exported);
  const second = await run(resaved);
  t.same([second.code, second.sent], [1, [mended]]);
  t.match(second, strictly({ stderr: asksForColumns }));
  await pass(1);
  const same = await run(resaved, '--columns', 'same', '--strict');
  t.same([same.code, same.sent], [0, []]);
  t.equal((await run(resaved, '--columns', 'new')).sent.length, 2);
});

t.test('rows of a saved result that show a success are counted as not sent, and not as unanswered', async (t) => {
  const { run, output } = await setup(t);
  await run(exported);
  const saved = (await output()).replace('12.50', '12.5').replace('3.10', '3.1');
  t.match((await run(saved)).stdout, /; 2 rows were not sent again; 1 call has no successful/);
  const corrected = saved.replace('bad', 'bo@example.com');
  t.match(await run(corrected), strictly({ code: 1, stdout: /out\.csv; 2 rows were not sent again$/m }));
  t.match(await run(corrected, '--columns', 'same'), strictly({ code: 0, stdout: /3 complete answers/ }));
});

for (const id of [['--merge-equal'], ['--key-column', 'mail']]) {
  t.test(`submit ${id.join(' ')} sends only the corrected row of a file that was saved again`, async (t) => {
    const { submit } = await setup(t, 'POST', '/payments', id);
    await submit(exported);
    const second = await submit(resaved, ['--yes']);
    t.same([second.code, second.sent], [1, [mended]]);
    t.match(second.stderr, /row 2 is not sent, .* 12\.5 for 12\.50.*--columns same.*--columns new.*\n… and 1 more row/);
    const same = await submit(resaved, ['--columns', 'same', '--json']);
    t.same([same.code, same.sent], [0, []]);
    const again = await submit(resaved, ['--columns', 'same', '--json']);
    t.same([again.sent, JSON.parse(again.stdout).batch_id], [[], JSON.parse(same.stdout).batch_id]);
    const anew = await submit(resaved, ['--columns', 'new']);
    t.same([anew.code, anew.sent.length], id.includes('mail') ? [1, 0] : [0, 2], 'a known id is no new row');
  });
}

t.test('submit does not double a POST that still waits in its earlier form', async (t) => {
  const { enqueue, submit, control } = await setup(t);
  await control('pause');
  await enqueue(payments('rent,12.50'), []);
  t.equal((await enqueue(payments('rent,12.5'), [])).code, 1);
  await control('resume');
  t.same((await submit(payments('rent,12.5'), ['--columns', 'same'])).sent, ['rent,12.50']);
});

t.test('a cell is recognised in the path, in a list and in a longer text, and after a lost response', async (t) => {
  const { run } = await setup(t, 'POST', '/customers/{id}/invoices');
  const body = ['--body', '{"lines":[{"price":"{price:number}"}],"note":"{price} EUR by {due}","for":"{for}"}'];
  await run('id,price,due,for\n007,12.50,2027-01-31,rent\n008,2.00,2027-01-31,lost\n', ...body);
  const second = await run('id,price,due,for\n7,12.5,31.01.27,rent\n8,2,31.01.27,lost\n', ...body);
  t.same(second.sent, []);
  t.match(second.stderr, /rows 2, 3 are not sent, .*--columns same/);
});

t.test('real second payments are sent', async (t) => {
  const cases = [
    ['2027-01-02', '2027-02-01'],
    ['1/2/2027', '2/1/2027'],
    ['10:15', '15:10'],
    ['12.50', '125'],
    ['Ab', 'AB'],
    ['1234567890123456788', '1234567890123456789', '--body', '{"id":"{amount:number}"}'],
  ];
  for (const [first, second, ...more] of cases) {
    const { run } = await setup(t);
    await run(payments(`rent,${first}`), ...more);
    const ended = await run(payments(`rent,${second}`), '--strict', ...more);
    t.same([ended.code, ended.sent.length], [0, 1], `${second} after ${first}`);
  }
});

t.test('a payment with another id or another cell in a header is sent, and so is a respelled update', async (t) => {
  const body = ['--body', '{"amount":"{amount}"}'];
  for (const [second, ...more] of [
    ['b,12.5', '--key-column', 'for'],
    ['b,12.50', '--header', 'Account: {for}'],
    ['a,12.5', '--key-column', 'for', '--updates', '--columns', 'same'],
  ]) {
    const { run } = await setup(t);
    await run(payments('a,12.50'), ...body, ...more);
    t.equal((await run(payments(second!), ...body, ...more)).sent.length, 1, more.join(' '));
  }
});

t.test("a file that was saved again and has grown sends February's payment, in either order of dates", async (t) => {
  for (const [old, added] of [
    ['1/2/2027', '2/1/2027'],
    ['2/1/2027', '1/2/2027'],
  ]) {
    const { run } = await setup(t);
    await run(payments('rent,2027-01-02'));
    t.same((await run(payments(`rent,${old}`, `rent,${added}`), '--columns', 'same')).sent, [`rent,${added}`]);
  }
});

t.test('a run that was killed goes on the next day, and so does a file whose refused row is mended', async (t) => {
  const { run, runUntil, pass, control } = await setup(t);
  await control('pause');
  const killed = new AbortController();
  await runUntil(january, killed.signal, () => killed.abort());
  await pass(1);
  const resumed = await runUntil(january, undefined, () => void control('resume').then(() => worker.wake()));
  t.same([resumed.code, resumed.sent], [0, ['gas,61', 'rent,400']]);
  await run(`${january}tax,bad\n`);
  for (const sent of [['tax,9'], []]) {
    await pass(1);
    const ended = await run(`${january}tax,9\n`, '--strict');
    t.same([ended.code, ended.sent], [0, sent]);
  }
});

for (const [method, path, ...options] of [
  ['PUT', '/people/{name}'],
  ['POST', '/people', '--key-column', 'name'],
] as const) {
  t.test(`submit objects to a sparse last record only until its ${method} was sent`, async (t) => {
    const { submit } = await setup(t, method, path, []);
    const people = (more = '') => `name,email,city\nAda,ada@example.com,Rome\nBo,bo@example.com,Oslo\n${more}Cy,,\n`;
    const night = (table: string, ...more: string[]) => submit(table, [...options, '--empty', 'null', ...more]);
    t.equal((await night(people(), '--yes')).sent.length, 3);
    t.equal((await night(people())).code, 0);
    const grown = await night(people('Di,di@example.com,Bern\n'));
    t.same([grown.code, grown.sent.length], [0, 1]);
    t.match(await night(`${people()}Confidential,,\n`), strictly({ code: 2, stderr: /row 5: shaped like a footer/ }));
  });
}
