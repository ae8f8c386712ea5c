/** CSV as people save it: each form gives the same table, or an error that names the cause. */
import { gunzipSync, gzipSync } from 'node:zlib';
import t from 'tap';
import { openTable } from '../../../../../src/clients/spreadsheet/table/open-table.ts';
import type { TableOptions } from '../../../../../src/clients/spreadsheet/table/table.ts';
import type { Bytes } from '../../../../../src/system/text-file/bytes.ts';
import { maxCellCharacters, maxRowCharacters, mebi } from '../../../../../src/system/text-file/size-limits.ts';
import { openText } from '../../../../../src/system/text-file/text.ts';
import { all, bytesOf, type File, read, write } from '../../../../support/table-samples.ts';

const plain = 'id,name\n007,Zoë\n8,Bo\n';
const table = [
  ['id', 'name'],
  ['007', 'Zoë'],
  ['8', 'Bo'],
];
const latin = (text: string) => Buffer.from(text, 'latin1');

t.test('each form of a table gives the same cells, with and without wanted columns', async (t) => {
  const forms: Record<string, File> = {
    'the sep= line of Excel': `sep=:\r\n${plain.replaceAll(',', ':')}`,
    'mixed line ends': 'id,name\r007,Zoë\r\n8,Bo',
    'a title': `Export\n${plain}`,
    'a padded title': `Export,\n,\n${plain}`,
    'a title with another separator': `Export, March\n${plain.replaceAll(',', ';')}`,
    comments: `# one\n# two\n${plain}`,
    'empty rows': '\n\nid,name\n007,Zoë\n,\n  \n8,Bo\n\n',
    'empty unnamed columns': ',id,,name,\n,007,,Zoë,,\n,8,,Bo\n',
    'the row labels of pandas': ',id,name\n0,007,Zoë\n1,8,Bo\n',
    'spaces around names': plain.replace('id,name', ' id , name '),
    'a space after each separator': 'id, name\n007, Zoë\n8, "Bo"\n',
    'UTF-16': Buffer.from(`\ufeff${plain}`, 'utf16le').swap16(),
    gzip: gzipSync(plain),
  };
  for (const [name, file] of Object.entries(forms)) {
    t.same(await read(file, {}, 1), table, name);
    t.same(await read(file, { wanted: ['ID'] }), table, name);
  }
});

t.test('an ambiguous file names the option that settles it', async (t) => {
  const cases: Array<[File, RegExp, TableOptions, string[][]]> = [
    [
      'a;b,c\n1;2,5\n',
      /may be ',' or ';'.*--delimiter/,
      { delimiter: ';' },
      [
        ['a', 'b,c'],
        ['1', '2,5'],
      ],
    ],
    ['sum\n1,5\n2,5\n', /row 2 .*--delimiter/, { delimiter: 'tab' }, [['sum'], ['1,5'], ['2,5']]],
    [`Exported,2024-01-31\n${plain}`, /row 1 or row 2.*--header-row 2/, { headerRow: 2 }, table],
    [`Region,North\n\n${plain}`, /--header-row 3/, { wanted: ['name'] }, table],
    ['List\n\nmail\na\nb\n', /--header-row 3/, { headerRow: 3 }, [['mail'], ['a'], ['b']]],
  ];
  for (const [file, message, options, expected] of cases) {
    await t.rejects(read(file), message);
    t.same(await read(file, options), expected);
  }
});

t.test('a faulty file is refused with its cause and its row', async (t) => {
  const cases: Array<[File, RegExp]> = [
    [`${plain}9,Lee, Ann\n`, /row 4 has a cell in column C, " Ann"/],
    ['id,,city\n1,Bo,Rome\n2,Al,Oslo\n', /row 2 has a cell in column B/],
    ['id,name,ID\n1,2,3\n', /columns A and C are both named "ID"/],
    [`${plain}9,"Ann\n10,Lee\n`, /row 4 opens a quote that is never closed/],
    [`${plain}9,"Ann\n10,"Lee"\n`, /row 4 has a stray quote/],
    [`"Export\n${plain}`, /row 1 opens a quote/],
    ['id,\n1,Bo\n2,Al\n', /row 2 has a cell in column B/],
    [`${plain}9;Ann\n`, /row 4 has all its cells in one/],
    [`${plain}"9,Ann"\n`, /row 4 has all its cells in one/],
    [plain + plain, /row 4 repeats the header/],
    ['id,sum\n1,2\nTotal,2\n', /row 3 looks like a row of totals/],
    [`\`\`\`csv\n${plain}\`\`\`\n`, /row 5 ends a code block/],
    [gzipSync(plain).subarray(0, -5), /damaged or incomplete/],
    [latin('\xd0\xcf\x11\xe0\xa1\xb1'), /old \.xls workbook, or .* password/],
    [Uint8Array.from({ length: 999 }, (_, at) => at * 37), /binary/],
    ['<html><table>', /HTML/],
    [' \n', /is empty/],
  ];
  for (const [file, message] of cases) await t.rejects(read(file), { name: 'FileError', message });
  await t.rejects(read(plain, { delimiter: '"' }), /--delimiter must be/);
  await t.rejects(read(plain, { headerRow: 9 }), /names an empty row/);
});

t.test('a quote behind a backslash is named, and no option is offered that would garble it', async (t) => {
  const message = /^row 4 has a backslash before a quote.* Replace each \\" within a cell with ""\.$/;
  for (const cell of ['"She said \\"yes\\" twice"', '"Rod 12\\""', '"Two\nlines, \\"yes\\""']) {
    await t.rejects(read(`${plain}9,${cell}\n`), { message }, cell);
  }
  await t.rejects(read('id, name\n9, "She said \\"yes\\" twice"\n'), /row 2 has a backslash/);
  await t.rejects(read('dir,name\n"C:\\","Ann" Lee\n'), /row 2 has a stray quote/);
  t.same((await read('dir,name\n"C:\\",Ann\n'))[1], ['C:\\', 'Ann']);
});

t.test('short rows are padded, and a quote within a cell is text', async (t) => {
  t.same(await read('a,b\n1\n2,5" disk\n'), [
    ['a', 'b'],
    ['1', ''],
    ['2', '5" disk'],
  ]);
});

t.test('a cell at the limit is read, and a longer one is refused', async (t) => {
  const file = `a\n${'x'.repeat(maxCellCharacters)}`;
  t.equal((await read(file))[1]![0]!.length, maxCellCharacters);
  await t.rejects(read(`${file}x`), /row 2, column A: the cell is longer than the limit of 4 MiB/);
});

t.test('a line of 600 MiB is refused at the limit', async (t) => {
  let furthest = 0;
  const bytes: Bytes = {
    size: 600 * mebi,
    async *read(from = 0, to = 600 * mebi) {
      for (furthest = from; furthest < to; furthest += 65_536) yield new Uint8Array(65_536).fill(0x61);
    },
  };
  await t.rejects(openTable(bytes), /row 1 is longer than the limit of 8 MiB/);
  t.ok(furthest < maxRowCharacters + mebi);
});

t.test('gzip that unpacks to a thousand times its size is refused', async (t) => {
  const text = await openText(bytesOf(gzipSync(Buffer.alloc(32 * mebi, 'a'))));
  await t.rejects(all(text.chunks()), /limit of 500 times its size/);
});

t.test('the output keeps the text of the input and adds cells that are no formulas', async (t) => {
  const file = '\ufeffsep=;\r\nTitle\r\n\r\n"id";State\r\n=1+1\n;\r\n"2";"a\rb";;';
  const added = [
    ['state', 'n'],
    ['=cmd()', '-1.5'],
    ['a;@b', ''],
  ];
  const expected = `\ufeffsep=;\r\nTitle\r\n\r\n"id";State;state_2;n\r\n=1+1;;'=cmd();-1.5\n;\r\n"2";"a\rb";"a;'@b";`;
  t.equal((await write(file, added)).toString(), expected);
  t.equal(gunzipSync(await write(file, added, { gzip: true })).toString(), expected);
});

t.test('too few or too many added rows are an error', async (t) => {
  await t.rejects(write(plain, [['n'], ['1']]), /number of rows/);
  await t.rejects(write(plain, [['n'], ['1'], ['2'], ['3']], { gzip: true }), /number of rows/);
});
