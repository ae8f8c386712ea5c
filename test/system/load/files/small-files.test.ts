/** A small file cannot cause much work, and the error message of a program is no table. */
import { gzipSync } from 'node:zlib';
import t from 'tap';
import { planCalls } from '../../../../src/clients/spreadsheet/calls/plan-calls.ts';
import { strictly } from '../../../support/patterns.ts';
import { plan, refusal } from '../../../support/table-plan.ts';
import { bytesOf, read, textRow, workbook, zip } from '../../../support/table-samples.ts';

const times = (count: number, text: (n: number) => string) => Array.from({ length: count }, (_, n) => text(n)).join('');
const header = (columns: number) => times(columns, (n) => `,c${n}`).slice(1);
const data = { Data: textRow('a') + textRow('b') };

t.test('a file that expands to too much is refused with the name of the limit', async (t) => {
  const cases: Array<[string | Uint8Array, RegExp]> = [
    [gzipSync(`id\n${'abc\n'.repeat(103_000)}`), /limit of 100,000 rows, plus 4 for each/],
    [gzipSync(`[${'{},'.repeat(120_000)}{}]`), /limit of 100,000 rows/],
    [`${header(2_000)}\n${'x\n'.repeat(2_000)}`, /limit of 2,000,000 cells/],
    [gzipSync(`${'n'.repeat(100_000)}\n${'x\n'.repeat(1_000)}`), /limit of 67,108,864 characters/],
  ];
  for (const [file, message] of cases) t.match(await refusal(file, { method: 'PUT', path: '/c' }), strictly(message));
});

t.test('a workbook beyond a limit is refused with the name of the limit', async (t) => {
  const strings = `<si><t>${'s'.repeat(1_000_000)}</t></si>`;
  const formats = `<numFmts>${times(65_537, (n) => `<numFmt numFmtId="${n}"/>`)}</numFmts>`;
  const cases: Array<[Promise<Uint8Array>, RegExp]> = [
    [workbook(data, { properties: '<sheet/>'.repeat(10_001) }), /limit of 10,000 sheets/],
    [zip({ '_rels/.rels': `<a>${'<Relationship/>'.repeat(20_001)}</a>` }), /limit of 20,000 relationships/],
    [workbook(data, { styles: formats }), /limit of 65,536 number formats/],
    [workbook({ Data: `${textRow('a')}<row><c r="XFE2"><v>1</v></c></row>` }), /limit of 16,384 columns/],
    [workbook({ Data: '<a>'.repeat(101) }), /limit of 100 levels of XML/],
    [workbook({ Data: `<row${times(1_001, (n) => ` a${n}=""`)}/>` }), /limit of 1,000 attributes/],
    [workbook({ Data: textRow('a') + '<row><c t="s"><v>0</v></c></row>'.repeat(99) }, { strings }), /characters, plus/],
  ];
  for (const [file, message] of cases) await t.rejects(read(await file), { name: 'FileError', message });
});

t.test('a packed file with more than 100,000 different lines is read', async (t) => {
  const file = gzipSync(times(120_000, (n) => `{"body":${n}}\n`));
  t.equal((await planCalls(bytesOf(file), { scope: 'api' })).total, 120_000);
});

t.test('shared strings of any length keep their text', async (t) => {
  const texts = ['a', '\ufeff€', 'é'.repeat(50_000), ...Array.from({ length: 40 }, (_, n) => `${n}€`.repeat(10_000))];
  const strings = texts.map((text) => `<si><t>${text}</t></si>`).join('');
  const Data = times(texts.length, (n) => `<row><c t="s"><v>${n}</v></c></row>`);
  t.same((await read(await workbook({ Data }, { strings }))).flat(), texts);
});

t.test('the error message of a program makes no rows, and a table still does', async (t) => {
  const kind = async (text: string, fileName: string) => (await plan(text, { path: '/orders', fileName })).calls.kind;
  const frame = (line: number) => `  File "export.py", line ${line}, in main\n`;
  const traceback = `Traceback (most recent call last):\n${times(4, frame)}KeyError: 'id'\n`;
  for (const name of ['calls.ndjson', '-']) t.equal(await kind(traceback, name), 'items');
  for (const text of ['Killed\nexit 1\n', 'error: no input, giving up\nsee the log\n']) {
    for (const name of ['a.json', 'a.JSONL', 'a.ndjson.gz']) t.equal(await kind(text, name), 'items');
  }
  t.match(await refusal('sh: jq: not found\nexit 1\n', { path: '/orders' }), /error message.*--header-row 1/);
  t.equal(await kind(`id,log\n1,"It broke:\n${traceback.replaceAll('"', '""')}"\n`, 'reports.csv'), 'table');
  t.equal(await kind('email\na@example.com\n', 'a.csv'), 'table');
  t.equal(await kind('id,name\n1,a\n', 'a.json'), 'table');
});
