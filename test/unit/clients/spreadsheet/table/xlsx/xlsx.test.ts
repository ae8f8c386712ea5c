/** Workbooks in the forms that spreadsheets and libraries write. */
import t from 'tap';
import { openTable } from '../../../../../../src/clients/spreadsheet/table/open-table.ts';
import { openArchive } from '../../../../../../src/clients/spreadsheet/table/xlsx/archive.ts';
import { mebi } from '../../../../../../src/system/text-file/size-limits.ts';
import { containing, strictly } from '../../../../../support/patterns.ts';
import { all, bytesOf, read, textRow, workbook, write, zip } from '../../../../../support/table-samples.ts';

const formats = '<numFmts><numFmt numFmtId="164" formatCode="000000"/></numFmts>';
const styles = `${formats}<cellXfs>${[0, 14, 22, 46, 164, 4].map((id) => `<xf numFmtId="${id}"/>`).join('')}</cellXfs>`;
const strings = '<si><r><t>a_x000D_</t></r><r><t>_x005F_x0041_</t></r><rPh><t>aid</t></rPh></si>';
const column = (...cells: string[]) => ({ Data: textRow('a') + cells.map((cell) => `<row>${cell}</row>`).join('') });

t.test('each kind of cell gives its text, with and without a namespace prefix', async (t) => {
  const cases: Array<[string, string, true?]> = [
    ['<c t="s"><v>0</v></c>', 'a\r_x0041_'],
    ['<c t="b"><v>0</v></c>', 'FALSE'],
    ['<c t="e"><f>NA()</f><v>#N/A</v></c>', '#N/A'],
    ['<c t="str"><f>B1</f><v>007</v></c>', '007'],
    ['<c><f>0.1+0.2</f><v>0.30000000000000004</v></c>', '0.3', true],
    ['<c><v>-1.5E-9</v></c>', '-0.0000000015', true],
    ['<c><v>1.2E+22</v></c>', '12000000000000000000000', true],
    ['<c><v>1290384756102938477</v></c>', '1290384756102938477', true],
    ['<c s="5"><v>1234.567</v></c>', '1234.567', true],
    ['<c s="4"><v>17</v></c>', '000017'],
    ['<c s="1"><v>45351</v></c>', '2024-02-29'],
    ['<c s="1"><v>1</v></c>', '1900-01-01'],
    ['<c s="2"><v>45351.5</v></c>', '2024-02-29T12:00:00'],
    ['<c s="3"><v>1.5</v></c>', '36:00:00'],
    ['<c s="1" t="d"><v>2024-02-29T00:00:00.000Z</v></c>', '2024-02-29'],
  ];
  for (const book of [
    { styles, strings },
    { styles, strings, prefix: 'x' },
  ]) {
    const table = await openTable(bytesOf(await workbook(column(...cases.map(([xml]) => xml)), book)));
    t.strictSame(
      (await all(table.rows())).map(({ cells, numeric }) => [cells[0], numeric![0]]),
      cases.map(([, text, isNumber = false]) => [text, isNumber]),
    );
  }
});

t.test('a workbook that counts from 1904 gives the same date', async (t) => {
  const file = await workbook(column('<c s="1"><v>43889</v></c>'), {
    styles,
    properties: '<workbookPr date1904="1"/>',
  });
  t.same(await read(file), [['a'], ['2024-02-29']]);
});

t.test('a formula without a stored result is an error', async (t) => {
  const properties = '<calcPr fullCalcOnLoad="1"/>';
  for (const value of ['', '<v/>', '<v>0</v>']) {
    await t.rejects(
      read(await workbook(column(`<c><f>1+1</f>${value}</c>`), { properties })),
      /row 2, column A: .*formula/,
    );
  }
  t.same(await read(await workbook(column('<c><f>1-1</f><v>0</v></c>'))), [['a'], ['0']]);
});

t.test('sparse rows and cells keep their places', async (t) => {
  const file = await workbook({
    Data: `${textRow('a', 'b', 'c')}<row r="7"><c r="B7"><v>1</v></c><c><v>2</v></c></row>`,
  });
  t.match(await all((await openTable(bytesOf(file))).rows()), strictly([{ number: 7, cells: [/^$/, '1', '2'] }]));
});

t.test('the first visible sheet is read, unless another is named', async (t) => {
  const file = await workbook({ Old: textRow('a'), Notes: textRow('b'), Data: textRow('c') }, { hidden: 'Old' });
  t.same(await read(file), [['b']]);
  t.same(await read(file, { sheet: 'data' }), [['c']]);
  t.same(await read(file, { sheet: '1' }), [['a']]);
  await t.rejects(read(file, { sheet: 'x' }), /no sheet "x".*"Old", "Notes", "Data"/);
  await t.rejects(read(file, { wanted: ['c'] }), /"Notes" has no column "c".*--sheet: "Data"/);
});

t.test('other archives, damaged workbooks and zip bombs are refused with the cause', async (t) => {
  const file = await workbook(column('<c><v>1</v></c>'));
  const flipped = Buffer.from(file);
  flipped[file.indexOf('sheet1.xml') + 30]! ^= 1;
  const cases: Array<[Buffer, RegExp]> = [
    [await zip({ 'content.xml': '<a/>' }), /\.ods/],
    [await zip({ 'a.csv': 'a' }), /no \.xlsx workbook/],
    [file.subarray(0, 300), /damaged/],
    [flipped, /damaged/],
    [await workbook(column('<c><v>1</c>')), /damaged/],
    [await workbook(column('<c t="s"><v>3</v></c>')), /cell A2/],
    [await workbook({ Data: ' '.repeat(17 * mebi) }), /limit of 500 times/],
    [await workbook({ Data: textRow('a'.repeat(9 * mebi)) }), /limit of 8 MiB/],
  ];
  for (const [bytes, message] of cases) await t.rejects(read(bytes), { name: 'FileError', message });
});

t.test('the output keeps cells, styles and other sheets, and adds text', async (t) => {
  const own = '<c r="A2" s="4"><f>16+1</f><v>17</v></c>';
  const sheets = {
    Data: `${textRow('a')}<row spans="1:9">${own}<c r="B2" s="1"/><c r="E2" s="1"/></row>`,
    More: textRow('z'),
  };
  const output = await write(await workbook(sheets, { styles }), [
    ['b', 'c'],
    ['=1<\x01_x0041_', 'x'.repeat(40_000)],
  ]);
  t.same(await read(output), [
    ['a', 'b', 'c'],
    ['000017', '=1<\x01_x0041_', `${'x'.repeat(32_760)}… (cut)`],
  ]);
  t.same(await read(output, { sheet: 'More' }), [['z']]);
  const part = (await openArchive(bytesOf(output))).find(({ name }) => name.endsWith('sheet2.xml'))!;
  const xml = Buffer.concat(await all(part.read())).toString();
  for (const kept of ['ref="A1:C9"', `<row>${own}<c r="B2" t="inlineStr">`, '<c r="E2" s="1"/></row>'])
    t.match(xml, containing(kept));
  await t.rejects(write(await workbook(sheets), [['b']]), /number of rows/);
});
