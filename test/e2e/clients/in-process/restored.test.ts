/** A run without a service resumes a restored database by itself, and repeats no POST there. */
import { join } from 'node:path';
import { Command } from 'commander';
import t from 'tap';
import { runOptions } from '../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../src/clients/spreadsheet/commands/run.ts';
import { noticeRestore } from '../../../../src/engine/io/definitions/restored.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { sendJson, startRecordingApi } from '../../../support/recording-api.ts';

t.test('the unfinished rows of the backup are held until the user retries them', async (t) => {
  const interrupt = new AbortController();
  const api = await startRecordingApi(t, (response) => {
    interrupt.abort();
    sendJson(response, 201, {});
  });
  const folder = t.testdir({ 'a.csv': 'name\nAda\nBo\nCy\n' });
  const { connectionString, database } = await createTestDatabase(t);
  const run = (signal: AbortSignal, ...more: string[]) => {
    const args = ['--to', `${api.url}/people`, '--database', connectionString, '--out', join(folder, 'out.csv')];
    const command = runOptions(new Command()).parse([...args, '--key-column', 'name', ...more], { from: 'user' });
    return runFile(join(folder, 'a.csv'), command.opts(), { show() {}, end() {}, say() {} }, signal);
  };
  await run(interrupt.signal, '--rate', '1/h');
  t.equal(api.seen.length, 1);

  await noticeRestore(database, true);
  t.not((await run(new AbortController().signal)).exitCode, 0);
  t.equal(api.seen.length, 1);
  t.equal((await run(new AbortController().signal, '--retry-held')).exitCode, 0);
  t.equal(api.seen.length, 3);
});
