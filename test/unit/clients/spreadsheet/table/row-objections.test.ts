/** Files in which a row of data could pass as the header, or another row as data. */
import t from 'tap';
import { containing } from '../../../../support/patterns.ts';
import { plan, refusal } from '../../../../support/table-plan.ts';

const byId = { path: '/c/{id}' };
const whole = { path: '/c' };

t.test('joined files are refused, however the second header is written', async (t) => {
  for (const header of ['\ufeffid,a', '\ufeff"id","a"', 'ID,A', ' id ,a']) {
    t.match(await refusal(`id,a\n1,x\n${header}\n2,y\n`, byId), containing('row 3 repeats the header'));
  }
  t.match(await refusal('\ufeffid\n1\n\ufeffid\n2\n', byId), containing('row 3 repeats the header'));
  t.same((await plan('id\nen\nid\n', byId)).numbers, [2, 3], 'a single cell may equal its name');
});

t.test('a file without a header is refused, because its first row would be lost', async (t) => {
  for (const file of ['1,Al\n2,Bo\n', 'Al,al@example.com\nBo,bo@example.com\n', '17\n18\n']) {
    t.match(await refusal(file, whole), /row 1 looks like data.*--header-row 1/);
  }
  t.same((await plan('2023,2024\n1,2\n', { ...whole, headerRow: 1 })).numbers, [2]);
  t.same((await plan('name,2023,2024\nAl,1,2\n', whole)).numbers, [2]);
});

t.test('dates and numbers in later columns show a missing header, unless they can be names', async (t) => {
  for (const file of [
    'Ada,2026-05-01,12.50\nBo,2026-05-02,7.25\n',
    'Ada;01.05.2026\nBo;02.05.2026\n',
    'Ada,Rome,12.50\nBo,Oslo,7\n',
    'Ada,$12.50\nBo,$7.25\n',
    'Ada,3,12.50\nBo,1,7.25\n',
    'Ada,40,36,38\nBo,1,2,3\n',
    'Ada,1990,12.50\nBo,1985,7.25\n',
  ]) {
    t.match(await refusal(file, whole), /row 1 looks like data.*--header-row 1/, file);
  }
  for (const header of [
    'sku,2026-01,2026-02,2026-03',
    'sku,1/22/20,1/23/20,1/24/20',
    'model,36,38,40',
    'city,1890,1900,1910',
    'stars,3,2,1',
    'dose,0.5,1,2',
    'share,10%,50%,90%',
    'region,2025,2024,2023',
    'team,rank,538,12',
    ',7,3,5',
  ]) {
    t.equal(await refusal(`${header}\nmug,5,7,9\n`, whole), 'accepted', header);
  }
  t.equal(await refusal('name,2026-01-05\nAda,09:00-17:00\n', whole), 'accepted', 'a time below a date');
  for (const header of ['sku;2026-01;2026-02', 'sku;12.2025;1.2026', 'sku;31.12.2025;01.01.2026']) {
    t.equal(await refusal(`${header}\nmug;1.234,50;1 234\npot;7;9\n`, whole), 'accepted', header);
  }
});

t.test('a cell that has the name of a missing column does not make its row the header', async (t) => {
  t.match(await refusal('language,text\nen,a\nid,b\nde,c\n', byId), containing('the header may be row 1 or row 3'));
  t.same((await plan('Region,North\nYear,2024\n\nid,a\n1,x\n', byId)).numbers, [5]);
});

t.test('the header of a column with row labels is not skipped as a title', async (t) => {
  t.match(await refusal('"","name"\n"a","Al"\n"b","Bo"\n', whole), containing('the header may be row 2 or row 1'));
});

t.test('the mark with which DOS ends a file makes no call', async (t) => {
  t.same((await plan('id,a\r\n1,x\r\n\x1a', byId)).numbers, [2]);
});
