import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import t from 'tap';
import Reporter from '../../support/reporter.js';

t.test('a run ends with its twenty slowest files, and its totals', async (t) => {
  const files = Array.from(
    { length: 25 },
    (_, nth) => `    ok ${nth + 1} - fine\n    # test/${nth}.test.ts (${nth}.2 s)\n`,
  );
  const output = `TAP version 14\n# Subtest: test/suite.ts\n${files.join('')}    1..25\nok 1 - test/suite.ts # time=3000ms\n1..1\n`;
  const report = await text(Readable.from([output]).pipe(new Reporter()));
  const seconds = [...report.matchAll(/(\d+) s {2}test\/\1\.test\.ts/g)].map(([, each]) => Number(each));
  t.same(
    seconds,
    Array.from({ length: 20 }, (_, nth) => 24 - nth),
  );
  t.match(report, /^ok test\/suite.ts \(3 s\)\n[\s\S]*\nTotal: 25 passed, 0 failed, 0 skipped\n/);
});
