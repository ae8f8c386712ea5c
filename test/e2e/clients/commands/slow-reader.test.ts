/** A command's output is whole, however slowly it is read. Only a signal or a closed pipe cuts it. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import t, { type Test } from 'tap';
import { builtFile } from '../../../support/built.ts';
import { eventually } from '../../../support/eventually.ts';
import { inherited, startProgram } from '../../../support/program.ts';
import { sample } from '../../../support/size.ts';

const withoutFill = (output: string) => output.replace(/^\0+/, '');

/** Fills both pipes, and reads neither of them. Resolves when the command waits for its reader, and so listens for Ctrl-C. */
async function startBlocked(t: Test, args: readonly string[]) {
  const fill = `import { writeSync } from 'node:fs';
  function fill({ fd }) {
    try {
      for (;;) writeSync(fd, Buffer.alloc(4096));
    } catch {}
  }
  [process.stdout, process.stderr].forEach(fill);
  await new Promise((resolve) => process.once('message', resolve));
  [process.stdout, process.stderr].forEach(fill);
  process.on('newListener', (name) => name === 'SIGINT' && setImmediate(() => process.send('waits', () => {})));`;
  const flag = `--import=data:text/javascript,${encodeURIComponent(fill)}`;
  const child = spawn(process.execPath, [flag, builtFile('main.js'), ...args], {
    env: inherited(),
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  t.teardown(() => child.kill('SIGKILL'));
  const code = once(child, 'exit').then(([code]) => code);
  // Node reads ahead until its buffer is full. The child then fills the pipes again.
  const pipes = [child.stdout!, child.stderr!];
  await eventually('full buffers', () => pipes.every((pipe) => pipe.readableLength >= pipe.readableHighWaterMark));
  child.send('fill');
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
      { code: expectedCode, stdout: withoutFill(stdout), stderr: withoutFill(stderr) },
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
  t.equal(withoutFill(await text(child.stderr!)), '');
  t.equal(await code, 141);
});
