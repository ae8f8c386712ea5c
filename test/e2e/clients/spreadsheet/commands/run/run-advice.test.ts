/** What `run` and `watch` say about jobs without an answer, held jobs and rejected lines is true, and its advice is safe. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { endOf, followBatch } from '../../../../../../src/clients/commands/follow-batch.ts';
import { SluiceClient } from '../../../../../../src/clients/library/index.ts';
import { runFile } from '../../../../../../src/clients/spreadsheet/commands/run.ts';
import { claimJobs } from '../../../../../../src/engine/io/claim/claim-jobs.ts';
import { type SettleRow, settleJobs } from '../../../../../../src/engine/io/settle/settle-jobs.ts';
import { heldUnknown, newWorker, settleRow } from '../../../../../support/claims.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { defaults, useIntake } from '../../../../../support/intake.ts';
import { exhausted } from '../../../../../support/ordered-jobs.ts';
import { containing, strictly } from '../../../../../support/patterns.ts';
import { startProgram } from '../../../../../support/program.ts';

const traceback = `Traceback (most recent call last):\n  File "a.py", line 1, in <module>\n    row['id']\nKeyError: 'id'\n`;
const { signal } = new AbortController();

async function setup(t: Test, content: string) {
  const intake = await useIntake(t);
  const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
  t.teardown(() => intake.app.app.server.closeAllConnections());
  const folder = t.testdir({ 'calls.ndjson': content });
  return {
    intake,
    client: new SluiceClient({ baseUrl: url }),
    async run(more = {}) {
      const said: string[] = [];
      const view = { show() {}, end() {}, say: (text: string) => void said.push(text) };
      const options = { ...defaults, url, out: join(folder, 'out'), ...more };
      const { exitCode, result } = await runFile(join(folder, 'calls.ndjson'), options, view, signal);
      return { exitCode, text: [...said, ...result].join('\n') };
    },
    async hold(key: string, fields: Partial<SettleRow>): Promise<string> {
      await intake.submit([{ idempotency_key: key }]);
      const workerId = await newWorker(intake.database);
      const { jobs } = await claimJobs(intake.database, { workerId, slots: 1 });
      await settleJobs(intake.database, workerId, [settleRow(jobs[0]!, fields)]);
      return (await intake.app.app.inject(`/v1/jobs?idempotency_key=${key}`)).json().items[0].batch_id;
    },
  };
}

t.test('a job that a receipt without a body has ended has no answer, and must not be sent again', async (t) => {
  const { run, hold, intake } = await setup(t, '{"idempotency_key":"a"}\n{"idempotency_key":"b"}\n');
  for (const [key, payload] of Object.entries({ a: {}, b: { status: 201 } })) {
    await hold(key, heldUnknown);
    await intake.app.app.inject({ method: 'PUT', url: `/v1/receipts?key=${key}`, payload });
  }
  const { exitCode, text } = await run();
  t.equal(exitCode, 1);
  t.match(text, /2 jobs succeeded without an answer.*receipt/);
  t.notMatch(text, /max_bytes|--again|incomplete/);
});

t.test('only a job with an unknown outcome is said to have taken effect', async (t) => {
  const { run, hold, client } = await setup(t, '{"idempotency_key":"a"}\n{"idempotency_key":"b"}\n');
  const watch = async (id: string) => (await endOf(client, await client.getBatch(id), signal)).join('\n');
  const held = (reason: 'unknown_account' | 'missing_secret') =>
    ({ next: { kind: 'held', reason }, outcome: 'not_sent', status: null }) as const;
  t.notMatch(await watch(await hold('a', held('unknown_account'))), /taken effect/);
  await hold('b', held('missing_secret'));
  const { exitCode, text } = await run();
  t.equal(exitCode, 5);
  t.notMatch(text, /taken effect/);
  t.match(
    await watch(await hold('c', heldUnknown)),
    /^1 job is held.*\n.*whether the call for "c".* has taken effect/m,
  );
});

t.test('a retry first says that held calls may have taken effect, unless they were never sent', async (t) => {
  t.setTimeout(90_000);
  const { hold, client } = await setup(t, '');
  const retry = (...args: string[]) => startProgram(t, ['retry', ...args, '--url', client.baseUrl]).ended;
  const unsent = await hold('a', {
    next: { kind: 'held', reason: 'missing_secret' },
    outcome: 'not_sent',
    status: null,
  });
  const lost = await hold('b', heldUnknown);
  const stderr = /^1 held call may have taken effect.*\n.*PUT \/v1\/receipts\?key=KEY/s;
  const [unnamed, dry, failedOnly, neverSent, decided] = await Promise.all([
    retry(lost),
    retry(lost, '--state', 'held', '--dry-run'),
    retry(lost, '--state', 'failed'),
    retry(unsent, '--state', 'held'),
    retry(lost, '--in-doubt', 'false'),
  ]);
  t.match(dry, strictly({ code: 0, stdout: /^1 job to retry\n$/, stderr }));
  t.match(
    unnamed,
    strictly({ code: 1, stdout: /^0 jobs retried, 1 skipped\n$/, stderr: /^In doubt: 1\. This retry skips/ }),
  );
  t.hasStrict(decided, { code: 0, stdout: '0 jobs retried\n', stderr: '' });
  t.strictSame(await client.retryFailed(lost), { retried: 0, skipped: 0, by_state: {} });
  t.same([failedOnly.stderr, neverSent.stderr], ['', '']);
  t.match(await retry(lost, '--state', 'held'), strictly({ code: 0, stdout: /^1 job retried\n/, stderr }));
});

t.test('a failed row in doubt is sent again only with both --retry and --retry-held', async (t) => {
  const { run, hold, intake } = await setup(t, '{"idempotency_key":"a"}\n{"idempotency_key":"b"}\n');
  await intake.putUpstream('api', { idempotency_header: null });
  for (const key of 'ab') await hold(key, exhausted);
  const calls = async () => {
    const workerId = await newWorker(intake.database);
    const { jobs } = await claimJobs(intake.database, { workerId, slots: 2 });
    await settleJobs(
      intake.database,
      workerId,
      jobs.map((job) => settleRow(job)),
    );
    return jobs.map((job) => job.idempotencyKey).join('') || false;
  };
  t.match((await run({ retry: true })).text, /In doubt: 2\..*\n.*--retry together with --retry-held/);
  t.equal(await calls(), false);
  for (const [retryHeld, key] of [
    [[2], 'b'],
    [true, 'a'],
  ] as const) {
    const [, sent] = await Promise.all([run({ retry: true, retryHeld }), eventually('a call', calls)]);
    t.equal(sent, key);
  }
});

t.test('the progress and the summary of a batch show its rejected and conflicting items', async (t) => {
  const { intake, client } = await setup(t, '');
  await intake.submit([{ idempotency_key: 'a' }]);
  const items = [
    { idempotency_key: 'a', body: 1 },
    ...['b', 'c'].map((key) => ({ idempotency_key: key, upstream: 'apj' })),
  ];
  const batchId = (await client.submitBatch({ defaults, items })).batch_id!;
  const shown: string[] = [];
  const view = { show: (_done: number, _total: unknown, rest: string) => void shown.push(rest), say() {}, end() {} };
  await followBatch({ client, batchId, view, signal });
  t.same(shown, ['2 rejected, 1 in conflict']);
  const sluice = (command: string) => startProgram(t, [command, batchId, '--url', client.baseUrl]).ended;
  const [watched, failures] = await Promise.all([sluice('watch'), sluice('failures')]);
  const note = /^Items that were not accepted, and have no job: 2 rejected, 1 in conflict/m;
  const list = /^batch \S+ completed: no jobs\n2 items were rejected.*\n.*\n1 item was in conflict.*\n.*\n$/;
  t.match(watched, strictly({ code: 0, stdout: list }));
  t.match(failures, strictly({ code: 0, stdout: note }));
});

t.test('broken lines are no calls, and a new key does not help them', async (t) => {
  const { run } = await setup(t, traceback);
  const dry = await run({ dryRun: true });
  t.match(dry, strictly({ exitCode: 1, text: /\n0 calls; 4 lines would be rejected\. Nothing was sent\.$/ }));
  await run();
  const second = await run();
  t.equal(second.exitCode, 1);
  t.notMatch(second.text, '--key NEW');
});

t.test('a dry run counts the items that the service would reject', async (t) => {
  const lines = ['{"idempotency_key":"a"}', '{"idempotency_key":"b","bdy":1}', '{"body":1,"upstream":"nope"}', '{'];
  const { run } = await setup(t, lines.join('\n'));
  const { text } = await run({ dryRun: true, deriveKeys: true });
  t.match(text, /\n1 call; 3 lines would be rejected; /);
  t.match(text, /line 3: .*would be rejected/);
  t.match(text, /\nSluice rejects line \d: .*there is no (field|upstream)/);
  const absent = await run({
    dryRun: true,
    deriveKeys: true,
    url: undefined,
    upstream: undefined,
    to: 'http://127.0.0.1:9',
  });
  t.match(absent.text, /\n2 calls; 2 lines would be rejected; /, 'without a service');
});

t.test('a dry run gives the reason for each kind of rejection, also without a service', async (t) => {
  const lines = [{ upstream: 'CRM' }, { upstream: 'CRM' }, { bdy: 1 }, { upstream: 'nope' }];
  const { run } = await setup(
    t,
    lines.map((line, at) => JSON.stringify({ idempotency_key: `k${at}`, ...line })).join('\n'),
  );
  const reasonsOf = async (more: object) =>
    (await run({ dryRun: true, ...more })).text.match(/^Sluice rejects .*/gm)?.join('\n');
  t.match(await reasonsOf({}), /^.*line 1: upstream: must .*\n.*line 3: .*no field.*\n.*line 4: .*no upstream.*$/);
  const local = { url: undefined, upstream: undefined, to: 'http://127.0.0.1:9' };
  t.match(await reasonsOf(local), /^.*line 1: upstream: must .*\n.*line 3: .*no field.*$/);
});

t.test('a dry run of rows says that the service refuses the name of their upstream', async (t) => {
  const { run } = await setup(t, 'id,name\n1,Ada\n2,Bo\n');
  const { text } = await run({ dryRun: true, upstream: 'CRM', keyColumn: 'id' });
  t.match(text, /\nSluice rejects row 2: upstream: must have 1 to 63 lower .*\n0 calls; 2 rows would be rejected/);
});

t.test('a line with a derived key can be checked again', async (t) => {
  const { run } = await setup(t, '{"body":1,"upstream":"nope"}\n');
  await run({ deriveKeys: true });
  t.match((await run({ deriveKeys: true })).text, containing('--key NEW'));
});
