/** Workbooks with Excel tables, filters and several sheets, and results that are written again. */
// cspell:ignore Ergebnis xlnm
import t from 'tap';
import { openTable } from '../../../../../../src/clients/spreadsheet/table/open-table.ts';
import type { TableOptions } from '../../../../../../src/clients/spreadsheet/table/table.ts';
import { containing } from '../../../../../support/patterns.ts';
import { refusal } from '../../../../../support/table-plan.ts';
import { all, bytesOf, type File, read, textRow, unzip, workbook } from '../../../../../support/table-samples.ts';

const [sheetPart, tablePart] = ['xl/worksheets/sheet1.xml', 'xl/tables/table1.xml'];
const sheet = (...rows: string[][]) => ({ Data: rows.map((row) => textRow(...row)).join('') });
const people = [
  ['id', 'name'],
  ['a', 'Al'],
  ['b', 'Bo'],
];
const refs = (xml = '') => [...xml.matchAll(/(\w+) ref="(.*?)"/g)].map(([, name, ref]) => `${name} ${ref}`);
const names = (xml = '') =>
  [...xml.matchAll(/tableColumn id="(\d+)" name="(.*?)"/g)].map(([, id, name]) => `${id} ${name}`);

function table(ref: string, columns: readonly string[], attributes = '', inner = ''): string {
  const list = columns.map((name, at) => `<tableColumn id="${2 * at + 1}" name="${name}"/>`).join('');
  return `<table ref="${ref}"${attributes}>${inner}<tableColumns count="${columns.length}">${list}</tableColumns></table>`;
}

async function copy(
  file: File,
  [added, ...rows]: Array<string[] | null>,
  at?: Array<number | undefined>,
  options: TableOptions = {},
) {
  const opened = await openTable(bytesOf(file), options);
  const output = Buffer.concat(await all(opened.copyWith(added!, async () => rows.shift() ?? null, at)));
  return { output, parts: await unzip(output), warnings: [...opened.copyWarnings!] };
}

t.test('a table below a title grows with its filter and order, also a second time', async (t) => {
  const inner = '<autoFilter ref="B3:C5"/><sortState ref="B4:C5"><sortCondition ref="C4:C5"/></sortState>';
  const rows = sheet(['Customers'], [], ...[...people, ['Ergebnis', '2']].map((row) => ['', ...row]));
  const tables = [table('B3:C6', people[0]!, ' totalsRowCount="1"', inner)];
  for (const book of [{ tables }, { tables, prefix: 'x' }]) {
    const first = await copy(await workbook(rows, book), [['state'], ['failed'], ['held']]);
    t.strictSame(refs(first.parts[tablePart]), [
      'table B3:D6',
      'autoFilter B3:D5',
      'sortState B4:D5',
      'sortCondition C4:C5',
    ]);
    const { output, parts } = await copy(
      first.output,
      [
        ['state', '"a"\n<b>'],
        ['ok', '1'],
        ['ok', '2'],
      ],
      [2, undefined],
    );
    t.strictSame(first.warnings, []);
    t.equal(refs(parts[tablePart])[0], 'table B3:E6');
    t.strictSame(names(parts[tablePart]), ['1 id', '3 name', '4 state', '5 &quot;a&quot;_x000a_&#60;b&#62;']);
    t.match(parts[tablePart], containing('tableColumns count="4"'));
    t.strictSame(await read(output), [
      ['id', 'name', 'state', '"a"\n<b>'],
      ['a', 'Al', 'ok', '1'],
      ['b', 'Bo', 'ok', '2'],
    ]);
  }
});

t.test('a filter below a title grows with its hidden name, and that of another sheet does not', async (t) => {
  const name = (id: number, last: string) =>
    `<definedName name="_xlnm._FilterDatabase" localSheetId="${id}">'A!'!$A$3:$${last}$5</definedName>`;
  const after = '<autoFilter ref="A3:B5"><sortState ref="A4:B5"/></autoFilter>';
  const file = await workbook(sheet(['Customers'], [], ...people), {
    after,
    definedNames: name(0, 'B') + name(1, 'B'),
  });
  const { parts } = await copy(file, [
    ['state', 'status'],
    ['ok', '200'],
    ['ok', '200'],
  ]);
  t.strictSame(refs(parts[sheetPart]), ['dimension A1:D9', 'autoFilter A3:D5', 'sortState A4:D5']);
  t.match(parts['xl/workbook.xml'], containing(name(0, 'D') + name(1, 'B')));
});

t.test('a table takes in the columns at its right, and the calls keep their columns', async (t) => {
  const header = textRow('id', 'name', '', 'note').replace('</row>', '<c><v>2024</v></c></row>');
  const file = await workbook(
    { Data: header + textRow('a', 'Al', '', 'x', 'y') },
    { tables: [table('A1:B2', people[0]!)] },
  );
  const { output, parts } = await copy(file, [['state'], ['ok']]);
  t.strictSame(names(parts[tablePart]), ['1 id', '3 name', '4   ', '5 note', '6 2024', '7 state']);
  for (const text of ['  ', '2024']) t.match(parts[sheetPart], containing(`preserve">${text}</t>`));
  t.strictSame(await read(output), [
    ['id', 'name', 'note', '2024', 'state'],
    ['a', 'Al', 'x', 'y', 'ok'],
  ]);
});

t.test('a table grows around result columns that lie outside it', async (t) => {
  const file = await workbook(sheet(['id', 'state'], ['a', 'ok']), { tables: [table('A1:A2', ['id'])] });
  t.strictSame(refs((await copy(file, [['state'], ['ok']], [1])).parts[tablePart]), ['table A1:B2']);
});

t.test('a table that Excel could not widen stays as it is, with a warning', async (t) => {
  const rows = sheet(['id', 'name', 'rate'], ['a', 'Al', 'x']);
  const own = table('A1:B2', people[0]!);
  for (const book of [
    { tables: [own, table('C1:C2', ['rate'])] },
    { tables: [own], after: '<mergeCells><mergeCell ref="C2:C3"/></mergeCells>' },
    { tables: [table('A1:B2', people[0]!, ' tableType="queryTable"')] },
  ]) {
    const { parts, warnings } = await copy(await workbook(rows, book), [['state'], ['ok']]);
    t.match(warnings.join(), containing('Do not sort it'));
    t.strictSame(
      book.tables.map((_, at) => parts[`xl/tables/table${at + 1}.xml`]),
      book.tables,
    );
  }
});

t.test('a row of totals is no row, also without a stored result or with a cell beside it', async (t) => {
  const totals = textRow('Ergebnis').replace(
    '</row>',
    '<c><f>SUBTOTAL(103,[name])</f></c><c r="E4"><v>1</v></c></row>',
  );
  const tables = [table('A1:B4', people[0]!, ' totalsRowCount="1"')];
  t.strictSame(await read(await workbook({ Data: sheet(...people).Data + totals }, { tables })), people);
  const rows = [...people, ['Ergebnis', '2']];
  t.strictSame(await read(await workbook(sheet(...rows), { tables })), people);
  t.strictSame(await read(await workbook(sheet(...rows), { tables: [table('A1:B4', people[0]!)] })), rows);
});

t.test('of two tables below each other, only one is read and grows', async (t) => {
  const rates = [
    ['code', 'rate'],
    ['EUR', '1'],
  ];
  const tables = [table('A1:B3', people[0]!), table('A6:B7', rates[0]!)];
  const file = await workbook(sheet(...people, [], ['Rates'], ...rates), { tables });
  t.strictSame(await read(file, { wanted: ['id'] }), people);
  t.strictSame(await read(file, { headerRow: 1 }), people);
  await t.rejects(read(file), /a table in row 1 and another in row 6.*--header-row 1/);
  const { parts } = await copy(file, [['state'], ['ok']], [], { wanted: ['code'] });
  t.strictSame([parts[tablePart], parts['xl/tables/table2.xml']].flatMap(refs), ['table A1:B3', 'table A6:C7']);
});

t.test('a table at the side adds no rows and no totals', async (t) => {
  const rows = sheet(['id', 'rate', 'code'], ['a', '1', 'x'], ['b', 'Ergebnis', 'y'], ['', '', 'z']);
  const tables = [table('A1:A3', ['id']), table('B1:B3', ['rate'], ' totalsRowCount="1"'), table('C1:C4', ['code'])];
  t.strictSame((await read(await workbook(rows, { tables }), { wanted: ['id'] })).slice(1), [
    ['a', '1', 'x'],
    ['b', '', 'y'],
  ]);
});

t.test('added columns get the style of the header and a width, even where columns were hidden', async (t) => {
  const Data = textRow('id').replace('<c', '<c s="3"') + textRow('a');
  const added = '<col min="2" max="2" width="14" customWidth="1"/><col min="3" max="3" width="34" customWidth="1"/>';
  for (const [before, expected] of [
    ['', added],
    [
      '<cols><col min="1" max="99" hidden="1"/></cols>',
      `<col min="1" max="1" hidden="1"/>${added}<col min="4" max="99" hidden="1"/>`,
    ],
  ] as const) {
    const { parts } = await copy(await workbook({ Data }, { before }), [
      ['state', 'message'],
      ['ok', 'x'.repeat(30)],
    ]);
    t.equal(/<cols>(.*)<\/cols><sheetData>/.exec(parts[sheetPart]!)?.[1], expected);
    t.strictSame(parts[sheetPart]!.match(/r="\w+" s="3"/g), ['r="B1" s="3"', 'r="C1" s="3"']);
  }
});

t.test('overwriting changes only the cells that differ', async (t) => {
  const own = (row: number) => `<row r="${row}"><c r="B${row}"><v>${row}</v></c>`;
  const written = (place: string) => `<c r=${place} t="inlineStr"><is><t xml:space="preserve">ok</t></is></c>`;
  const rows = [
    ['<c r="C2" s="2" t="s"><v>0</v></c><c r="D2"><v>1</v></c>', `${written('"C2" s="2"')}<c r="D2"><v>1</v></c>`],
    ['<c r="D3"><v>1</v></c>', `${written('"C3"')}<c r="D3"><v>1</v></c>`],
    ['<c t="s"><v>1</v></c>', '<c t="s"><v>1</v></c>'],
    ['<c t="s"><v>0</v></c>', '<c t="s"><v>0</v></c>'],
    ['', written('"C6"')],
  ];
  const book = (side: number) =>
    workbook(
      { Data: textRow('', 'id', 'state', 'note') + rows.map((row, at) => `${own(at + 2)}${row[side]}</row>`).join('') },
      { strings: '<si><t>failed</t></si><si><t>ok</t></si>', calcChain: '<calcChain/>' },
    );
  const { parts } = await copy(await book(0), [['state'], ['ok'], ['ok'], ['ok'], null, ['ok']], [1]);
  const expected = await unzip(await book(1));
  t.strictSame(parts, { ...expected, [sheetPart]: expected[sheetPart]!.replace('A1:A9', 'A1:C9') });
});

t.test('an overwritten formula leaves nothing that refers to it', async (t) => {
  const row = (formula: string) => `<row><c><v>1</v></c><c>${formula}<v>2</v></c></row>`;
  const Data =
    textRow('id', 'state') + row('<f t="shared" ref="B2:B3" si="0">A2+1</f>') + row('<f t="shared" si="0"/>');
  const file = await workbook({ Data }, { calcChain: '<calcChain><c r="B2" i="1"/></calcChain>' });
  const { output, parts } = await copy(file, [['state'], ['ok'], null], [1]);
  t.strictSame(await read(output), [
    ['id', 'state'],
    ['1', 'ok'],
    ['1', '2'],
  ]);
  t.notMatch(JSON.stringify(parts), /calcChain|<f /);
  t.equal(parts['[Content_Types].xml'], '<Types><Override PartName="/xl/styles.xml"/></Types>');
});

t.test('a row says whether it is hidden, and which cells are error values', async (t) => {
  const rows = [
    '<row hidden="1"><c><v>1</v></c></row>',
    '<row hidden="false"><c r="B3" t="e"><v>#N/A</v></c></row>',
    textRow('#N/A'),
  ];
  const opened = await openTable(bytesOf(await workbook({ Data: textRow('a', 'b') + rows.join('') })));
  t.strictSame(
    (await all(opened.rows())).map(({ hidden, errors }) => [hidden, errors]),
    [
      [true, undefined],
      [undefined, [false, true]],
      [undefined, undefined],
    ],
  );
});

t.test('a missing column lists the columns, and advises only the sheets that have it', async (t) => {
  const file = await workbook({ ...sheet(...people), Notes: textRow('text'), Orders: textRow('id', 'order') });
  const columns = 'the columns in row 1 are "id", "name"';
  const misspelt = await refusal(file, { path: '/c/{nam}' });
  t.match(misspelt, containing(columns));
  t.notMatch(misspelt, '--sheet');
  for (const path of ['/c/{order}', '/c/{id}/{order}']) {
    t.equal(
      await refusal(file, { path }),
      `the sheet "Data" has no column "order". Choose a sheet with --sheet: "Orders".\n${columns}`,
    );
  }
});
