/** Doubts about the rows of a table, and what the command line does with them. */
import t from 'tap';
import { confirmDoubts, type DoubtOptions } from '../../../../src/tables/commands/run/doubts.ts';
import { doubtLine } from '../../../../src/tables/doubts/doubt.ts';
import { writeTable } from '../../../../src/tables/table/write-table.ts';
import { plan } from '../../../support/table-plan.ts';
import { all, read, textRow, workbook } from '../../../support/table-samples.ts';

// cspell:ignore wert valeur nombre
const patch = { method: 'PATCH', path: '/c/{id}' };
const doubtsOf = async (...args: Parameters<typeof plan>) => (await plan(...args)).calls.doubts;

t.test('hidden rows are a doubt, and with visible rows they make no call and stay as they are', async (t) => {
  const hidden = (id: string) => textRow(id, '#N/A').replace('<row', '<row hidden="1"');
  const file = await workbook({ Data: textRow('id', 'x') + hidden('a') + textRow('b', 'y') + hidden('c') });
  const [doubt] = await doubtsOf(file, patch);
  t.same([doubt?.rows, doubt?.option], [[2, 4], { name: 'rows', values: ['visible', 'all'] }]);
  t.equal((await doubtsOf(file, { ...patch, rows: 'all' })).length, 1, 'only the error value');
  const { calls, numbers } = await plan(file, { ...patch, rows: 'visible' });
  t.same([numbers, calls.doubts], [[3], []]);
  async function* cells() {
    yield ['done'];
  }
  const copy = await read(Buffer.concat(await all(writeTable(calls.table!, ['answer'], cells()))));
  t.same(
    copy.map((row) => row[2]),
    ['answer', '', 'done', ''],
  );
});

t.test('error values and rounded ids are doubts in the cells that a call uses', async (t) => {
  const errors = ['#N/A', '#DIV/0!', '#NV', '#WERT!', '#VALEUR!', '#¿NOMBRE?', 'Err:502'];
  const rounded = ['7.12346E+12', '7,12346E+12', '1E+15'];
  const harmless = ['#1', '#name', 'N/A', '1.5E+3', '6.02E-23', '7123456789012', '7.123456789012E+12'];
  const table = ['id;x', ...[...errors, ...rounded, ...harmless].map((cell, at) => `${at};${cell}`)].join('\n');
  const doubts = await doubtsOf(table, patch);
  t.same(
    doubts.map(({ rows, count }) => [rows, count]),
    [
      [[2, 3, 4, 5, 6], 7],
      [[9, 10, 11], 3],
    ],
  );
  t.match(doubtLine(doubts[0]!), /^rows 2, 3, 4, 5, 6 and 2 more: .*"#N\/A" in column "x"\. Correct/);
  for (const unused of [{ body: '{}' }, { method: 'DELETE' }])
    t.same(await doubtsOf(table, { ...patch, ...unused }), []);
  t.equal((await doubtsOf(table, { method: 'GET', path: '/c?x={x}' })).length, 2);
});

t.test('only a terminal waits, and only --strict or Ctrl-C stops the run', async (t) => {
  const doubts = await doubtsOf('id,x\n1,#N/A\n', patch);
  async function confirm(options: DoubtOptions, isWatched: boolean, signal = new AbortController().signal) {
    const seen: unknown[] = [];
    const clock = { sleep: async (ms: number) => void seen.push(ms) };
    await confirmDoubts(doubts, options, (line) => seen.push(line.split(' ')[0]), signal, { isWatched, clock });
    return seen;
  }
  t.same(await confirm({}, true), ['Warning:', 'Sending', 10_000]);
  t.same(await confirm({}, false), ['Warning:']);
  t.same(await confirm({ yes: true }, true), ['Warning:']);
  await t.rejects(confirm({ strict: true }, false), /row 2: .*Nothing was sent/s);
  await t.rejects(confirm({}, true, AbortSignal.abort()), { name: 'AbortError' });
});
