/** A run without a service neither skips rows for the answers of another account, nor repeats the POSTs of another folder. */
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { Command } from 'commander';
import t, { type Test } from 'tap';
import { UsageError } from '../../../../src/clients/commands/run-client-command.ts';
import { type RunOptions, runOptions } from '../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../src/clients/spreadsheet/commands/run.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { listen } from '../../../support/listen.ts';
import { ageBatch, ageEnd, retain } from '../../../support/old-rows.ts';

const files = {
  'a.csv': 'name\nAda\nBo\n',
  'b.csv': 'name\nCy\n',
  'names.csv': 'name\nJürgen\n',
  'all.csv': 'name\nAda\nBo\nCy\n',
  'rows.ndjson': '{"name":"Ada"}\n{"name":"Bo"}\n',
  'items.ndjson': '{"idempotency_key":"a","body":{"n":1}}\n{"idempotency_key":"b","body":{"n":2}}\n',
  'batch.jsonl': [1, 2].map((n) => `{"custom_id":${n},"method":"POST","url":"/x","body":{"n":${n}}}\n`).join(''),
};

async function setup(t: Test, answer = '{}') {
  let calls = 0;
  const api = createServer((_request, response) => {
    calls += 1;
    response.writeHead(200, { 'content-type': 'application/json' }).end(answer);
  });
  const to = `http://127.0.0.1:${await listen(t, api)}/x`;
  const folder = t.testdir(files);
  const { connectionString, database } = await createTestDatabase(t);
  let said: string[] = [];
  /** Returns the exit code, and the number of calls that the API got. */
  const run = async (file: string, token: string, ...more: string[]) => {
    const args = ['--to', to, '--database', connectionString, '--out', join(folder, `out-${file}`)];
    const id = /^(items|batch)/.test(file) || more.includes('--key-column') ? [] : ['--merge-equal'];
    const command = runOptions(new Command())
      .exitOverride()
      .parse([...args, ...id, '--header', `X-Key: ${token}`, ...more], { from: 'user' });
    [calls, said] = [0, []];
    const view = { show() {}, end() {}, say: (line: string) => void said.push(line) };
    try {
      const report = await runFile(join(folder, file), command.opts<RunOptions>(), view, new AbortController().signal);
      return [report.exitCode, calls];
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      said.push(error.message);
      return [2, calls];
    }
  };
  return { run, folder, database, said: () => said.join('\n') };
}

for (const file of ['a.csv', 'items.ndjson']) {
  t.test(`${file}: answers of another token stop each run, until --again sends the rows`, async (t) => {
    const { run, said } = await setup(t);
    t.same(await run(file, 'test'), [0, 2]);
    await run(file, 'live', '--dry-run');
    t.match(said(), /another account/, 'a dry run shows what would stop the run');
    t.same(await run(file, 'live'), [2, 0]);
    t.match(said(), /the header x-key has changed.*another account.*--secrets same.*--again.*every POST/);
    t.same(await run(file, 'live'), [2, 0], 'the stopped run has settled nothing');
    t.same(await run(file, 'test'), [0, 0], 'the first token still owns its answers');
    t.same(await run(file, 'live', '--again'), [0, 2]);
    t.same(await run(file, 'live', '--header', 'Accept: text/plain'), [0, 0]);
  });
}

t.test('a run of new rows needs no option, and does not settle the answers of another file', async (t) => {
  const { run, said } = await setup(t);
  await run('a.csv', 'old');
  t.same(await run('b.csv', 'new'), [0, 1]);
  t.same(await run('b.csv', 'new'), [0, 0]);
  t.same(await run('all.csv', 'new'), [2, 0]);
  t.match(said(), /rows 2, 3: .*run a file with only the rows/, '--again alone would repeat the third row');
  await run('a.csv', 'new', '--dry-run', '--secrets', 'same');
  await run('a.csv', 'new', '--dry-run');
  t.match(said(), /another account/);
  t.same(await run('a.csv', 'new'), [2, 0]);
  t.same(await run('a.csv', 'new', '--secrets', 'same'), [0, 0]);
  t.same(await run('a.csv', 'new'), [0, 0], 'once is enough');
});

for (const file of ['a.csv', 'rows.ndjson', 'items.ndjson', 'batch.jsonl']) {
  t.test(`${file}: another data directory with the same --out repeats no POST unasked`, async (t) => {
    const { run, said } = await setup(t);
    const elsewhere = ['--database', (await createTestDatabase(t)).connectionString];
    t.same(await run(file, 'key'), [0, 2]);
    t.same(await run(file, 'key', ...elsewhere), [2, 0]);
    t.match(said(), /the result at --out shows a POST as succeeded.*folder of the first run/);
    t.same(await run(file, 'key'), [0, 0]);
    t.same(await run(file, 'key', ...elsewhere, '--again'), [0, 2]);
  });
}

t.test('in another data directory, a result at --out stops only a table that has one of its rows', async (t) => {
  const { run, folder } = await setup(t);
  const result = 'ref,name,state,status,message\n1,Ada,succeeded,200,\n';
  const runAfterResult = async (table: string, ...more: string[]) => {
    await writeFile(join(folder, 'out-a.csv'), result);
    await writeFile(join(folder, 'a.csv'), table);
    return run('a.csv', 'key', ...more);
  };
  t.same(await runAfterResult('ref,name,city\n1,Ada,Rome\n'), [2, 0], 'with a gained column');
  t.same(await runAfterResult('name\nAda\n'), [2, 0], 'with a lost column');
  t.same(await runAfterResult('ref,name\n1,Ada Lee\n', '--key-column', 'ref'), [2, 0], 'edited');
  t.same(await runAfterResult('ref,name\n2,Bo\n', '--key-column', 'ref'), [0, 1]);
});

t.test('a result at --out counts also if its encoding is not that of the input', async (t) => {
  const { run, folder, said } = await setup(t);
  const out = join(folder, 'out-names.csv');
  await run('names.csv', 'key');
  const result = await readFile(out, 'utf8');
  const elsewhere = ['--database', (await createTestDatabase(t)).connectionString];
  await writeFile(out, result, 'latin1');
  t.same(await run('names.csv', 'key', ...elsewhere), [2, 0]);
  await writeFile(out, result);
  await writeFile(join(folder, 'names.csv'), files['names.csv'], 'latin1');
  t.same(await run('names.csv', 'key', ...elsewhere, '--encoding', 'windows-1252'), [2, 0]);
  t.match(said(), /the result at --out shows a POST as succeeded/);
});

t.test('after retention, its own result at --out stops only the rows that it shows', async (t) => {
  const { run, folder, database } = await setup(t);
  await run('a.csv', 'key');
  const ids = async (table: string) => database.query<{ id: string }>(`select id from sluice.${table}`);
  for (const { id } of await ids('batches')) await ageBatch(database, id, '31 days');
  for (const { id } of await ids('jobs')) await ageEnd(database, id, '31 days');
  t.equal((await retain(database, { retentionDays: 30, keyRetentionDays: 30 })).jobs, 2);
  t.same(await run('a.csv', 'key'), [2, 0]);
  await writeFile(join(folder, 'a.csv'), files['b.csv']);
  t.same(await run('a.csv', 'key'), [0, 1]);
});

t.test('a suspect answer gives the exit code 1, until the printed rule calls it harmless', async (t) => {
  const { run, said } = await setup(t, '{"ok":false}');
  t.same(await run('a.csv', 'key'), [1, 2]);
  t.same(await run('a.csv', 'key'), [1, 0]);
  const [, rule] = /If it is harmless, add instead: --rule '(.*)'/.exec(said())!;
  t.same(await run('a.csv', 'key', '--rule', rule!), [0, 0]);
});

t.test('an answer keeps the value of a header that selects an account or region, but no other value', async (t) => {
  const shown = {
    'X-Shop': 'acme-shop',
    'Stripe-Account': 'acct_1234567',
    'X-Region': 'eu-central-1',
    'X-Site-Key': 'web-shop',
  };
  const hidden = {
    'X-Shop-Token': 'shop-token-1',
    'X-Honeycomb-Team': 'team-key-12',
    'X-Unknown': 'may-be-secret',
    'X-Workspace-Key': 'ws-live-123456',
    'X-Project-Key': 'pk-live-123456',
    'X-Tenant-Key': 'tk-live-123456',
    'X-Auth-Context': 'eyJhbGciOi123',
    'X-Service-Account': 'sa-secret-123',
  };
  const headers = Object.entries({ ...shown, ...hidden });
  const { run, folder } = await setup(t, JSON.stringify({ echo: headers.map(([, value]) => value).join(' ') }));
  const options = headers.flatMap(([name, value]) => ['--header', `${name}: ${value}`]);
  t.same(await run('b.csv', 'token', '--add', 'echo=/echo', ...options), [0, 1]);
  t.match(
    await readFile(join(folder, 'out-b.csv'), 'utf8'),
    /,acme-shop acct_1234567 eu-central-1 web-shop( \*+){8}\n/,
  );
});

t.test('another value of such a header stops a run, also if no header has a secret', async (t) => {
  const { run, said } = await setup(t);
  // An empty token is no secret.
  const inShop = (shop: string) => run('a.csv', '', '--header', `X-Shop: ${shop}`);
  t.same(await inShop('acme-shop'), [0, 2]);
  t.same(await inShop('acme-shop'), [0, 0]);
  t.same(await inShop('other-shop'), [2, 0]);
  t.match(said(), /the header x-shop has changed/);
  t.same(await inShop('acme-shop'), [0, 0]);
});
