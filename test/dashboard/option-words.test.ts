/** The messages of the table reader, as the page that runs a table shows them. */
import t from 'tap';
import { inPageWords } from '../../src/dashboard/run/option-words.ts';
import { refusal } from '../files/calls/plan.ts';
import { strictly } from '../support/patterns.ts';

t.test('each option of a message becomes the name of its control', async (t) => {
  const equal = inPageWords(await refusal('id,name\n1,a\n1,a\n', { path: '/x' }));
  t.match(equal.lines, strictly([/^Row 2 and row 3 .* with “Key column”\. To send one call, use “Merge equal rows”$/]));
  t.same(equal.controls, ['keyColumn', 'mergeEqual']);
  t.same(inPageWords(await refusal('id;n\na;1,234\n', { path: '/{n:number}' })).controls, ['decimal']);
  t.same(inPageWords(await refusal('id,n\n1,2\n', { path: '/x', headerRow: 9 })).controls, ['headerRow']);
  t.same(inPageWords(await refusal('id,n\n1,2\n', { path: '/x', encoding: 'none' })).controls, ['encoding']);
});

t.test('a cell that looks like an option stays as it is', async (t) => {
  const { lines, controls } = inPageWords(await refusal('id,n\na,"""--sheet"\n', { path: '/{n:number}' }));
  t.match(lines, strictly([/^Row 2, column "n": .*--sheet/]));
  t.same(controls, []);
});
