/** A table that is edited and run again, with a worker and an API on loopback: what the plan says, and what is sent. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { keyedItems } from '../../../../../../src/clients/in-process/items.ts';
import { SluiceClient } from '../../../../../../src/clients/library/index.ts';
import { planTable } from '../../../../../../src/clients/spreadsheet/calls/plan-table.ts';
import type { RunOptions } from '../../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../../../src/clients/spreadsheet/commands/run.ts';
import { addedColumn } from '../../../../../../src/clients/spreadsheet/result/added-cells.ts';
import { planSubmission } from '../../../../../../src/clients/spreadsheet/submission/plan-submission.ts';
import type { Row, Table } from '../../../../../../src/clients/spreadsheet/table/table.ts';
import { fn } from '../../../../../../src/db/functions.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { listen } from '../../../../../support/listen.ts';
import { strictly } from '../../../../../support/patterns.ts';
import { startProgram } from '../../../../../support/program.ts';
import { textRow, workbook } from '../../../../../support/table-samples.ts';
import { thisFile } from '../../../../../support/this-file.ts';
import { startWorker } from '../../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
const client = new SluiceClient({ baseUrl: url });
let upstreams = 0;

/** The API refuses a body with `bad`, and gives no answer to one with `lost`, or to the first with `missed once`. */
async function setup(t: Test, common: RunOptions = {}) {
  const calls: string[] = [];
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const number = calls.push(`${request.method} ${request.url} ${body}`);
    const isMissed = body.includes('missed once') && calls.indexOf(calls.at(-1)!) === number - 1;
    if (body.includes('lost') || isMissed) request.socket.destroy();
    else if (body.includes('own id')) response.end(`{"id":${number}}`);
    else response.writeHead(body.includes('bad') ? 422 : 200).end(`{"number":${number}}`);
  });
  const base_url = `http://127.0.0.1:${await listen(t, server)}`;
  async function newUpstream() {
    const name = `again${upstreams++}`;
    await intake.putUpstream(name, { base_url, allow_private_addresses: true, on_unknown: 'hold' });
    return name;
  }
  const upstream = await newUpstream();
  const folder = t.testdir();
  const out = join(folder, 'out.csv');
  async function run(content: string | Buffer, more: RunOptions = {}, name = 'in.csv') {
    await writeFile(join(folder, name), content);
    const [said, before] = [[] as string[], calls.length];
    const view = { show: () => worker.wake(), end() {}, say: (line: string) => void said.push(line) };
    const options = { url, upstream, path: '/c', out, mergeEqual: true, ...common, ...more };
    const { exitCode, result } = await runFile(join(folder, name), options, view, new AbortController().signal);
    const output = existsSync(out) ? await readFile(out, 'utf8') : '';
    const states = output.match(/(?<=,)(succeeded|failed|held|rejected)(?=,)/g) ?? [];
    return { exitCode, result, said, output, states, sent: calls.slice(before).sort() };
  }
  /** As retention does after 7 days, or with `jobs` if jobs are kept for less time than keys. */
  async function expire(what: 'keys' | 'jobs') {
    const { database } = intake;
    const batches = await database.query<{ id: string }>('select id from sluice.batches where $1 = any (upstreams)', [
      upstream,
    ]);
    const call = (name: string, more = '') =>
      database.query(`select ${fn}.${name}($1, 0, 99, 'infinity'${more})`, [batches.map(({ id }) => id)]);
    await call(what === 'keys' ? 'expire_keys' : 'retire_batches');
    if (what === 'jobs') await call('delete_items', ", '-infinity'");
  }
  return { run, upstream, newUpstream, expire };
}

const patch = { method: 'PATCH', path: '/c/{id}' } as const;

const remove = { method: 'DELETE', path: '/c/{id}' } as const;
const byPath = { orderingKey: '/c/{id}' } as const;
const strict = { strict: true } as const;
const yes = { yes: true } as const;

t.test('two values for one record stop a strict run, but the columns of an earlier --add are no values', async (t) => {
  const { run } = await setup(t, { path: '/c/{id}', ...byPath, ...strict });
  await t.rejects(run('id,price\n1,10\n1,12\n', { updates: true }), /rows 2, 3: the same URL gets different values/);
  const options = { ...patch, empty: 'omit' } as const;
  const first = await run('id,a,b\n1,x,\n1,,y\n', { ...options, add: [addedColumn('n=/number', [])] });
  t.same((await run(first.output, options, 'result.csv')).sent, []);
});

t.test('--same-url send settles two values for one record, for calls that add', async (t) => {
  const { run } = await setup(t, { ...patch, ...strict, body: '{"add_tags":["{tag}"]}' });
  const tags = 'id,tag\n1,new\n1,paid\n';
  await t.rejects(run(tags), /row 2 and row 3 have one path.*--ordering-key/);
  await t.rejects(run(tags, byPath), /rows 2, 3: the same URL gets different values.*--same-url send/);
  const first = await run(tags, { sameUrl: 'send' });
  t.equal(first.sent.length, 2);
  t.same((await run(tags, { sameUrl: 'send' })).sent, [], 'a second run repeats neither');
  t.same((await run(first.output, { sameUrl: 'send' }, 'result.csv')).sent, []);
});

t.test(
  'two values raise no objection in a FIFO queue, or if the key column tells the records of one list apart',
  async (t) => {
    const { run } = await setup(t, strict);
    await intake.putQueue('in-order', { ordering: 'fifo' });
    await intake.putQueue('any-order', {});
    const prices = 'id,price\n1,10\n1,12\n';
    await t.rejects(run(prices, { ...patch, ...byPath, queue: 'any-order' }), /the same URL gets different values/);
    t.equal((await run(prices, { ...patch, queue: 'in-order' })).sent.length, 2);
    const [members, upserts] = ['list,email\n1,ann\n1,bo\n', { updates: true, keyColumn: 'email' }];
    const list = { ...upserts, path: '/lists/{list}' };
    await t.rejects(run(members, list), /row 2 and row 3 have one path/);
    await t.rejects(run(members, { ...list, orderingKey: '{list}' }), /the same URL gets different values/);
    t.equal((await run(members, { ...upserts, path: '/lists/{list}/members' })).sent.length, 2);
  },
);

t.test('a DELETE raises an objection after a POST has made its record again', async (t) => {
  const { run, newUpstream } = await setup(t);
  const table = 'id\n70\n80\na@b.example\n';
  await run(table, remove);
  await run('id,name\n80,bad\n', yes);
  for (const other of [{ path: '/cars' }, { partitionKey: 'other' }, { upstream: await newUpstream() }])
    await run('id\n80\n', other);
  await run('id,quantity,customer_id\n90,80,80\n', {}, 'orders.csv');
  t.same((await run(table, { ...remove, ...strict })).sent, [], 'none of these has made record 80');
  await run('id,contact\n70,x\n9,a@b.example\n', {}, 'new.csv');
  await t.rejects(run(table, { ...remove, ...strict }), /rows 2, 4: .*a later POST .*--undone send/);
  t.match((await run(table, { ...remove, dryRun: true })).said.join(), /rows 2, 4: .*a later POST/);
  t.same((await run(table, { ...remove, ...strict, undone: 'keep' })).sent, []);
  const options = { ...remove, ...strict, undone: 'send' } as const;
  t.same((await run(table, options)).sent, ['DELETE /c/70 ', 'DELETE /c/a%40b.example ']);
  t.same((await run(table, options)).sent, []);
  t.same((await run(table, { ...remove, ...strict })).sent, []);
});

t.test('a POST raises an objection after a DELETE of the record that its answer names', async (t) => {
  const { run } = await setup(t);
  await run('name,quantity\nAda,2\n');
  const table = 'name,quantity\nAda,2\nBo,1\n';
  const first = await run(table);
  await run('id\n1\n', { ...remove, body: '"bad"' });
  await run('id\n2\n', remove);
  await t.rejects(run(table, strict), /row 3: .*a later DELETE .*--undone send/);
  t.same((await run(table, yes)).sent, [], '--yes does not send it');
  const again = await run(first.output, { undone: 'send' }, 'result.csv');
  t.same([again.exitCode, again.sent], [0, ['POST /c {"name":"Bo","quantity":"1"}']]);
  for (const more of [strict, { undone: 'send' } as const]) t.same((await run(table, more)).sent, []);
});

t.test('a POST is not undone if it only refers to the record, or if the record was made again', async (t) => {
  const { run } = await setup(t);
  const table = 'email,boss\nann,\nbo,ann\ncy,eve\ndi,eve\n';
  await run(table);
  await run('id\nann\neve\n', remove);
  await t.rejects(run(table, strict), /row 2: .*a later DELETE/);
  await run('email,city\nann,Rome\n', {}, 'other.csv');
  t.same((await run(table, { undone: 'send' })).sent, []);
});

t.test('a POST is not undone by the DELETE of a record that another POST has made', async (t) => {
  const { run } = await setup(t);
  await run('email\nann\n', {}, 'first.csv');
  await run('say,number\nown id,\n', {}, 'second.csv');
  const table = 'say,id,number,boss\nown id,90,,\nown id,,2,\nhello,,,ann\n';
  await run(table);
  await run('id\n90\n2\nann\n', remove);
  t.same((await run(table, { undone: 'send' })).sent, []);
});

t.test('a new column sends only the corrected POSTs, until --columns says what the other rows are', async (t) => {
  const { run } = await setup(t);
  await run('name,mail\nAda,a\nBo,bad\nCy,c\n');
  const table = 'name,mail,Note\nAda,a,x\nBo,b,\nCy,c,\n';
  const second = await run(table);
  t.same(second.sent, ['POST /c {"name":"Bo","mail":"b","Note":""}']);
  t.same([second.exitCode, second.states], [1, ['rejected', 'succeeded', 'rejected']]);
  t.equal(second.said[0], '3 rows: 0 unchanged, 2 changed, 1 new; 1 call');
  t.match(second.said[1], /^rows 2, 4 are not sent, .* gained or lost columns.*--columns same/);
  t.same((await run(second.output, { out: join(t.testdirName, 'other.csv') }, 'result.csv')).sent, []);
  t.same((await run('name\nAda\nBo\n')).sent, [], 'a lost column');
  const same = await run(table, { columns: 'same' });
  t.same([same.exitCode, same.sent], [0, []]);
  t.match(same.result.at(-1), /add --again/);
  t.notMatch((await run(table)).result.at(-1), /--again/, 'beside rows that are not sent, it would repeat all POSTs');
  t.equal((await run('name,city\nAda,Rome\n', {}, 'other-name.csv')).sent.length, 1);
  t.equal((await run(table, { columns: 'new' })).sent.length, 2);
});

t.test('a key in another spelling raises an objection, and only --spelling new sends its POST', async (t) => {
  const { run } = await setup(t, { keyColumn: 'id' });
  const first = await run('id,name\n101,Ada\n102,Bo\n');
  const exported = 'id,name\n101.0,Ada\n102.0,Bo\n103.0,Cy\n';
  await t.rejects(run(exported, { strict: true }), /rows 2, 3: not sent, .*"101.0" for "101".*restore.*--spelling new/);
  const second = await run(exported);
  t.same(second.sent, ['POST /c {"id":"103.0","name":"Cy"}']);
  t.same([second.exitCode, second.states], [1, ['rejected', 'rejected', 'succeeded']]);
  const result = await run(first.output.replace('101', '101.0'), {}, 'result.csv');
  t.same(result.sent, []);
  t.notMatch([second.said, second.result, result.said, result.result].join(), /--again/);
  const restored = await run('id,name\n101,Ada\n102,Bo\n103.0,Cy\n', { strict: true });
  t.same([restored.exitCode, restored.sent], [0, []]);
  t.equal((await run(exported, { spelling: 'new', strict: true })).sent.length, 2);
  t.same((await run(exported, { strict: true })).sent, [], 'the option is needed only once');
});

t.test('another spelling is found in either direction, also if no request shows the key', async (t) => {
  for (const form of ['in the body', 'not sent', 'job deleted']) {
    const { run, expire } = await setup(t, { keyColumn: 'id', ...(form === 'not sent' && { body: '{"n":"{n}"}' }) });
    // An equal request under another id would be reported too, so each row has its own.
    const table = (...ids: string[]) =>
      `id,n\n${ids.map((id) => `"${id}",x${Buffer.from(id).toString('hex')}\n`).join('')}`;
    await run(table('007', '8.0', '1,234', '+4930', '1200', '0.50', '9007199254740992'));
    if (form === 'job deleted') await expire('jobs');
    const plan = async (...ids: string[]) => (await run(table(...ids), { dryRun: true })).said[0];
    t.match(await plan('7.0', '8', '1234', '4930', '1.2E+03', '5e-1'), /; 0 calls$/, form);
    t.match(await plan('70', '-8', '12', '0.05', 'A7', '9007199254740993'), /; 6 calls$/, 'other numbers');
    t.match(await plan('007', '7'), /1 unchanged, 0 changed, 1 new; 1 call$/, 'the table has both');
  }
});

t.test('another letter case of an address, another Unicode form and invisible characters are spellings', async (t) => {
  const earlier = ['ada@example.com', 'Bo@Example.com', 'Zo\u00eb', 'a\u200bb', 'c d', '12', 'Key'];
  const later = ['Ada@Example.com', 'bo@example.com', 'Zoe\u0308', 'ab', 'c\u00a0d', '\u200e１２.0'];
  const others = Array.from({ length: 30 }, (_, at) => at + 100).join();
  const table = (ids: string[]) =>
    `${others.replace(/\d+/g, 'c$&')},id\n${ids.map((id) => `${others},${id}\n`).join('')}`;
  for (const request of [{}, { path: '/c/{id}' }, { path: '/c?to={id}&x=1' }]) {
    const { run } = await setup(t, { keyColumn: 'id', ...request });
    await run(table(earlier), yes);
    const { sent, states } = await run(table([...later, 'key']));
    t.same([sent.length, states], [1, [...later.map(() => 'rejected'), 'succeeded']]);
    await t.rejects(run(table(['ab']), { strict: true }), /"ab" for "a\\u200bb"/, 'the message shows the difference');
    t.equal((await run(table(later), { spelling: 'new', strict: true })).sent.length, later.length);
  }
});

t.test('a request that does not show its key cell hides an unusual spelling, as the manual says', async (t) => {
  const { run } = await setup(t, { keyColumn: 'id', body: '{"n":"{n}"}' });
  await run('id,n\n121.0000,a\nAda@Example.com,b\nbo@example.com,c\n');
  const { states } = await run('id,n\n121,d\nada@example.com,e\nBo@Example.com,f\n');
  t.same(states, ['succeeded', 'succeeded', 'rejected']);
});

t.test('a refused POST does not withhold its corrected spelling, but a held one does', async (t) => {
  const { run } = await setup(t, { keyColumn: 'id' });
  await run('id,say\n101.0,bad\n102.0,lost\n');
  const corrected = await run('id,say\n101,fine\n102,fine\n');
  t.same([corrected.sent, corrected.states], [['POST /c {"id":"101","say":"fine"}'], ['succeeded', 'rejected']]);
  t.same((await run('id,say\n101.0,fine\n')).sent, [], 'the refused spelling now repeats a success');
});

t.test('a POST that differs only by --nulls or --merged-cells is the same row', async (t) => {
  const rows = [textRow('id', 'region', 'phone'), textRow('1', 'North', '\\N'), textRow('2', '', 'NULL')];
  const file = await workbook({ Data: rows.join('') }, { after: '<mergeCells><mergeCell ref="B2:B3"/></mergeCells>' });
  const readings: RunOptions[] = [
    {},
    { nulls: 'empty', mergedCells: 'repeat', empty: 'null' },
    { nulls: 'empty', empty: 'omit' },
    { nulls: 'text', mergedCells: 'repeat' },
  ];
  for (const [at, first] of readings.entries()) {
    await t.test(`after ${JSON.stringify(first)}`, async (t) => {
      const out = join(t.testdirName, 'out.xlsx');
      const { run } = await setup(t, { out, ...(at % 2 === 1 && { keyColumn: 'id' }) });
      t.equal((await run(file, { ...first, ...yes }, 'in.xlsx')).sent.length, 2);
      for (const later of readings) {
        const { sent, exitCode } = await run(file, { empty: 'keep', ...later }, 'in.xlsx');
        t.same([sent, exitCode], [[], 0], JSON.stringify(later));
      }
    });
  }
});

t.test('--nulls empty sends a refused POST and a PATCH anew, and no POST that has also gained a column', async (t) => {
  const { run } = await setup(t);
  const table = 'id,phone\n1,NULL\nbad,NULL\n';
  await run(table, yes);
  const corrected = await run(table, { nulls: 'empty' });
  t.same(corrected.sent, ['POST /c {"id":"bad","phone":""}']);
  t.match(corrected.said.join('\n'), /row 2: sent with another .*--nulls.*the API still has the earlier values/);
  t.notMatch((await run('id,phone\n1,NULL\n')).said.join(), /earlier values/);
  t.same((await run('id,phone,note\n1,NULL,x\n', { nulls: 'empty' })).sent, []);
  await run('id,phone\n1,NULL\n', { ...patch, ...yes });
  t.same((await run('id,phone\n1,NULL\n', { ...patch, nulls: 'empty', empty: 'keep' })).sent, [
    'PATCH /c/1 {"phone":""}',
  ]);
});

t.test('a DELETE whose URL has no value of its row is sent only with --empty-query', async (t) => {
  const { run } = await setup(t, { method: 'DELETE', path: '/members?email={email}&team=1' });
  const table = 'name,email\nAda,a@example.com\nBo,\nCy," "\n';
  for (const more of [{}, { empty: 'keep' }] as const) {
    await t.rejects(run(table, { ...more, strict: true }), /rows 3, 4: not sent, .*--empty-query send/);
  }
  const first = await run(table);
  t.same(first.sent, ['DELETE /members?email=a%40example.com&team=1 ']);
  t.same([first.exitCode, first.states], [1, ['succeeded', 'rejected', 'rejected']]);
  t.same((await run(table, { again: true })).sent, first.sent);
  t.equal((await run(table, { emptyQuery: 'send', strict: true })).sent.length, 2);
  t.has(await run(table, { strict: true }), { exitCode: 0, sent: { length: 0 } }, 'the option is needed only once');
});

t.test('submit does not send such a DELETE either', async (t) => {
  const { upstream } = await setup(t);
  const file = join(t.testdirName, 'members.csv');
  await writeFile(file, 'name,email\nAda,a\nBo,\n');
  const request = ['--url', url, '--upstream', upstream, '--method', 'DELETE', '--path', '/members?email={email}'];
  const submit = (...more: string[]) => startProgram(t, ['submit', file, ...request, ...more]).ended;
  const { code, stdout, stderr } = await submit();
  t.equal(code, 1);
  t.match(stdout, /accepted 1, duplicate 0, conflict 0, rejected 1/);
  t.match(stderr, /row 3 is not sent, because all cells/);
  t.match((await submit('--empty-query', 'send')).stdout, /accepted 1, duplicate 1, conflict 0, rejected 0/);
});

t.test('submit repeats no POST after --nulls, but sends a PUT anew', async (t) => {
  const { upstream } = await setup(t);
  const file = join(t.testdirName, 'members.csv');
  await writeFile(file, 'id,phone\n1,\\N\n');
  for (const [method, counts] of Object.entries({ POST: /accepted 0, duplicate 1/, PUT: /accepted 1, duplicate 0/ })) {
    const request = ['--url', url, '--upstream', upstream, '--method', method, '--path', `/${method}/{id}`];
    const submit = (...more: string[]) =>
      startProgram(t, ['submit', file, ...request, '--key-column', 'id', '--wait', ...more]).ended;
    t.match((await submit('--yes')).stderr, /such as "\\N" .*--nulls text\.\n/);
    t.match((await submit('--nulls', 'empty', '--empty', 'keep')).stdout, strictly(counts));
  }
});

t.test('another write that may have lost its filter raises an objection', async (t) => {
  const { run } = await setup(t);
  const cases = [
    ['DELETE', '/teams/{id}/members?email={a}', true],
    ['PATCH', '/members?email={a}&name={b}', true],
    ['PUT', '/members?email={a}', true],
    ['DELETE', '/members/{id}?force={a}', false],
    ['DELETE', '/members/{id}/?force={a}', false],
    ['DELETE', '/members?id={id}&email={a}', true],
    ['PATCH', '/teams/{id}/members?notify={a}', false],
    ['POST', '/members?ref={a}', false],
    ['GET', '/members?email={a}', false],
  ] as const;
  for (const [method, path, isObjection] of cases) {
    const { said, sent } = await run('id,a,b\n1,,\n', { method, path, empty: 'omit', ...yes });
    t.same([/row 2: .*--empty-query/.test(said.join('\n')), sent.length], [isObjection, 1], `${method} ${path}`);
  }
});

t.test('with --updates, a key in another spelling raises an objection, and --yes sends it', async (t) => {
  const { run } = await setup(t, { keyColumn: 'id', updates: true, path: '/c/{id}' });
  await run('id,name\n7.0000,Ada\n', yes);
  const { sent, said } = await run('id,name\n7,Ada\n', yes);
  t.same(sent, ['POST /c/7 {"name":"Ada"}']);
  t.match(said[1], /^Warning: row 2: the key cell is another spelling .*"7" for "7.0000"/);
});

t.test('a value that returns to an earlier one is sent, and a dry run shows only that row', async (t) => {
  for (const keys of [{}, { keyColumn: 'id' }]) {
    const { run } = await setup(t, { ...patch, ...keys });
    const table = (tier: string) => `id,tier\n1,plain\n2,${tier}\n`;
    await run(table('gold'));
    await run(table('silver'));
    const dry = await run(table('gold'), { dryRun: true });
    t.same(dry.said, ['2 rows: 1 unchanged, 1 changed, 0 new; 1 call', 'row 3: "tier" was "silver", is now "gold"']);
    t.same(dry.sent, []);
    t.match(dry.result.join('\n'), /^row 3: PATCH \/c\/2 .*\n.*gold.*\n1 call; /);
    const third = await run(table('gold'));
    t.same([third.exitCode, third.sent], [0, ['PATCH /c/2 {"tier":"gold"}']]);
    t.same((await run(table('gold'))).sent, []);
  }
});

t.test('a row is sent again only if a later call to its URL may have overwritten it', async (t) => {
  const { run, upstream } = await setup(t, patch);
  const table = 'id,tier\n1,a\n2,a\n3,a\n4,a\n5,a\n6,a\n';
  await run(table);
  await run('id,city\n1,Rome\n', {}, 'cities.csv');
  await run('id\n2\n', { method: 'DELETE' }, 'gone.csv');
  await run('id,tier\n3,lost\n4,bad\n', { method: 'PUT' }, 'whole.csv');
  const item = {
    idempotency_key: 'by-a-program',
    upstream,
    method: 'PATCH',
    path: '/c/5',
    body: { tier: 'b' },
  } as const;
  const { batch_id } = await client.submitBatch({ items: [item] });
  worker.wake();
  await client.waitForEnd(batch_id);
  // A held call would keep the later calls of its record waiting.
  for await (const { job_id } of client.listJobs({ upstream, state: 'held' })) await client.cancelJob(job_id);
  t.same(
    (await run(table)).sent,
    [2, 3, 5].map((id) => `PATCH /c/${id} {"tier":"a"}`),
  );
  t.same((await run(table)).sent, []);
  t.same((await run('id,city\n1,Rome\n', {}, 'cities.csv')).sent, []);
});

t.test('a POST whose URL was written since raises an objection, and --updates sends it', async (t) => {
  const { run } = await setup(t, { path: '/c/{id}', strict: true });
  const table = 'id,tier\n1,gold\n2,gold\n3,gold\n';
  await run(table);
  await run(table.replace('gold', 'silver'));
  await run('id\n2\n', { method: 'DELETE' }, 'gone.csv');
  const warned = await run(table, { strict: false, yes: true });
  t.same([warned.exitCode, warned.sent], [0, []]);
  t.match(warned.said.join('\n'), /Warning: rows 2, 3: .*--updates/);
  t.same((await run(table, { sameUrl: 'send' })).sent, [], 'POSTs that add need no --yes');
  t.same((await run(table, { updates: true })).sent, ['POST /c/1 {"tier":"gold"}', 'POST /c/2 {"tier":"gold"}']);
  for (const updates of [true, false]) t.same((await run(table, { updates })).sent, []);
});

t.test('with --columns same, a new column sends only the updates that are edited or overwritten', async (t) => {
  for (const method of ['PATCH', 'PUT'] as const) {
    const { run } = await setup(t, { ...patch, method, columns: 'same' });
    await run('id,tier\n1,a\n2,a\n3,a\n');
    await run('id\n3\n', { method: 'DELETE' }, 'gone.csv');
    const { exitCode, sent } = await run('id,tier,note\n1,a,x\n2,b,x\n3,a,x\n');
    t.same([exitCode, sent.map((call) => call.split(' ')[1])], [0, ['/c/2', '/c/3']]);
    t.same((await run('id,tier,note\n1,a,y\n2,a,x\n3,a,x\n')).sent, [`${method} /c/2 {"tier":"a","note":"x"}`]);
    t.equal((await run('id,city\n1,Rome\n')).sent.length, 1, 'no column in common');
    t.equal((await run('id,city,zip\n1,Rome,1\n', { empty: 'omit' })).sent.length, 1, 'the cell may have been empty');
  }
});

t.test('the plan names the run of an answer that is from another file, or older than a write', async (t) => {
  const { run } = await setup(t);
  const said = async (...args: Parameters<typeof run>) => (await run(...args)).said.join('\n');
  await run('pay\n5\n', {}, 'jan.csv');
  t.match(
    await said('pay\n6\n5\n', {}, 'feb.csv'),
    /^row 3: not sent, but answered by the run of "jan.csv" on [\d :-]+ UTC$/m,
  );
  const [get, put] = [
    { ...patch, method: 'GET' },
    { method: 'PUT', path: '/c/{id}?tier={tier}' },
  ] as const;
  const stale = /^row 2: not sent, but answered by the run of "in.csv" .*the URL was written since$/m;
  await run('id\n1\n2\n', get);
  for (const tier of ['gold', 'silver']) t.notMatch(await said(`id,tier\n1,${tier}\n3,a\n`, put), /: answered by/);
  t.ok(stale.test(await said('id\n1\n2\n', get)));
  t.ok(stale.test(await said('id,tier\n1,gold\n3,a\n', put)));
  t.match(await said('id,tier\n4,gold\n4,silver\n4,gold\n', put), /^row 4: answered by the call of an equal row/m);
});

t.test('--first limits new and retried calls, and the other rows do not affect the exit code', async (t) => {
  const { run } = await setup(t);
  const table = 'say\na\nbad1\nbad2\nb\n';
  const trial = await run(table, { first: 1 });
  t.same([trial.exitCode, trial.sent], [0, ['POST /c {"say":"a"}']]);
  const next = await run(trial.output, { first: 2 });
  t.same([next.exitCode, next.states], [1, ['succeeded', 'failed', 'failed', 'rejected']]);
  t.same((await run(table, { first: 1, retry: true })).sent, ['POST /c {"say":"bad1"}']);
  t.same((await run(table)).sent, ['POST /c {"say":"b"}']);
  const items = [1, 2].map((id) => JSON.stringify({ idempotency_key: `first${id}`, body: { id } })).join('\n');
  for (const id of [1, 2]) {
    const { exitCode, sent } = await run(items, { first: 1, out: join(t.testdirName, 'out.ndjson') }, 'in.ndjson');
    t.same([exitCode, sent], [0, [`POST /c {"id":${id}}`]]);
  }
});

t.test('rows with one URL do not overwrite each other', async (t) => {
  const { run } = await setup(t, { method: 'PUT', orderingKey: 'none' });
  await run('id,tier\n1,a\n2,a\n3,a\n');
  t.same((await run('id,tier\n1,a\n2,a\n3,b\n')).sent, ['PUT /c {"id":"3","tier":"b"}']);
  t.same((await run('id,tier\n1,a\n2,a\n3,b\n')).sent, []);
});

t.test('--held-done and --retry-held settle held rows, also by their numbers', async (t) => {
  const { run } = await setup(t, patch);
  const table = (last: string) => `id,say\n1,lost\n2,lost\n3,${last}\n`;
  await run(table('lost'));
  const some = await run(table('fine'), { heldDone: [2] });
  t.same([some.exitCode, some.states, some.sent], [5, ['succeeded', 'held', 'held'], []]);
  const retried = await run(table('fine'), { retryHeld: [4] });
  t.same([retried.states, retried.sent], [['succeeded', 'held', 'succeeded'], ['PATCH /c/3 {"say":"fine"}']]);
  for (const options of [{ heldDone: true }, {}]) {
    const { exitCode, sent } = await run(table('fine'), options);
    t.same([exitCode, sent], [0, []]);
  }
});

t.test('a listed row that was never held raises an objection, and then neither list acts', async (t) => {
  const { run } = await setup(t, { keyColumn: 'ticket' });
  const table = 'ticket,say\n1,a\n2,a\n3,a\n4,lost\n5,lost\n';
  t.match((await run(table)).result.join('\n'), /^Held: rows 5, 6\. .*\nTheir keys are "4" in row 5, "5" in row 6\.$/m);
  const mistaken = { heldDone: [4], retryHeld: [5] };
  await t.rejects(run(table, { ...mistaken, strict: true }), /--held-done 4 names no held row.*"4" in row 5/);
  for (const lists of [mistaken, { heldDone: [5, 99] }, { retryHeld: [{ first: 2, last: 4 }, 6] }]) {
    const { exitCode, states, sent } = await run(table, { ...lists, ...yes });
    t.same([exitCode, states.slice(3), sent], [5, ['held', 'held'], []]);
  }
  const meant = { heldDone: [{ first: 2, last: 5 }], retryHeld: [6], strict: true };
  t.same((await run(table, meant)).sent, ['POST /c {"ticket":"5","say":"lost"}']);
  const edited = table.replace('5,lost', '5,fine');
  t.has(await run(edited, meant), { exitCode: 0, sent: { length: 1 } }, 'row 5 was held');
  t.has(await run(edited, meant), { exitCode: 0, sent: { length: 0 } }, 'both rows were held');
});

t.test('a result that is updated in place also gets the keys of its held rows', async (t) => {
  const { run } = await setup(t, { keyColumn: 'id' });
  const { output } = await run('id,say\na,fine\n');
  t.match((await run(`${output}b,lost,,,\n`, {}, 'out.csv')).result.join('\n'), /^Its key is "b" in row 3\.$/m);
});

t.test('a row that has succeeded after --retry-held can stay in the list', async (t) => {
  const { run } = await setup(t);
  await run('say\nmissed once\nlost\n');
  t.same((await run('say\nmissed once\nlost\n', { retryHeld: [2] })).states, ['succeeded', 'held']);
  t.equal((await run('say\nmissed once\nlost\n', { retryHeld: [2], heldDone: [3], strict: true })).exitCode, 0);
});

t.test(
  'a result with POSTs that are not known here raises an objection at --out, and is kept as the input',
  async (t) => {
    const { run, newUpstream } = await setup(t);
    const table = 'name\nAda\nBo\n';
    const { output } = await run(table);
    const upstream = await newUpstream();
    // A run with another service has left neither calls nor a record.
    const forgetRuns = () => intake.database.query('delete from sluice.run_records', []);
    await forgetRuns();
    await t.rejects(run(table, { upstream }), /not known here/);
    const kept = await run(`${output}Cy,,,\n`, { upstream, out: join(t.testdirName, 'out.csv'), yes: true });
    t.same([kept.exitCode, kept.sent], [0, ['POST /c {"name":"Cy"}']]);
    t.equal(kept.output, `${output}Cy,succeeded,200,\n`);
    await forgetRuns();
    const warned = await run(table, { upstream, ...yes });
    t.match(warned.said.join('\n'), /2, 3.*--out shows a POST as succeeded/);
    t.equal(warned.sent.length, 2);
  },
);

t.test('a call counts as long as its job or its key is kept', async (t) => {
  for (const gone of ['keys', 'jobs'] as const) {
    const { run, expire } = await setup(t, { keyColumn: 'id' });
    await run(`id,say\n${gone}1,a\n${gone}2,a\n`);
    await expire(gone);
    const { sent, states } = await run(`id,say\n${gone}1,a\n${gone}2,b\n${gone}3,a\n`);
    t.same(sent, [`POST /c {"id":"${gone}3","say":"a"}`], gone);
    t.same(states.slice(-2), ['rejected', 'succeeded']);
    if (gone === 'keys') t.equal(states[0], 'succeeded');
  }
});

t.test('another --empty repeats no POST', async (t) => {
  const modes = ['omit', 'null', 'keep'] as const;
  for (const first of modes) {
    const { run } = await setup(t);
    const table = 'name,phone\nAda,\nBob,1\n';
    t.equal((await run(table, { empty: first })).sent.length, 2);
    for (const empty of modes.filter((mode) => mode !== first)) {
      const { sent, states } = await run(table, { empty });
      t.same([sent, states], [[], ['succeeded', 'succeeded']], `${first}, then ${empty}`);
    }
    t.same((await run(table)).sent, [], 'without the option');
    t.same((await run('name,phone,note\nAda,,\nBob,1,x\n', { empty: first })).sent, [], 'with a gained column');
  }
});

t.test('another --empty sends a failed POST with its new body, and so does an update', async (t) => {
  const { run } = await setup(t);
  const table = 'name,phone\nAda,\nbad,\n';
  await run(table);
  t.same((await run(table, { empty: 'omit' })).sent, ['POST /c {"name":"bad"}']);
  await t.rejects(run('id,a\n1,\n', patch), /row 2: a call has an empty cell/);
  t.same((await run('id,a\n1,\n', { ...patch, empty: 'null' })).sent, ['PATCH /c/1 {"a":null}']);
});

t.test('a gained column repeats no POST if --empty changes too, or omits nested members', async (t) => {
  const { run } = await setup(t);
  const table = 'name,phone,note\nAda,,x\nBob,1,x\n';
  await run('name,phone\nAda,\nBob,1\n');
  t.same((await run(table, { empty: 'omit' })).sent, []);
  const nested = (more: string) =>
    ({ path: '/d', empty: 'omit', body: `{"fields":{"name":"{name}","phone":"{phone}"${more}}}` }) as const;
  t.equal((await run(table, nested(''))).sent.length, 2);
  t.same((await run(table, nested(',"note":"{note}"'))).sent, []);
});

t.test('a POST keeps its own answer after another file has sent it without its empty cells', async (t) => {
  const { run } = await setup(t);
  const table = 'name,phone\nAda,\n';
  await run(table);
  t.equal((await run('name\nAda\n', {}, 'names.csv')).sent.length, 1);
  const { exitCode, sent, states } = await run(table);
  t.same([exitCode, sent, states], [0, [], ['succeeded']]);
});

t.test('with --updates, an edit that --first leaves does not keep its state', async (t) => {
  const { run } = await setup(t, { path: '/c/{id}', updates: true });
  const { output } = await run('id,tier\n1,gold\n2,gold\n');
  const { states } = await run(output.replaceAll('gold', 'silver'), { first: 1 }, 'out.csv');
  t.same(states, ['succeeded', 'rejected']);
});

t.test('a row with slashes in its path is found again after an edit', async (t) => {
  const { run } = await setup(t, { path: '/c/{repo:path}', keyColumn: 'repo' });
  t.same((await run('repo,say\nacme/shop,a\n')).sent, ['POST /c/acme/shop {"say":"a"}']);
  t.same((await run('repo,say\nacme/shop,b\n')).sent, []);
});

t.test('a row whose cell an earlier release read as another text keeps its call', async (t) => {
  const { run, upstream } = await setup(t);
  await run('lap\n1899-12-31\n');
  async function* rows(): AsyncGenerator<Row> {
    yield { number: 2, cells: ['01:30'], formerCells: ['1899-12-31'] };
  }
  const sheet = { columns: ['lap'], headerRow: 1, dialect: { kind: 'xlsx', sheet: 'Laps' }, rows } as unknown as Table;
  const calls = await planTable(sheet, { scope: upstream, path: '/c' });
  const [defaults, { signal }] = [{ upstream }, new AbortController()];
  const own = { items: () => keyedItems(calls.items(), defaults), changed: 'none' } as const;
  const { summary, lines } = await planSubmission({ client, calls, defaults, signal }, own, { path: '/c' });
  const { counts, jobs } = await client.submitLines(lines, { defaults }).end();
  t.same([summary.calls, counts.duplicate, jobs.succeeded], [0, 1, 1]);
});
