/** The results of a release that kept no record of them send nothing again. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { createEmptyDatabase, createTestDatabase } from '../../support/database.ts';
import { runHere } from '../../support/player/in-process.ts';
import { json, startRecordingApi } from '../../support/recording-api.ts';
import { needsCommit, releaseFile } from '../../support/releases/previous-version.ts';
import { startIn, tableRun } from '../../support/table-run.ts';

/** The last release that kept no record of its results. */
const beforeRecords = 'ac26aa64';
const current = builtFile('main.js');
const addLabel = ['--add', 'label=/label'];

async function setup(t: Test) {
  const { folder } = await tableRun(t, current, undefined, { isFirstStart: true });
  const api = await startRecordingApi(t, (response) => response.writeHead(200, json).end('{"label":"support"}'));
  writeFileSync(join(folder, 'mails.csv'), 'id,text\n1,The invoice is wrong\n2,I cannot log in\n');
  const { connectionString } = await createEmptyDatabase(t);
  /** Returns the calls of the run. The current version runs in this process, which saves seconds. */
  async function post(main: string, file: string, path: string, out: string, options: readonly string[] = []) {
    const target = ['--to', `POST ${api.url}${path}`, '--database', connectionString];
    const args = [join(folder, file), ...target, '--out', join(folder, out), ...options];
    const { code, stderr } = await (main === current
      ? runHere([...args, '--merge-equal'])
      : startIn(t, folder, [main, 'run', ...args]).ended);
    t.equal(code, 0, `${file} to ${path} exits with 0`, { stderr });
    const calls = api.seen.splice(0).map(({ method, url, body }) => `${method} ${url} ${body}`);
    return calls.sort();
  }
  return { post, read: (name: string) => readFileSync(join(folder, name), 'utf8') };
}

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
