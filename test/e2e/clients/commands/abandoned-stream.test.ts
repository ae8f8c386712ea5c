/** No command that follows a batch reports a success if Sluice has closed the batch's stream by itself. */
import { join } from 'node:path';
import t from 'tap';
import { closeSilentStreams } from '../../../../src/features/submit/store/batch-streams.ts';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { created } from '../../../support/looked-up-jobs.ts';
import { startProgram } from '../../../support/program.ts';

t.test('each command shows the advice, and exits with 1', async (t) => {
  t.setTimeout(300_000);
  const s = await useAdvisedJobs(t);
  const url = await s.app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => s.app.app.server.closeAllConnections());
  const folder = t.testdir({ 'calls.ndjson': '{"idempotency_key":"a","path":"/orders"}\n' });
  const file = [join(folder, 'calls.ndjson'), '--upstream', 'api'];
  const sluice = (...args: string[]) => startProgram(t, [...args, '--url', url]).ended;
  const submit = ['submit', ...file, '--key', 'import'];
  const batchId = JSON.parse((await sluice(...submit, '--json')).stdout).batch_id;
  await s.work(created);
  const run = ['run', ...file, '--out', join(folder, 'out.ndjson')];
  t.equal((await sluice(...run)).code, 0);

  // As if the connections had broken after the first line.
  await s.database.query(
    `insert into sluice.batch_streams (batch_id, holder, held_until) select id, id, 'epoch' from sluice.batches`,
  );
  await closeSilentStreams(s.database, { silentSeconds: 0, max: 2 });
  const commands = [
    ['watch', batchId],
    ['answers', batchId, '--follow'],
    [...submit, '--wait'],
    [...submit, '--wait', '--json'],
    run,
  ];
  for (const args of commands) {
    const { code, stdout, stderr } = await sluice(...args);
    t.equal(code, 1, args.join(' '));
    t.match(stdout + stderr, /Sluice has closed it/);
    if (args === run) t.match(stdout, /add --key/);
  }
  const asNewBatch = await sluice(...run, '--key', 'new');
  t.equal(asNewBatch.code, 0);
  t.match(asNewBatch.stdout, /sent nothing/);
});
