/** `--dry-run` with keys that earlier runs have used. */
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { RunOptions } from '../../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../../src/clients/spreadsheet/commands/run.ts';
import { createTestDatabase } from '../../../../support/database.ts';
import { useIntake } from '../../../../support/intake.ts';
import { listen } from '../../../../support/listen.ts';
import { containing } from '../../../../support/patterns.ts';
import { startProgram } from '../../../../support/program.ts';
import { thisFile } from '../../../../support/this-file.ts';
import { startWorker } from '../../../../support/worker.ts';

const intake = await useIntake(thisFile);
const url = await intake.app.app.listen({ port: 0, host: '127.0.0.1' });
thisFile.teardown(() => intake.app.app.server.closeAllConnections());
const worker = await startWorker(thisFile, { ...intake, awake: true });
const api = createServer((_request, response) =>
  response.writeHead(200, { 'content-type': 'application/json' }).end('{}'),
);
const origin = `http://127.0.0.1:${await listen(thisFile, api)}`;
await intake.putUpstream('shop', { base_url: origin, allow_private_addresses: true });

const items = (values: Record<string, number>) =>
  Object.entries(values)
    .map(([key, n]) => `${JSON.stringify({ idempotency_key: key, path: '/x', body: { n } })}\n`)
    .join('');

function setup(t: Test, target: RunOptions = { url, upstream: 'shop' }) {
  const folder = t.testdir();
  const [file, out] = [join(folder, 'in'), join(folder, 'out')];
  return {
    output: () => readFile(out, 'utf8'),
    async run(content: string, more: RunOptions = {}) {
      await writeFile(file, content);
      const view = { show: () => worker.wake(), end() {}, say() {} };
      const report = await runFile(file, { ...target, out, ...more }, view, new AbortController().signal);
      return `${report.exitCode} ${report.result.join('\n')}`;
    },
    async submit(content: string, ...more: string[]) {
      await writeFile(file, content);
      const { code, stdout } = await startProgram(t, ['submit', file, '--url', url, '--upstream', 'shop', ...more])
        .ended;
      return `${code} ${stdout}`;
    },
  };
}

const dryRun = { dryRun: true } as const;
const oneOfEach = /^1 line 3: POST.*\nline 1 has an earlier job.*\nline 2 is a conflict.*\n1 call;/s;

for (const isLocal of [false, true]) {
  t.test(`run counts no duplicate and no conflict as a call, ${isLocal ? 'locally' : 'at a service'}`, async (t) => {
    const local = isLocal ? { to: origin, database: (await createTestDatabase(t)).connectionString } : undefined;
    const { run, output } = setup(t, local);
    t.match(await run(items({ a: 1 }) + items({ a: 2 }), dryRun), /^1 .*line 2.*\n1 call;/s, 'within the file');
    await run(items({ a: 1, b: 1 }));
    t.match(await run(items({ a: 1, b: 2, c: 1 }), dryRun), containing(oneOfEach));
    t.match(await run(items({ a: 1, b: 1 }), dryRun), /^0 .*\n0 calls\./s);
    t.match(await run(items({ a: 1, b: 1 }), { ...dryRun, again: true }), /^0 .*\n2 calls;/s);

    await run(items({ d: 1, e: 1 }), { first: 1 });
    t.match(await output(), /"reason":"not_sent".*--first/);
  });
}

t.test('submit counts no duplicate and no conflict as a call, also far into a file', async (t) => {
  const { run, submit } = setup(t);
  await run(items({ f: 1, g: 1 }));
  t.match(await submit(items({ f: 1, g: 2, h: 1 }), '--dry-run'), containing(oneOfEach));
  const many = Object.fromEntries(Array.from({ length: 10_000 }, (_, n) => [`n${n}`, n]));
  t.match(await submit(items({ ...many, g: 2 }), '--dry-run'), /^1 .*line 10001 is a conflict.*\n10000 calls;/s);
});

t.test('submit counts a row whose value returns, and no unchanged row', async (t) => {
  const { run, submit } = setup(t);
  const prices = (price: number) => `id,price\n1,${price}\n2,5\n`;
  for (const price of [10, 8]) await run(prices(price), { method: 'PUT', path: '/p/{id}' });
  const said = await submit(prices(10), '--method', 'PUT', '--path', '/p/{id}', '--dry-run');
  t.match(said, /^0 row 2: PUT.*\nrow 3 has an earlier job.*\n1 call;/s);
});
