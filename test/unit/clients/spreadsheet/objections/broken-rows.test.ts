/** Lines of a CSV file that are only pieces of a row. */
import t from 'tap';
import { objectionLine, withoutKnownStrays } from '../../../../../src/clients/spreadsheet/objections/objection.ts';
import { plan } from '../../../../support/table-plan.ts';

type Arguments = Parameters<typeof plan>;
const objectionsTo = async (file: Arguments[0], options?: Arguments[1]) =>
  (await plan(file, { path: '/c', mergeEqual: true, ...options })).calls.objections;
const rowsIn = async (file: string) => (await objectionsTo(file)).flatMap(({ rows }) => rows);

const head = 'name,street,city,amount\n';
const full = 'Ada,Via Roma 1,Rome,12.50\n';
const broken = 'Bo,Park Lane 2\nFlat 4,Oslo,7.25\n';

t.test('a line break without quotes, and a last row that is cut off, raise an objection', async (t) => {
  const cases: Array<[string, number[]]> = [
    [head + full + broken + full, [3, 4]],
    [head + broken + broken, [2, 3, 4, 5]],
    [`${head}${full}Bo,Park Lane 2\n\nBack yard\nFlat 4,Oslo,\n`, [3, 5, 6]],
    ['id,name,note\n1,Ada,Call her\nafter six\n2,Bo,Paid\n', [3]],
    [`${head}${full}Bo\nBerg,Park Lane 2,Oslo,7.25\n`, [3]],
    [`,${head}0,${full}1,${broken}`, [3, 4]],
    [`${head}${full}Bo,Park Lane 2,Os`, [3]],
    [`${head}${broken}${full}Cy,High St 3,Yo`, [2, 3, 5]],
    ['id,price\n1,12\n2', [3]],
  ];
  for (const [file, rows] of cases) t.same(await rowsIn(file), rows, file);
});

t.test('a file that leaves out the empty cells at the ends of its lines raises none', async (t) => {
  for (const file of [
    head + full + full.trim(),
    `${head}${full}Bo,Park Lane 2,Oslo\n`,
    `${head}Cy,High St 3,York\n${full}Bo,Park Lane 2,Oslo`,
    `${head}${full}Cy,High St 3,York\nBo,Park Lane 2,Oslo`,
    `${head}${full}Cy,High St 3\nBo,Park Lane 2,Oslo\n`,
    'id,name,note\n1,Ada\n2,Bo\n',
    'name,city\nAda,Rome\nBo\nCy,York\n',
    `${head.trim()},state,status,message\n${full.trim()},succeeded,201,\nBo,Park Lane 2,Oslo,7\nCy,High St 3,York,9`,
  ]) {
    t.same(await rowsIn(file), [], file);
  }
});

t.test('the objection counts rows that are sent, even with a known key, until --stray-rows send', async (t) => {
  const file = `${head}${full}Bo,Park Lane 2,Os`;
  const objections = await objectionsTo(file);
  t.match(objections.map(objectionLine).join(), /^row 3: .*line break.*--stray-rows send/);
  t.same(
    objections[0]!.among!((index) => index === 0),
    [],
  );
  t.equal(withoutKnownStrays(objections, () => false).length, 1, 'sync would clear the cells of a known record');
  t.same(await objectionsTo(file, { strayRows: 'send' }), []);
});
