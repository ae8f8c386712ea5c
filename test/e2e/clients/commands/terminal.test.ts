/** Text from an API or a file stays text on a terminal, and data for a pipe stays exact. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createTestDatabase } from '../../../support/database.ts';
import { expectError } from '../../../support/log.ts';
import { containing } from '../../../support/patterns.ts';
import { type Ended, startNode } from '../../../support/program.ts';
import { programFile } from '../../../support/quick-program.ts';
import { startService } from '../../../support/service.ts';
import { useUpstream } from '../../../support/upstream.ts';

const forged = 'batch completed';
const hostile = `\u001b[2J\u009b2J\u202e\u2028\r\n${forged}`;
const asTerminal = '--import=data:text/javascript,process.stdout.isTTY=true';

function assertText(t: Test, { stdout, stderr }: Ended, name: string): void {
  const output = stdout + stderr;
  t.match(output, containing(forged), `${name}: shows the text`);
  t.notMatch(output.replaceAll('\n', ''), /[\p{Cc}\u202e\u2028]/u, `${name}: no control character`);
  t.notMatch(output, new RegExp(`^(sluice: )?${forged}`, 'm'), `${name}: no forged line`);
}

function sluice(t: Test, args: readonly string[], nodeFlags: readonly string[] = []): Promise<Ended> {
  return startNode(t, [...nodeFlags, programFile(), ...args]).ended;
}

async function setup(t: Test, status: number) {
  const { connectionString } = await createTestDatabase(t);
  const { url, client } = await startService(t, { databaseUrl: connectionString });
  const upstream = await useUpstream(t, {
    rules: [{ answer: { status, body: JSON.stringify({ message: hostile }) } }],
  });
  await client.putUpstream('api', upstream.url);
  const folder = t.testdir();
  const items = [{ idempotency_key: 'k1' }, { idempotency_key: 'k2' }, { idempotency_key: hostile, [hostile]: 1 }];
  await writeFile(join(folder, 'in'), items.map((item) => JSON.stringify(item)).join('\n'));
  const common = ['--upstream', 'api', '--path', '/', '--url', url];
  const ran = await sluice(t, ['run', join(folder, 'in'), '--out', join(folder, `out${hostile}`), ...common]);
  return { url, ran, batchId: /^batch (\S{36}) /m.exec(ran.stdout)![1]! };
}

t.test('a 401 whose message clears the screen and forges a line is shown as text', async (t) => {
  expectError(t, /their lane stops/);
  const { url, ran, batchId } = await setup(t, 401);
  assertText(t, ran, 'run');
  assertText(t, await sluice(t, ['watch', batchId, '--url', url]), 'watch');
  assertText(t, await sluice(t, ['watch', batchId, '--json', '--url', url], [asTerminal]), 'watch --json');
  assertText(t, await sluice(t, ['explain', 'k1', '--url', url]), 'explain');
});

t.test('answers are text on a terminal and exact in a pipe', async (t) => {
  const { url, batchId } = await setup(t, 422);
  const [lines, table] = [
    ['answers', batchId, '--state', 'failed', '--url', url],
    ['answers', batchId, '--state', 'failed', '--csv', '--fields', 'message', '--url', url],
  ];
  assertText(t, await sluice(t, ['failures', batchId, '--url', url]), 'failures');
  assertText(t, await sluice(t, table, [asTerminal]), 'a table');
  t.match((await sluice(t, table)).stdout, containing(hostile), 'a table in a pipe');
  t.match((await sluice(t, [...table, '--excel'])).stdout, /^\ufeffmessage\r\n/, 'a table for Excel in a pipe');
  assertText(t, await sluice(t, [...table, '--excel'], [asTerminal]), 'a table for Excel');
  const [shown, piped] = [await sluice(t, lines, [asTerminal]), await sluice(t, lines)];
  assertText(t, shown, 'lines');
  t.match(piped.stdout, containing('\u009b2J\u202e'), 'lines in a pipe');
  const parsed = ({ stdout }: Ended) =>
    stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
  t.strictSame(parsed(shown), parsed(piped), 'both are the same JSON');
});

t.test('names of files, names in files and wrong arguments are shown as text', async (t) => {
  const folder = t.testdir({ 'bad.json': JSON.stringify({ upstreams: { [hostile]: {} } }) });
  const named = join(folder, hostile);
  assertText(t, await sluice(t, ['submit', named]), 'a missing file');
  await writeFile(named, '{}');
  assertText(t, await sluice(t, ['check', named]), 'a valid file');
  assertText(t, await sluice(t, ['check', join(folder, 'bad.json')]), 'a name in a file');
  assertText(t, await sluice(t, ['submit', 'file', `--${hostile}`]), 'an option');
});
