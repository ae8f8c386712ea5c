/** Scripts that worked with a release make the same calls today, and the results of a release send nothing again. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { createEmptyDatabase, createTestDatabase } from '../../support/database.ts';
import { runHere } from '../../support/player/in-process.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { startIn, tableRun } from '../../support/table-run.ts';

/** The last release that took every column as the user's, and the last one that kept no record of its results. */
const [beforeResults, beforeRecords] = ['b83cc72', 'ac26aa64'];
const current = builtFile('main.js');
const tables = {
  'mails.csv': 'id,text\n1,The invoice is wrong\n2,I cannot log in\n',
  'orders.csv': 'id,state,status,message\n1,succeeded,paid,Thanks\n2,failed,open,Sorry\n',
};
const addLabel = ['--add', 'label=/label'];
const classify = ['--body', '{"prompt":"Classify: {text}"}', ...addLabel];
const ticket = ['--body', '{"title":"{text}","queue":"{label}"}'];

async function setup(t: Test) {
  const { folder } = await tableRun(t, current, undefined, { isFirstStart: true });
  const api = await startRecordingApi(t, (response) => response.writeHead(200, json).end('{"label":"support"}'));
  for (const [name, text] of Object.entries(tables)) writeFileSync(join(folder, name), text);
  const { connectionString } = await createEmptyDatabase(t);
  /** Returns the calls of the run. The current version runs in this process, which saves seconds. */
  async function post(main: string, file: string, path: string, out: string, options: readonly string[] = []) {
    const target = ['--to', `POST ${api.url}${path}`, '--database', connectionString];
    const args = [join(folder, file), ...target, '--out', join(folder, out), ...options];
    const { code, stderr } = await (main === current
      ? runHere(args)
      : startIn(t, folder, [main, 'run', ...args]).ended);
    t.equal(code, 0, `${file} to ${path} exits with 0`, { stderr });
    const calls = api.seen.splice(0).map(({ method, url, body }) => `${method} ${url} ${body}`);
    return calls.sort();
  }
  return { post, read: (name: string) => readFileSync(join(folder, name), 'utf8') };
}

t.test("a second step and the user's own states make the calls of a release", needsCommit(beforeResults), async (t) => {
  async function runScripts(main: string) {
    const { post, read } = await setup(t);
    const calls = [
      ...(await post(main, 'mails.csv', '/chat', 'labels.csv', classify)),
      ...(await post(main, 'labels.csv', '/tickets', 'tickets.csv', ticket)),
      ...(await post(main, 'orders.csv', '/orders', 'sent.csv')),
    ];
    return { calls, results: ['tickets.csv', 'sent.csv'].map(read) };
  }
  const expected = await runScripts(releaseFile(beforeResults, 'dist/main.js'));
  t.equal(expected.calls.length, 6, 'the release sends every row');
  t.strictSame(await runScripts(current), expected);
});

t.test('results without a record send nothing again', needsCommit(beforeRecords), async (t) => {
  const old = releaseFile(beforeRecords, 'dist/main.js');
  const { post, read } = await setup(t);
  t.equal((await post(old, 'mails.csv', '/mails', 'stored.csv', addLabel)).length, 2);
  t.equal((await post(old, 'stored.csv', '/tickets', 'tickets.csv')).length, 2);
  const tickets = read('tickets.csv');

  t.strictSame(await post(current, 'tickets.csv', '/tickets', 'tickets.csv'), [], 'a result in place');
  t.equal(read('tickets.csv'), tickets);
  t.strictSame(await post(current, 'stored.csv', '/tickets', 'tickets.csv'), [], 'the second step');
  t.equal(read('tickets.csv'), tickets);
  const elsewhere = ['--database', (await createTestDatabase(t)).connectionString];
  t.strictSame(await post(current, 'stored.csv', '/mails', 'stored.csv', [...addLabel, ...elsewhere]), [], 'lost data');
});
