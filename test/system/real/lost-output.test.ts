/** A terminal that closes, or output that cannot be written, costs no outcome of a call. Needs Linux, python3 and prlimit. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { numberedItems, TestClient } from '../../support/client.ts';
import { createTestDatabase } from '../../support/database.ts';
import { eventually, hangMs } from '../../support/eventually.ts';
import { strictly } from '../../support/patterns.ts';
import { inherited, shortLifeFlags, startProgram } from '../../support/program.ts';
import { openTerminal } from '../../support/pseudo-terminal.ts';
import { startService } from '../../support/service.ts';
import { sample } from '../../support/size.ts';
import { tableRun } from '../../support/table-run.ts';

const inFlight = 20;
const sluice = [process.execPath, ...shortLifeFlags, builtFile('main.js')];

/** A folder, and an API without idempotency keys that responds only when the test says so. */
async function setup(t: Test) {
  const waiting: ServerResponse[] = [];
  const run = await tableRun(t, builtFile('main.js'), (id, response) =>
    id === 0 ? response.end('{}') : waiting.push(response),
  );
  // A run sends its first row alone.
  run.writeRows(0, inFlight);
  const options = `--key-column id --out result.csv --concurrency ${inFlight} --timeout ${hangMs / 1000}s`;
  return {
    ...run,
    runCommand: [...sluice, 'run', 'rows.csv', '--to', `POST ${run.origin}/customers/{id}`, ...options.split(' ')],
    succeededRows: () =>
      run
        .result()
        .slice(1)
        .filter((row) => row.includes(',succeeded,')).length,
    allInFlight: () => eventually('the calls', () => waiting.length === inFlight),
    respond() {
      for (const response of waiting) response.end('{}');
    },
    async submit(log: () => string) {
      const address = await eventually('the service', () => /"address":"([^"]+)".*"ready"/.exec(log())?.[1]);
      const client = new TestClient(address);
      await client.putUpstream('api', run.origin, { idempotency_header: null, on_unknown: 'hold', timeout_ms: hangMs });
      return { client, batchId: (await client.submit('api', numberedItems('order', inFlight))).batch_id };
    },
  };
}

for (const { name, command, codes } of sample(1, [
  // npm itself dies of the signal.
  { name: 'npm start', command: ['npm', 'start', '--no-update-notifier'], codes: [-1] },
  { name: 'sluice serve', command: [...sluice, 'serve'], codes: [] },
])) {
  t.test(`the terminal of \`${name}\` closes: the embedded database stores every outcome`, async (t) => {
    const stage = await setup(t);
    const env = { SLUICE_DATA_DIR: join(stage.folder, '.sluice'), PORT: '0' };
    const terminal = await openTerminal(t, command, builtFile('..'), env);
    const { client, batchId } = await stage.submit(terminal.screen);
    await stage.allInFlight();
    await terminal.close();
    await eventually('the stop to begin', async () => !(await client.batch(batchId).catch(() => undefined)));
    terminal.hangUpAgain();
    stage.respond();
    t.strictSame(await terminal.nonZeroCodes(), codes);
    t.strictSame(stage.databaseProcesses(), []);

    const next = await startService(t, { env });
    t.match((await next.client.batch(batchId)).jobs, strictly({ succeeded: inFlight, held: 0 }));
  });
}

t.test('the terminal of `sluice run` closes: the result has every outcome', async (t) => {
  const stage = await setup(t);
  const terminal = await openTerminal(t, stage.runCommand, stage.folder);
  await stage.allInFlight();
  await terminal.close();
  stage.respond();
  t.strictSame(await terminal.nonZeroCodes(), [130]);
  t.strictSame(stage.databaseProcesses(), []);
  t.equal(stage.succeededRows(), inFlight);
});

t.test('a run under nohup bears a further SIGHUP, and says what would have kept it running', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const stage = await setup(t);
  const terminal = await openTerminal(t, ['nohup', ...stage.runCommand, '--database', connectionString], stage.folder);
  await stage.allInFlight();
  await terminal.close();
  await eventually('the advice', () => readFileSync(join(stage.folder, 'nohup.out'), 'utf8').includes('setsid'));
  terminal.hangUpAgain();
  stage.respond();
  t.strictSame(await terminal.nonZeroCodes(), [130]);
  t.equal(stage.succeededRows(), inFlight);
});

t.test('a service works while its log cannot grow, and logs again when there is room', async (t) => {
  const { connectionString, database } = await createTestDatabase(t);
  const stage = await setup(t);
  const env = { ...inherited(), DATABASE_URL: connectionString, PORT: '0' };
  const child = spawn('sh', ['-c', 'exec "$@" > log 2>&1', 'sh', ...sluice, 'serve'], { cwd: stage.folder, env });
  t.teardown(() => child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  const log = () => readFileSync(join(stage.folder, 'log'), 'latin1');
  const limitFiles = (bytes: number | string) => execFileSync('prlimit', [`--pid=${child.pid}`, `--fsize=${bytes}:`]);
  const { client, batchId } = await stage.submit(log);
  await stage.allInFlight();
  limitFiles(log().length + 5);
  child.kill('SIGTERM');
  await eventually('the stop to begin', async () => !(await client.batch(batchId).catch(() => undefined)));
  limitFiles('unlimited');
  stage.respond();
  t.strictSame(await exited, [0, null]);
  t.equal((await database.query(`select from sluice.attempts where outcome = 'success'`)).length, inFlight);
  t.notMatch(log(), /"SIGTERM"/, 'a dropped line is not kept for later');
  t.notMatch(log(), /.\{"level"/, 'no line continues a cut one');
  t.match(log(), /"msg":"stopped"/);
});

t.test('`sluice watch` ends when the reader of its progress leaves', async (t) => {
  const { connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString, env: { SLUICE_ROLES: 'api' } });
  await client.putUpstream('api', url);
  const { batch_id } = await client.submit('api', numberedItems('order', 1));
  const { child, ended } = startProgram(t, ['watch', batch_id, '--url', url]);
  child.stderr!.destroy();
  t.equal((await ended).code, 141);
});
