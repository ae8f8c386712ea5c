import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { processorSeconds } from '../../support/processor-time.js';
import Reporter from '../../support/reporter.js';

function report(files: [path: string, used: number, verdict?: string][]) {
  const lines = files.map(
    ([path, used, verdict = 'ok'], nth) =>
      `    # ${path}\n    ${verdict} ${nth + 1} - a test\n    # ${path} (2.0 s, ${used}.0 s of processor time)\n`,
  );
  const end = `    1..${files.length}\nok 1 - process-1.js # time=3000ms\n1..1\n`;
  return text(Readable.from([`TAP version 14\n# Subtest: process-1.js\n${lines.join('')}${end}`]).pipe(new Reporter()));
}

t.test('a run ends with the processor time of each suite and of its three slowest files, and its totals', async (t) => {
  const unit = [1, 2, 3, 4].map((used) => [`test/unit/db/${used}.test.ts`, used]);
  const output = await report([...unit, ['test/e2e/cli/run.test.ts', 20]]);
  t.strictSame(
    [...output.matchAll(/^ +(\d+) s +(\d+) s +(\S+)$/gm)].map((found) => found.slice(1).join(' ')),
    [
      '20 2 test/e2e/cli',
      '20 2 test/e2e/cli/run.test.ts',
      '10 8 test/unit',
      '4 2 test/unit/db/4.test.ts',
      '3 2 test/unit/db/3.test.ts',
      '2 2 test/unit/db/2.test.ts',
    ],
  );
  t.match(output, /\nTotal: 5 passed, 0 failed, 0 skipped\nTime: \d+ s, and \d+ s of processor time\n$/);
});

t.test('a failure names its file', async (t) => {
  const output = await report([
    ['test/unit/good.test.ts', 1],
    ['test/unit/bad.test.ts', 1, 'not ok'],
  ]);
  t.match(output, /\nnot ok test\/unit\/bad\.test\.ts > a test\n/);
});

t.test('on Linux, the processor time includes a child that has ended', async (t) => {
  const before = processorSeconds();
  execFileSync(process.execPath, ['--eval', 'while (process.cpuUsage().user < 300_000);']);
  t.equal(processorSeconds() - before >= 0.25, existsSync('/proc/self/stat'));
});
