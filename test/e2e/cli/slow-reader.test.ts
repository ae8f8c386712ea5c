/** A command's output is whole, however slowly it is read. Only a signal or a closed pipe cuts it. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { builtFile } from '../../support/built.ts';
import { inherited, startProgram } from '../../support/program.ts';
import { sample } from '../../support/size.ts';

const backlog = 2_000_000;

/** Fills both pipes, and reads neither of them. Resolves when the command has printed something behind that. */
async function startBlocked(t: Test, args: readonly string[]) {
  const fill = `for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream);
    write('x'.repeat(${backlog}));
    stream.write = (...args) => (setImmediate(() => process.send('printed', () => {})), write(...args));
  }`;
  const flag = `--import=data:text/javascript,${encodeURIComponent(fill)}`;
  const child = spawn(process.execPath, [flag, builtFile('main.js'), ...args], {
    env: inherited(),
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  t.teardown(() => child.kill('SIGKILL'));
  const code = once(child, 'exit').then(([code]) => code);
  await Promise.race([once(child, 'message'), code]);
  return { child, code };
}

for (const [line, expectedCode] of sample(3, [
  ['presets stripe', 0],
  ['presets unknown', 1],
  ['--help', 0],
  ['serve --port many', 1],
  ['jobs retry --unknown', 2],
] as const)) {
  t.test(`a slow reader gets all output of \`sluice ${line}\``, async (t) => {
    const { child, code } = await startBlocked(t, line.split(' '));
    const [stdout, stderr] = await Promise.all([text(child.stdout!), text(child.stderr!)]);
    t.equal(await code, expectedCode);
    t.strictSame(
      { code: expectedCode, stdout: stdout.slice(backlog), stderr: stderr.slice(backlog) },
      await startProgram(t, line.split(' ')).ended,
    );
  });
}

t.test('Ctrl-C ends the wait for a reader', async (t) => {
  const { child, code } = await startBlocked(t, ['presets']);
  child.kill('SIGINT');
  t.equal(await code, 130);
});

t.test('a closed pipe ends the wait quietly', async (t) => {
  const { child, code } = await startBlocked(t, ['--help']);
  child.stdout!.destroy();
  t.equal((await text(child.stderr!)).length, backlog);
  t.equal(await code, 141);
});
