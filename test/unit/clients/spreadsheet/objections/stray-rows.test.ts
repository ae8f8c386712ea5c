/** Rows that are no records, such as footers, sums and further headers. */
import t from 'tap';
import { readExport } from '../../../../../src/clients/dashboard/held/read-export.ts';
import { objectionLine } from '../../../../../src/clients/spreadsheet/objections/objection.ts';
import { plan, refusal } from '../../../../support/table-plan.ts';
import { textRow, workbook } from '../../../../support/table-samples.ts';

type Arguments = Parameters<typeof plan>;
const post = { path: '/c' };
const objectionsTo = async (file: Arguments[0], options?: Arguments[1]) =>
  (await plan(file, { ...post, ...options })).calls.objections;
const rowsIn = async (...args: Arguments) => (await objectionsTo(...args)).flatMap(({ rows }) => rows);

const contacts = 'name,email,city\nAda,ada@example.com,Rome\nBo,bo@example.com,Oslo\n';
const payouts = 'name,email,amount,currency\nAda,ada@example.com,12.50,EUR\nBo,bo@example.com,15.00,EUR\n';
const invoices = 'invoice,customer,due,amount\nINV-1,Ada,2027-01-31,12.50\nINV-2,Bo,2027-02-15,7.25\n';
const many = Array.from({ length: 60 }, (_, at) => `${at + 1},Item ${at},7\n`).join('');

t.test('footers, further headers and sums raise an objection', async (t) => {
  const cases: Array<[string, number[]]> = [
    [`${contacts}\nAll contacts\nCopyright 2027\nConfidential\nMade on 1/9/2027\nExample Ltd\n`, [5, 6, 7, 8, 9]],
    [`${payouts}Source: the ledger,,,\n`, [4]],
    [`${invoices}\nSource: Accounting, January\n`, [5]],
    ['id|name\n1|Ada\n2|Bo\n(2 rows)\n', [4]],
    [`${payouts}Total,,27.50,EUR\n`, [4]],
    [`${payouts},,27.50,\nAll amounts are net\n`, [4, 5]],
    ['name,amount\nAda,12.50\nBo,15.00\nCy,1.25\nAll,28.75\n', [5]],
    ['name;city;amount\nAda;Rome;1.200\nBo;Oslo;34,50 €\nRazem;;1.234,50 €\n', [4]],
    ['name,city,amount\nAda,Rome,"$1,200.00"\nBo,Oslo,($35.50)\nNet,,"$1,164.50"\n', [4]],
    ['id,name,n\n1,a,10\n2,b,20\n3,c,30\n4,d,45\n,,105\n', [6]],
    ['id,name,n\n1,a,11\n2,b,12\nNorth,,23\n4,c,14\n5,d,15\nSouth,,29\nBoth,,52\n', [4, 7, 8]],
    ['Start,Q1,Q2\nStart Date,Your age,Why?\n{id:start},{id:QID1},{id:QID2}\n2027-01-02 10:15,34,Fun\n', [2, 3]],
    ['item,weight,price\n,Stück,zł\nmug,2,8\n', [2]],
    ['id,name\n---,---\n1,Ada\n2,Bo\n', [2]],
    [`id,name,n\nNo.,Name,Pieces\n${many},,420\nEnd of the report\n`, [2, 63, 64]],
  ];
  for (const [file, rows] of cases) t.same(await rowsIn(file), rows, file.slice(-40));
});

t.test('records with gaps, words or a chance sum raise none', async (t) => {
  for (const file of [
    `${contacts}Cy,cy@example.com,\n`,
    `${payouts}Cy,,,EUR\n`,
    `${contacts}Cy,cy@example.com\n`,
    `${invoices}INV-3,Cy,,\n`,
    `${invoices}INV-3,Cy,2027-03-01\nINV-4,Di\n`,
    `${payouts}Cy,cy@example.com,27.50,EUR\n`,
    `${payouts}Cy,cy@example.com,open,EUR\n`,
    'name,amount\nAda,100\nBo,200\nCy,300\nDi,600\n',
    'id,name,city\n1,Ada,Rome\n2,Bo,Oslo\n3,,\n',
    'name,email,city\nCy,,\nAda,ada@example.com,Rome\nBo,bo@example.com,Oslo\n',
    'name,email,city\nAda,ada@example.com,Rome\nCy,,\n',
    'name,email,city\nAda,ada@example.com,Rome\nBo,,\nCy,cy@example.com,Oslo\nDi,,\n',
    `id,name,n\n${many}A note,,\n61,Last,7\n`,
  ]) {
    t.same(await rowsIn(file), [], file.slice(-40));
  }
  t.same(await rowsIn('name,a,b\nAda,1,2\nBo,3,4\nCy,NULL,NULL\nDi,NULL,5\nEd,NULL,NULL\n', { nulls: 'empty' }), []);
});

t.test('the objection quotes the row, counts only rows that are sent, and --stray-rows send ends it', async (t) => {
  const file = `${payouts}Source: the ledger\nPage 1 of 1\n`;
  const [objection] = await objectionsTo(file);
  t.match(objectionLine(objection!), /^rows 4, 5: .*"Source: the ledger", but would be sent .*--stray-rows send/);
  t.match(
    objection!.among!((index) => index !== 2)
      .map(objectionLine)
      .join(),
    /^row 5: .*"Page 1 of 1"/,
  );
  t.same(
    objection!.among!((index) => index < 2),
    [],
  );
  const { calls, numbers } = await plan(file, { ...post, strayRows: 'send' });
  t.same([calls.objections, numbers], [[], [2, 3, 4, 5]]);
});

t.test('a footer in a workbook counts, and the columns of an earlier run do not', async (t) => {
  const rows = `${contacts}Source: CRM`.split('\n').map((line) => textRow(...line.split(',')));
  t.same(await rowsIn(await workbook({ Data: rows.join('') })), [4]);
  const head = 'name,email,city,state,status,message\nAda,a@example.com,Rome,succeeded,201,\n';
  t.same(await rowsIn(`${head}Bo,b@example.com,Oslo,succeeded,201,\nSource: CRM,,,failed,422,no\n`), [4]);
});

t.test('an error about a stray row also says that it is one', async (t) => {
  t.match(await refusal(`${contacts}Source: CRM\n`, { path: '/c/{email}' }), /row 4.*is empty.*row 4: .*footer/s);
});

t.test('a narrow first sheet before a wider one needs --sheet, unless a template names a column', async (t) => {
  const Cover = textRow('Customers') + textRow('Please do not share this file');
  const Data = textRow('id', 'name') + textRow('1', 'Ada');
  const file = await workbook({ Cover, Data });
  t.match(await refusal(file, post), /"Cover" may be a cover.*--sheet: "Cover", "Data"/);
  await t.rejects(readExport(new Blob([file])), /may be a cover/, 'also as the export for held calls');
  t.same((await plan(file, { ...post, sheet: 'Data' })).bodies, ['{"id":"1","name":"Ada"}']);
  t.equal(await refusal(file, { ...post, sheet: '1' }), 'accepted');
  t.equal(await refusal(file, { path: '/c/{Customers}' }), 'accepted');
  t.equal(await refusal(await workbook({ Cover, Data }, { hidden: 'Data' }), post), 'accepted');
  t.equal(await refusal(await workbook({ Data, Cover, Copy: Data }), post), 'accepted');
  const [Three, Four] = [textRow('a', 'b', 'c') + textRow('1'), textRow('a', 'b', 'c', 'd')];
  t.equal(await refusal(await workbook({ Three, Four }), post), 'accepted');
});

t.test('a first sheet that lists the other sheets needs --sheet, however wide it is', async (t) => {
  const rows = (...lines: string[]) => lines.map((line) => textRow(...line.split(','))).join('');
  const head = 'Numbers Sheet Name,Numbers Table Name,Excel Worksheet Name';
  const Data = rows('id,name', '1,Ada');
  const Summary = rows(head, 'People', ',Table 1,People', 'Shop', ',Orders,Shop - Orders');
  const file = await workbook({ Summary, People: Data, 'Shop - Orders': Data });
  t.match(await refusal(file, post), /"Summary" may be a cover.* below row 1 .*--sheet: "Summary", "People"/);
  await t.rejects(readExport(new Blob([file])), /may be a cover/);
  t.same((await plan(file, { ...post, sheet: 'People' })).bodies, ['{"id":"1","name":"Ada"}']);
  t.equal(await refusal(await workbook({ Summary, People: Data }), post), 'accepted', 'one name is chance');
  for (const regions of [
    ['North', 'East'],
    ['North', 'South', 'North'],
    ['North', 'South', 'East', 'West'],
  ]) {
    const Sales = rows('id,region,n', ...regions.map((region, at) => `${at},${region},7`));
    t.equal(await refusal(await workbook({ Sales, North: Data, South: Data }), post), 'accepted', regions.join());
  }
});

t.test('a count of the rows raises an objection, also in a table of one or two columns', async (t) => {
  // cspell:ignore Razem Stück Zeilen lignes строки satır שורות Anzahl
  const footers = [
    '(3 rows)',
    '(3 Zeilen)',
    '(3 lignes)',
    '(3 строки)',
    '(3 satır)',
    '(3 行)',
    '(3개 행)',
    '(שורות 3)',
  ];
  const tables = [
    'email\nada@example.com\nbo@example.com\ncy@example.com\n',
    'id\n1\n2\n3\n',
    'name|city\nAda|Rome\nBo|Oslo\nCy|Bern\n',
    'name,amount\nAda,10\nBo,\nCy,7\n',
  ];
  for (const table of tables) {
    for (const footer of [...footers, '(3 row(s) affected)', '3 rows selected.', 'Anzahl: 3'])
      t.same(await rowsIn(`${table}${footer}\n`), [5], `${table.slice(0, 6)} ${footer}`);
  }
  t.same(await rowsIn('street\n12 Main St\n(1 row)\n'), [3]);
  t.same(await rowsIn('name\nAda\nBo\n(2 rows)\nTime: 0.4 ms\n'), [4, 5]);
  t.same(await rowsIn(`name\n${'Ada\n'.repeat(1_200)}(1.200 rows)\n`, { mergeEqual: true }), [1_202]);
  for (const file of [
    'street\n12 Main St\n7 High St\n2 Park Lane\n',
    'id\n7\n9\n2\n',
    'room\nHall\nAttic\nRoom 2\n',
    'film\nUp\nHer\n12 Monkeys\n',
    'film\nUp\nHer\n2 Guns\nJaws\n',
    'film,note\nUp,good\nHer,fine\n2 Guns,loud\n',
    'email\nada@example.com\n1st@example.com\n',
  ]) {
    t.same(await rowsIn(file), [], file);
  }
});
