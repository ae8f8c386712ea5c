/** Lines from an open pipe outlast a broken connection to the service. */
import { execFileSync } from 'node:child_process';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { SluiceClient } from '../../../../../../src/clients/library/index.ts';
import { runFile } from '../../../../../../src/clients/spreadsheet/commands/run.ts';
import { claimJobs } from '../../../../../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../../../../../src/engine/io/settle/settle-jobs.ts';
import { systemClock } from '../../../../../../src/system/clock.ts';
import { newWorker, settleRow } from '../../../../../support/claims.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { defaults, useIntake } from '../../../../../support/intake.ts';
import { strictly } from '../../../../../support/patterns.ts';

async function setup(t: Test) {
  const intake = await useIntake(t);
  const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
  const cut = () => intake.app.app.server.closeAllConnections();
  t.teardown(cut);
  return { intake, url, cut };
}

t.test('run continues its batch, and each line has one job and one answer', async (t) => {
  const { intake, url, cut } = await setup(t);
  const folder = t.testdir();
  const [pipe, out] = [join(folder, 'pipe'), join(folder, 'out')];
  execFileSync('mkfifo', [pipe]);
  const view = { show() {}, end() {}, say() {} };
  const running = runFile(pipe, { ...defaults, url, out }, view, new AbortController().signal);
  running.catch(() => undefined);
  const writer = await open(pipe, 'w');
  t.teardown(() => writer.close());
  const stored = (count: number) =>
    Promise.race([running, eventually('the lines are stored', async () => (await intake.count('jobs')) === count)]);
  await writer.write('{"idempotency_key":"a"}\n{"idempotency_');
  await stored(1);
  cut();
  await writer.write('key":"b"}\n');
  await stored(2);
  cut();
  await writer.write('{"idempotency_key":"c"}');
  await writer.close();
  await stored(3);
  const workerId = await newWorker(intake.database);
  const { jobs } = await claimJobs(intake.database, { workerId, slots: 3 });
  await settleJobs(
    intake.database,
    workerId,
    jobs.map((job) => settleRow(job)),
  );
  t.match(await running, strictly({ exitCode: 0 }));
  const answers = (await readFile(out, 'utf8')).trim().split('\n');
  t.same(answers.map((line) => JSON.parse(line).idempotency_key).sort(), ['a', 'b', 'c']);
  t.equal(await intake.count('batches'), 1);
});

t.test('a stream that waits for its next line has new patience for each outage', async (t) => {
  const { url, cut } = await setup(t);
  // A stream is idle only from its acceptance on, which can take a while on a busy machine.
  let accepted = 0;
  const client = new SluiceClient({
    baseUrl: url,
    async fetch(...request) {
      const response = await fetch(...request);
      if (response.ok && ++accepted < 3) void systemClock.sleep(1_500).then(cut);
      return response;
    },
  });
  async function* lines(staysOpen: boolean) {
    yield { idempotency_key: 'a' };
    if (staysOpen) await new Promise(() => undefined);
  }
  const submission = client.submitLines(() => lines(accepted < 2), { defaults, patienceMs: 1_000 });
  t.equal((await submission.end()).counts.accepted, 1);
});
