/** `run` and `watch` say why jobs wait, in the words of the batch's condition. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { progressIn } from '../../../../src/clients/commands/batch-progress.ts';
import { plainView } from '../../../../src/clients/commands/progress-view.ts';
import type { BatchProgress } from '../../../../src/clients/library/index.ts';
import { ownNames } from '../../../../src/clients/spreadsheet/commands/run/own-names.ts';
import { runFile } from '../../../../src/clients/spreadsheet/commands/run.ts';
import { endpointRemedy, evenPaceRemedy } from '../../../../src/engine/decisions/reports/remedies.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { newWorker, settleRow, throttledFor } from '../../../support/claims.ts';
import { defaults, useIntake } from '../../../support/intake.ts';
import { accepted, task, useOperations } from '../../../support/operations.ts';
import { strictly } from '../../../support/patterns.ts';

t.test('when a daily quota is spent, run says so on stderr and in the waiting rows', async (t) => {
  const { app, database } = await useIntake(t);
  const url = await app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => app.app.server.closeAllConnections());
  const workerId = await newWorker(database);
  const folder = t.testdir({ 'rows.csv': 'id\n1\n2\n' });
  const interrupt = new AbortController();
  const shown = new EventTarget();
  const said: string[] = [];
  const view = {
    show(_done: number, _total: number | null, rest: string) {
      if (!rest.endsWith('uploaded')) shown.dispatchEvent(new Event('progress'));
    },
    end() {},
    say(text: string) {
      said.push(text);
      if (text.includes('cooling')) interrupt.abort();
    },
  };
  const out = join(folder, 'out.csv');
  const signal = AbortSignal.any([interrupt.signal, AbortSignal.timeout(15_000)]);
  const running = runFile(join(folder, 'rows.csv'), { ...defaults, url, out, keyColumn: 'id' }, view, signal);
  await once(shown, 'progress');
  // The job is ready again, so no count of the batch changes.
  const { jobs } = await claimJobs(database, { workerId, slots: 1 });
  const refusal = { ...throttledFor(3_600_000), excerpt: 'Daily quota exceeded', message: 'Daily quota exceeded' };
  await settleJobs(database, workerId, [settleRow(jobs[0]!, refusal)]);
  await running;
  const words = /api is cooling until .*429.*Daily quota exceeded/;
  t.equal(said.filter((line) => words.test(line)).length, 1);
  t.match((await readFile(out, 'utf8')).split('\n')[2], strictly(words));
});

t.test('run says that the API is working, waits for it, and ends with its message', async (t) => {
  const { app, work, database } = await useOperations(t);
  const url = await app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => app.app.server.closeAllConnections());
  const folder = t.testdir({ 'rows.csv': 'id\n1\n2\n' });
  const shown = new EventTarget();
  const view = {
    show: (_done, _total, words) => shown.dispatchEvent(new Event(words.split(' · ').at(-1))),
    end() {},
    say() {},
  };
  const [stored, working] = ['2 ready', '2 that the API is working on'].map((words) => once(shown, words));
  const over = new AbortController();
  t.teardown(() => over.abort());
  const options = { ...defaults, url, out: join(folder, 'out.csv'), keyColumn: 'id' };
  const running = runFile(join(folder, 'rows.csv'), options, view, over.signal);
  await stored;
  await work(accepted);
  await working;
  await database.query('update sluice.parked_jobs set due_at = now()');
  await work(task('failed', { error: { message: 'bad id' } }));
  const { exitCode, result } = await running;
  t.equal(exitCode, 1);
  t.match(result.join('\n'), /2 jobs failed after the API had accepted the call: "bad id"/);
});

function setup() {
  const [said, shown] = [[] as string[], [] as string[]];
  let nowMs = 0;
  const show = progressIn(
    { show: (_done, _total, rest) => void shown.push(rest), say: (text) => void said.push(text), end() {} },
    { ...systemClock, wallMs: () => nowMs, monotonicMs: () => nowMs },
  );
  const see = (state: string, cause: string | null, { succeeded = 0, untilS = 0, ready = 9, running = 0 } = {}) => {
    nowMs += 1_000;
    const jobs = { scheduled: 0, ready, running, succeeded, failed: 0, held: 0, cancelled: 0, expired: 0 };
    const condition = { state, cause, until: untilS === 0 ? null : new Date(untilS * 1_000).toISOString() };
    show({ status: 'processing', jobs, counts: {}, suspects: 0, eta: null, condition } as unknown as BatchProgress);
  };
  return { said, shown, see };
}

t.test('a cause is said once for each change', (t) => {
  const { said, shown, see } = setup();
  see('paused', 'Paused.');
  see('paused', 'Paused.');
  see('processing', null, { succeeded: 1 });
  see('paused', 'Paused.', { succeeded: 1 });
  t.equal(shown.at(-1), 'paused · 9 ready', 'no rate and no time while nothing can start');
  see('cooling', 'Cooling until 00:10.', { untilS: 600 });
  see('cooling', 'Cooling until 00:20.', { untilS: 1_200 });
  t.same(said, ['Paused.', 'Paused.', 'Cooling until 00:10.', 'Cooling until 00:20.']);
  t.end();
});

t.test('short waits, changing numbers and the steps of a pace fill no log', (t) => {
  const { said, see } = setup();
  for (let round = 1; round < 20; round += 1) {
    see('cooling', 'Cooling.', { succeeded: round, untilS: 3 * round });
    see('probing', 'Probing.', { succeeded: round });
    see('slowed', `Slowed to ${round} per second.`, { succeeded: round });
  }
  for (const jobs of ['1 job', '2 jobs', '1,000 jobs']) see('waiting', `The time of ${jobs} has not come.`);
  t.same(said, ['Probing.', 'Slowed to 1 per second.', 'The time of 1 job has not come.']);
  t.end();
});

t.test('a wait of an hour for two batches says each cause once, and their counts once a minute', (t) => {
  const { said, see } = setup();
  let [nowMs, lines] = [0, 0];
  const view = plainView({ ...systemClock, monotonicMs: () => nowMs }, () => lines++);
  for (; nowMs < 3_600_000; nowMs += 1_000) {
    for (const cause of ['Failing since 00:10.', 'Failing since 00:11.']) see('waiting', cause);
    view.show(0, 2, 'waiting');
  }
  t.same([said.length, lines], [2, 60]);
  t.end();
});

t.test('an even pace is not said, and the seconds of a time repeat no cause', (t) => {
  const { said, see } = setup();
  see('processing', 'Calls to api are spread evenly at 10 per second.');
  for (const time of ['00:10', '00:10:20', '00:10:21']) see('cooling', `Cooling until ${time} UTC.`, { untilS: 620 });
  t.same(said, ['Cooling until 00:10 UTC.']);
  t.end();
});

t.test('a pace is said again when its cause gains a remedy', (t) => {
  const { said, see } = setup();
  for (const cause of ['Slowed.', 'Slowed. Do this.', 'Slowed.', 'Slowed. Do this.']) see('slowed', cause);
  t.same(said, ['Slowed.', 'Slowed. Do this.']);
  t.end();
});

t.test('short cooldowns in a row are said when no job ends', (t) => {
  const { said, see } = setup();
  for (let second = 1; second < 20; second += 1) see('cooling', 'Cooling (429: Quota spent).', { untilS: second + 1 });
  t.same(said, ['Cooling (429: Quota spent).']);
  t.end();
});

t.test('a run without a service names only options that were given', (t) => {
  const target = { upstream: 'run-ab', scope: 'https://api.example.com' };
  t.equal(ownNames(target, {})('limited by run-ab-in-flight'), 'limited by the number of calls in flight');
  t.equal(
    ownNames(target, { concurrency: 2 })('run-ab-in-flight, run-ab-60s, run-ab'),
    '--concurrency, --rate, https://api.example.com',
  );
  const remedies = `${evenPaceRemedy('run-ab')} ${endpointRemedy({ endpoint: null, shares_cooldown: false, do_others_pass: true })}`;
  t.equal(ownNames(target, {})(`Slowed. ${remedies}`), "Slowed. --pace even can avoid the API's refusals.");
  const cancel = 'or cancel the refused jobs if only their requests are wrong.';
  for (const step of [
    'Sluice tries again at 00:10 UTC. Resume the batch to try at once',
    'No other job can try. Correct the cause and resume the batch',
  ])
    t.equal(ownNames(target, {})(`It refuses all calls. ${step}, ${cancel}`), 'It refuses all calls.');
  t.end();
});

t.test('no time is promised for a last job that keeps failing', (t) => {
  const { shown, see } = setup();
  see('processing', null);
  see('processing', null, { succeeded: 4, ready: 5 });
  t.match(shown.at(-1), /s left/);
  see('processing', null, { succeeded: 8, ready: 0, running: 1 });
  t.notMatch(shown.at(-1), /left/, 'during its call');
  see('processing', '1 job keeps failing.', { succeeded: 8, ready: 1 });
  t.notMatch(shown.at(-1), /left/, 'before its call');
  t.end();
});
