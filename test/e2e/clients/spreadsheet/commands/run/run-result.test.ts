/** `sluice run` with a result as its input, with a worker and an API on loopback. */
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../../../src/clients/library/index.ts';
import { prepareCalls } from '../../../../../../src/clients/spreadsheet/calls/prepare-calls.ts';
import type { RunOptions } from '../../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { replaceInput } from '../../../../../../src/clients/spreadsheet/commands/run/replace-input.ts';
import { runFile } from '../../../../../../src/clients/spreadsheet/commands/run.ts';
import { addedColumn } from '../../../../../../src/clients/spreadsheet/result/added-cells.ts';
import { useIntake } from '../../../../../support/intake.ts';
import { listen } from '../../../../../support/listen.ts';
import { containing } from '../../../../../support/patterns.ts';
import { plan } from '../../../../../support/table-plan.ts';
import { all } from '../../../../../support/table-samples.ts';
import { thisFile } from '../../../../../support/this-file.ts';
import { startWorker } from '../../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
const add = [addedColumn('new_id=/id', [])];
let upstreams = 0;
const forgetRuns = () => intake.database.query('delete from sluice.run_records');

/** The API answers a body with `bad` with a 422. */
async function setup(t: Test, common: RunOptions = {}) {
  const upstream = `api${upstreams++}`;
  await forgetRuns();
  const calls: string[] = [];
  let ids = 0;
  const server = createServer(async (request, response) => {
    const body = await text(request);
    calls.push(`${request.method} ${request.url} ${body}`);
    response.writeHead(body.includes('bad') ? 422 : 200, { 'content-type': 'application/json' });
    response.end(body.includes('bad') ? '{"message":"no"}' : `{"id":"${upstream}-${++ids}"}`);
  });
  await intake.putUpstream(upstream, {
    base_url: `http://127.0.0.1:${await listen(t, server)}`,
    allow_private_addresses: true,
  });
  const folder = t.testdir();
  const at = (name: string) => join(folder, name);
  async function run(file: string, out: string, more: RunOptions = {}) {
    const said: string[] = [];
    const view = { show: () => worker.wake(), end() {}, say: (line: string) => void said.push(line) };
    const options = { url, upstream, path: '/c', out: at(out), mergeEqual: true, ...common, ...more };
    const { result } = await runFile(at(file), options, view, new AbortController().signal);
    return { result, sent: calls.splice(0).sort(), said: said.join('\n'), output: await readFile(at(out), 'utf8') };
  }
  return { upstream, folder, at, run, save: (name: string, content: string) => writeFile(at(name), content) };
}

t.test('a next step objects to and removes only the apostrophes that Sluice has added', async (t) => {
  const { run, save } = await setup(t);
  await save('in', 'name\nAda\n');
  const { output } = await run('in', 'result', { add });
  await save('result', output.replace('new_id', 'new_id,note').replace(/api\d+-1/, "'-Nx7dash,'=mine"));
  const next = { method: 'PUT', path: '/p/{new_id}', body: '"{note}"', strict: true } as const;
  await t.rejects(run('result', 'next', next), /^row 2: [^\n]*apostrophe[^\n]*"new_id"[^\n]*\nNothing was sent/);
  t.same((await run('result', 'next', { ...next, apostrophes: 'remove' })).sent, [`PUT /p/-Nx7dash "'=mine"`]);
  const again = await run('result', 'again', { strict: true, body: '{"name":"{name}"}' });
  t.same(again.sent, [], 'the first step does not use the cell');
  await save('result', output.replace('new_id', 'profile').replace(/api\d+-1/, "'-Nx7dash"));
  const renamed = { method: 'DELETE', path: '/p/{profile}', strict: true } as const;
  await t.rejects(run('result', 'last', renamed), /apostrophe.*"profile"/);
});

t.test('a corrected result sends only the corrected rows, and is updated in place', async (t) => {
  const { run, save, folder, upstream } = await setup(t, { method: 'PATCH', path: '/c/{id}', add });
  await save('in', 'id,say\n11,hello\n12,bad\n');
  const first = await run('in', 'result');
  await save('result', first.output.replace('bad', 'mended'));
  const { sent, output } = await run('result', 'result');
  t.same(sent, ['PATCH /c/12 {"say":"mended"}']);
  t.equal(
    output,
    `id,say,state,status,message,new_id\n11,hello,succeeded,200,,${upstream}-1\n12,mended,succeeded,200,,${upstream}-2\n`,
  );
  t.same(await readdir(folder), ['in', 'result']);

  const forgotten = await run('result', 'result', { add: [] });
  t.same([forgotten.sent, forgotten.output], [[], output]);
  t.match(forgotten.said, containing('"new_id" came from an earlier --add'));
  await save('result', output.replace('new_id', '$&,Note').replace('-1', '$&,call back'));
  t.same((await run('result', 'result', { empty: 'keep' })).sent, [
    'PATCH /c/11 {"say":"hello","Note":"call back"}',
    'PATCH /c/12 {"say":"mended","Note":""}',
  ]);
});

t.test('another path gets new columns, also the second time, and its result can be updated', async (t) => {
  const { run, save } = await setup(t);
  await save('in', 'name,city\nAda,London\n');
  await run('in', 'a');
  const other = { path: '/orders' };
  await t.rejects(run('a', 'a', other), /is the input/);
  const { sent, output } = await run('a', 'b', other);
  t.same(sent, ['POST /orders {"name":"Ada","city":"London"}']);
  t.equal(
    output,
    'name,city,state,status,message,state_2,status_2,message_2\nAda,London,succeeded,200,,succeeded,200,\n',
  );
  for (const file of ['a', 'b']) {
    const again = await run(file, 'b', other);
    t.same([again.sent, again.output], [[], output], file);
  }
});

t.test('rows that an earlier release sent with the columns of a result are not sent again', async (t) => {
  const { run, save, upstream } = await setup(t, { method: 'PATCH', path: '/c/{id}' });
  const options = {
    scope: upstream,
    method: 'PATCH',
    path: '/c/{id}',
    body: '{"say":"x","state":"failed","status":"422","message":"no"}',
  };
  await intake.submit((await plan('id\n21\n', options)).items.map((item) => ({ ...item, upstream })) as never);
  await save('r', 'id,say,state,status,message\n21,x,failed,422,no\n');
  t.same((await run('r', 'out')).sent, [`PATCH /c/21 ${options.body}`]);
});

t.test('an input that cannot be replaced in one step is refused before any call', async (t) => {
  const { run, save } = await setup(t);
  // Unlike permissions, the limit on the length of a name also binds root.
  const name = 'r'.repeat(250);
  await save(name, 'who,state,status,message\nEdsger,,,\n'); // cspell:ignore Edsger
  await t.rejects(run(name, name), /cannot be replaced in one step/);
  t.equal((await run(name, 'out')).sent.length, 1);
});

t.test('the input stays if writing fails, or if the user saves it meanwhile', async (t) => {
  const folder = t.testdir();
  const file = join(folder, 'r');
  await writeFile(file, 'old', { mode: 0o600 });
  async function* pieces(then: () => Promise<void>) {
    yield Buffer.from('ne');
    await then();
    yield Buffer.from('w');
  }
  const seen = async () => [await readFile(file, 'utf8'), await readdir(folder), (await stat(file)).mode & 0o777];
  await t.rejects(
    replaceInput(
      file,
      pieces(() => Promise.reject(new Error('broken'))),
    ),
    /broken/,
  );
  t.same(await seen(), ['old', ['r'], 0o600]);
  await t.rejects(
    replaceInput(
      file,
      pieces(() => writeFile(file, 'saved')),
    ),
    /changed while it was in use/,
  );
  t.same(await seen(), ['saved', ['r'], 0o600]);
  await replaceInput(
    file,
    pieces(async () => undefined),
  );
  t.same(await seen(), ['new', ['r'], 0o600]);
});

t.test('items get labels, and keep their keys', async (t) => {
  const { upstream } = await setup(t);
  const { calls, keys } = await plan('email\nada@example.com\n', { path: '/c', keyColumn: 'email' });
  const client = new SluiceClient({ baseUrl: url });
  const prepared = await prepareCalls({ client, calls, defaults: { upstream }, signal: new AbortController().signal });
  const item = JSON.parse((await all(prepared.items()))[0]!);
  t.same([item.label, item.idempotency_key, prepared.sha256], ['row 2: ada@example.com', keys[0], calls.sha256]);
});

t.test('a result whose calls are unknown repeats no POST and loses no id', async (t) => {
  const { run, save, upstream } = await setup(t, { add });
  const kept = 'who,state,status,message,new_id\nGrace,succeeded,201,,old-7\n';
  await save('r', `${kept}Alan,failed,422,no,\n`);
  const patched = await run('r', 'patched', { method: 'PATCH', path: '/c/{who}' });
  t.match(patched.output, /\nGrace,succeeded,201,,old-7,succeeded,200,,api/);
  await t.rejects(run('r', 'r', { strict: true }), /row 2: .* another method or path/);
  const { sent, output } = await run('r', 'r', { yes: true });
  t.same([sent, output], [['POST /c {"who":"Alan"}'], `${kept}Alan,succeeded,200,,${upstream}-3\n`]);
});

t.test('a result with another word as a state, or with moved columns, repeats no POST', async (t) => {
  const { run, save } = await setup(t, { add });
  await save('in', 'who\nBarbara\nbad\n');
  const { output } = await run('in', 'r');
  for (const changed of [output.replace('failed', 'fixed'), output.replace(/^(\w+),(\w+)/gm, '$2,$1')]) {
    await save('r', changed);
    await t.rejects(run('r', 'out'), /made before without those columns/);
  }
  t.equal((await run('r', 'out', { again: true, yes: true })).sent.length, 2);
});

t.test('a result that no record explains raises an objection, unless its calls are known', async (t) => {
  const { run, save } = await setup(t, { strict: true, keyColumn: 'id' });
  await save('in', 'id,city\n41,Oslo\n42,bad\n');
  const { output } = await run('in', 'a');
  await forgetRuns();
  await save('other', 'id,text\n43,unrelated\n');
  await run('other', 'b', classify);
  await t.rejects(run('a', 'c', { path: '/orders' }), /row 2: .* another method or path/);
  await save('a', output.replace('bad', 'Rome'));
  t.same((await run('a', 'a')).sent, ['POST /c {"id":"42","city":"Rome"}']);
  t.equal((await run('a', 'c', { path: '/orders', again: true })).sent.length, 2);
});

t.test('a new row that was copied with the state of another raises an objection', async (t) => {
  const { run, save } = await setup(t, { add, keyColumn: 'id', strict: true });
  await save('in', 'id,who\n51,Niklaus\n'); // cspell:ignore Niklaus
  const { output } = await run('in', 'r');
  await save('r', `${output}52,Tony,succeeded,200,,copied\n`);
  await t.rejects(run('r', 'r'), /row 3: .* clear its state/);
  await save('r', `${output}52,Tony,,200,,copied\n`);
  t.same((await run('r', 'r')).sent, ['POST /c {"id":"52","who":"Tony"}']);
});

const classify = { path: '/chat', body: '{"prompt":"Classify: {text}"}' };

t.test('the next step is sent after the result has lost a row, gained a column or got another name', async (t) => {
  const { run, save } = await setup(t, { strict: true });
  await save('in', 'text,team\nslow,red\nbroken,red\n');
  const { output } = await run('in', 'a', { method: 'GET', path: '/teams/{team}' });
  for (const [name, content, calls] of [
    ['a', output.replace(/slow.*\n/, ''), 1],
    ['a', output.replace('message', '$&,note'), 2],
    ['renamed', output, 2],
  ] as const) {
    await save(name, content);
    const next = { path: `/tickets/${name}/${calls}` };
    t.equal((await run(name, `${name}-${calls}`, next)).sent.length, calls);
    t.same((await run(name, `${name}-${calls}`, next)).sent, []);
  }
});

t.test('a result of another upstream raises an objection each time, and the last lines count its rows', async (t) => {
  const { upstream } = await setup(t);
  const { run, save } = await setup(t);
  await save('in', 'text\nstaged\n');
  await run('in', 'a', { upstream });
  const { sent, result } = await run('a', 'a', { yes: true });
  t.same(sent, []);
  t.match(result.at(-2), /^1 row was taken on the file's word/);
  await t.rejects(run('a', 'a', { strict: true }), /row 2: .* another host/);
});

t.test('if records disagree, a POST raises an objection, is not sent, and gets no success', async (t) => {
  const { run, save } = await setup(t, { yes: true });
  await save('in', 'text\none\n');
  await run('in', 'a');
  await save('in', 'text\ntwo\n');
  await run('in', 'b', classify);
  await t.rejects(run('b', 'c', { strict: true }), /row 2: .* another method or path/);
  const { sent, output } = await run('b', 'c');
  t.same(sent, []);
  t.match(output, /\ntwo,succeeded,200,,held,/);
  t.same((await run('c', 'c')).sent, [], 'the output keeps the objection');
  t.same((await run('c', 'c', { retryHeld: true })).sent, ['POST /c {"text":"two"}']);
});

t.test('an output that keeps unknown states does not pass for the earlier output with its name', async (t) => {
  const { run, save } = await setup(t, { yes: true });
  await save('in', 'text\nother\n');
  await run('in', 'out', classify);
  await save('a', 'text,city,state,status,message\nlost,Lima,succeeded,200,\n');
  t.same((await run('a', 'out')).sent, []);
  t.same((await run('out', 'b')).sent, []);
});

t.test('a result from elsewhere with the header of a recorded run is sent with a warning', async (t) => {
  const { run, save } = await setup(t);
  await save('in', 'text\nhere\n');
  await run('in', 'b', classify);
  await save('a', 'text,state,status,message\nelsewhere,succeeded,200,\n');
  const { sent, said } = await run('a', 'c');
  t.same(sent, ['POST /c {"text":"elsewhere"}']);
  t.match(said, /^Warning: .* its POSTs can be repeated/m);
});

t.test(
  'the second step sends the column of the first without an objection, but a return to the first has one',
  async (t) => {
    const { run, save, upstream } = await setup(t, { strict: true });
    await save('in', 'text\nchained\n');
    await run('in', 'a', { add });
    const next = { path: '/tickets', add: [addedColumn('ticket=/id', [])] };
    t.same((await run('a', 'b', next)).sent, [`POST /tickets {"text":"chained","new_id":"${upstream}-1"}`]);
    for (const file of ['a', 'b']) t.same((await run(file, 'b', next)).sent, [], file);
    await t.rejects(run('b', 'c', { add }), /column "ticket" is sent as yours/);
  },
);

t.test('a result without a record repeats no POST after another run has recorded its header', async (t) => {
  const { run, save } = await setup(t);
  await save('in', 'text,city\nfirst,Lima\nsecond,Quito\n');
  const { output } = await run('in', 'a');
  await forgetRuns();
  await run('in', 'b', classify);
  await save('a', output.replace('Lima', 'Paris'));
  t.same((await run('a', 'a')).sent, []);
});
