/** What a run without a service says about its time, slow answers and certificates. */
import { writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { join } from 'node:path';
import { Command } from 'commander';
import t, { type Test } from 'tap';
import { type RunOptions, runOptions } from '../../../../src/clients/spreadsheet/commands/run/options.ts';
import { runFile } from '../../../../src/clients/spreadsheet/commands/run.ts';
import { createAuthority } from '../../../support/certificates.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { listen } from '../../../support/listen.ts';
import { strictly } from '../../../support/patterns.ts';
import { programFile } from '../../../support/quick-program.ts';
import { startIn } from '../../../support/table-run.ts';

const serve = async (t: Test, respond: RequestListener) => `http://127.0.0.1:${await listen(t, createServer(respond))}`;

async function setup(t: Test, origin: string, rows: number, text = 'a') {
  const table = `id,text\n${Array.from({ length: rows }, (_, id) => `${id},${text}\n`).join('')}`;
  const folder = t.testdir({ 'rows.csv': table });
  const file = join(folder, 'rows.csv');
  const { connectionString } = await createTestDatabase(t);
  const args = ['--to', `${origin}/x`, '--database', connectionString, '--out', join(folder, 'out.csv')];
  args.push('--key-column', 'id');
  const run = async (...more: string[]) => {
    const command = runOptions(new Command())
      .exitOverride()
      .parse([...args, ...more], { from: 'user' });
    const said: string[] = [];
    const view = { show() {}, end() {}, say: (line: string) => void said.push(line) };
    const { exitCode, result } = await runFile(file, command.opts<RunOptions>(), view, new AbortController().signal);
    return { exitCode, stdout: result.join('\n'), stderr: said.join('\n') };
  };
  return { run, folder, args: ['run', file, ...args] };
}

t.test('a dry run counts tokens, and names the limit that sets the time', async (t) => {
  const { run } = await setup(t, await serve(t, () => t.fail('a call')), 120, 'x'.repeat(16_000));
  const dry = ['--preset', 'openai', '--header', 'Authorization: Bearer a', '--dry-run'];
  // 480,000 tokens need three windows of 200,000, or five of 100,000.
  const { stdout, stderr } = await run(...dry);
  t.match(stdout, /120 calls; expected time: 2 min\. Nothing was sent\.$/);
  t.match(stderr, /limited by openai-tokens\./);
  t.match((await run(...dry, '--preset-limit', 'openai-tokens=100000')).stdout, /expected time: 4 min\./);
});

t.test('a dry run counts and names the lowest limit on calls in flight', async (t) => {
  const { run } = await setup(t, await serve(t, () => t.fail('a call')), 200);
  const dry = ['--preset', 'twilio', '--header', 'Authorization: Basic a', '--rate', '1000/s', '--dry-run'];
  t.match(await run(...dry, '--preset-limit', 'twilio=1'), strictly({ stdout: /time: 20 s/, stderr: /by twilio\./ }));
  t.match(await run(...dry, '--concurrency', '2'), strictly({ stdout: /time: 10 s/, stderr: /by --concurrency 2\./ }));
});

t.test('later runs know the used quota', async (t) => {
  const { run } = await setup(t, await serve(t, (_request, response) => response.end('{}')), 2);
  const withKey = (key: string, ...more: string[]) => run('--rate', '3/day', '--header', `X-Key: ${key}`, ...more);
  await withKey('test');
  const dry = await withKey('live', '--dry-run', '--again');
  t.match(dry.stdout, /expected time: 24\.\d h/);
  t.match(dry.stderr, /limited by --rate 3\/86400s\./);
});

t.test('a call that exceeds --timeout is held, and the advice names the options', async (t) => {
  const { run } = await setup(t, await serve(t, () => undefined), 1);
  const { exitCode, stdout, stderr } = await run('--timeout', '0.5s');
  t.equal(exitCode, 5);
  t.match(stdout, /within 500 ms/);
  t.match(stderr, /--timeout.*--concurrency/);
});

t.test('an untrusted certificate names its cure, and the cured run does not repeat the error', async (t) => {
  const authority = createAuthority();
  const server = createTlsServer(authority.issue('127.0.0.1'), (_request, response) => response.end('{}'));
  const { run, folder, args } = await setup(t, `https://127.0.0.1:${await listen(t, server)}`, 10);
  t.match((await run()).stderr, /NODE_EXTRA_CA_CERTS/);
  writeFileSync(join(folder, 'ca.pem'), authority.ca);
  const cured = await startIn(t, folder, [programFile(), ...args], { NODE_EXTRA_CA_CERTS: 'ca.pem' }).ended;
  t.equal(cured.code, 0);
  t.notMatch(cured.stderr, /certificate/);
});
