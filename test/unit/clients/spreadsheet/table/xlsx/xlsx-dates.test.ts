/** The number formats of dates, times and durations. */
// cspell:ignore mmss
import t from 'tap';
import { openTable } from '../../../../../../src/clients/spreadsheet/table/open-table.ts';
import { all, bytesOf, textRow, workbook } from '../../../../../support/table-samples.ts';

type Format = number | string;
const [leapDay, lap] = [45_351, 83.5 / 86_400];
const span = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, at) => first + at);

/** For each format: the text, and the text of earlier releases if that differs. A string is stored as ISO 8601. */
async function texts(formats: readonly Format[], value: number | string) {
  const code = (format: string) => format.replaceAll('"', '&quot;').replaceAll('<', '&lt;');
  const custom = formats.map((format, at) =>
    typeof format === 'string' ? `<numFmt numFmtId="${164 + at}" formatCode="${code(format)}"/>` : '',
  );
  const ids = formats.map((format, at) => `<xf numFmtId="${typeof format === 'string' ? 164 + at : format}"/>`);
  const rows = formats.map(
    (_, at) => `<row><c s="${at}" t="${typeof value === 'string' ? 'd' : 'n'}"><v>${value}</v></c></row>`,
  );
  const styles = `<numFmts>${custom.join('')}</numFmts><cellXfs>${ids.join('')}</cellXfs>`;
  const table = await openTable(bytesOf(await workbook({ Data: textRow('a') + rows.join('') }, { styles })));
  return (await all(table.rows())).map(({ cells, formerCells = [] }) => [...cells, ...formerCells]);
}

const cases: Array<[string, Format[], number | string, string, string?]> = [
  ['dates', [...span(14, 17), ...span(27, 31), 36, ...span(50, 58)], leapDay, '2024-02-29'],
  [
    'custom dates',
    ['mm', 'd.m.yy', '[$-411]ggge"年"m"月"', '[$-F800]dddd\\,\\ mmmm\\ dd', 'yyyy "hs"'],
    leapDay,
    '2024-02-29',
  ],
  [
    'dates with times',
    [22, 'yyyy-mm-dd hh:mm:ss', 'h:mm d/m', 'm/d h AM/PM', 'dd hh:mm'],
    leapDay,
    '2024-02-29T00:00:00',
  ],
  [
    'times',
    [...span(18, 21), ...span(32, 35), 46, '[h]:mm', '[mm]:ss', '[m]', '[ss].00', 'h"h" mm"m"'],
    lap,
    '00:01:23.500',
  ],
  [
    'minutes and seconds',
    [45, 47, 'mm:ss', 'm:ss.00', 'mmss.0', '[Red]MM:SS;@', 'm"m" s"s"'],
    lap,
    '00:01:23.500',
    '1899-12-31T00:01:23.500',
  ],
  ['Chinese times', [52, 53, 55, 56], 0.5, '12:00:00', '1899-12-31T12:00:00'],
  ['Japanese and Korean dates', [34, 35], leapDay, '2024-02-29', '1088424:00:00'],
  ['Thai dates', [...span(71, 75), 81], leapDay, '2024-02-29', '45351'],
  ['Thai dates with times', [77, 78], leapDay, '2024-02-29T00:00:00', '45351'],
  ['Thai times', span(75, 81), 0.5, '12:00:00', '0.5'],
  ['sums of hours', [20, 46, '[h]:mm'], 1.5, '36:00:00'],
  ['counted days', ['d "days" h:mm'], 1.5, '36:00:00', '1900-01-01T12:00:00'],
  ['long durations', [46], 4_000, '96000:00:00'],
  ['negative durations', [46, '[h]:mm;-[h]:mm'], -0.0625, '-01:30:00', '-0.0625'],
  ['moments that show only their time', [20, 'hh:mm:ss'], leapDay + 0.5, '2024-02-29T12:00:00', '1088436:00:00'],
  ['dates after a condition', ['[=0]"";yyyy-mm-dd'], leapDay, '2024-02-29', '1088424:00:00'],
  ['dates with other digits', ['[NatNum1]yyyy-mm-dd'], leapDay, '2024-02-29', '45351'],
  ['dates before 1900', [14], -363, '1899-01-01', '-363'],
  ['times in ISO 8601', [21, 45], '1899-12-31T00:01:23.000Z', '00:01:23', '1899-12-31T00:01:23'],
  [
    'numbers',
    [...span(0, 13), ...span(37, 44), 48, 49, ...span(59, 70), '0.0 "mm:ss"', '0.0\\h', '0.0E+00'],
    1.5,
    '1.5',
  ],
];

for (const [name, formats, value, ...expected] of cases) {
  t.test(`${name} are read as ${expected[0]}`, async (t) => {
    const read = await texts(formats, value);
    t.strictSame(
      formats.map((format, at) => [format, read[at]]),
      formats.map((format) => [format, expected]),
    );
  });
}

t.test('the former cells of a row have all its columns', async (t) => {
  const row = '<row><c r="B2"><v>1</v></c><c s="1"><v>0.5</v></c><c r="E2"><v>2</v></c></row>';
  const styles = '<cellXfs><xf/><xf numFmtId="45"/></cellXfs>';
  const table = await openTable(
    bytesOf(await workbook({ Data: textRow('', 'a', 'b', 'c', 'd', 'e') + row }, { styles })),
  );
  t.strictSame((await all(table.rows()))[0]!.formerCells, ['1', '1899-12-31T12:00:00', '', '2', '']);
});
