/** The messages of the table reader, as the page that runs a table shows them. */
import t from 'tap';
import { inPageWords } from '../../../../../src/clients/dashboard/run/option-words.ts';
import type { FileError } from '../../../../../src/system/text-file/file-error.ts';
import { notSentWords } from '../../../../../src/system/text-file/not-sent.ts';
import { strictly } from '../../../../support/patterns.ts';
import { plan } from '../../../../support/table-plan.ts';

const errorOf = (...args: Parameters<typeof plan>) =>
  plan(...args).then(
    () => Promise.reject(new Error('the table was accepted')),
    (error: FileError) => error,
  );

/** The sentences of the error, as they arrive from the worker. */
const refusal = async (...args: Parameters<typeof plan>) => structuredClone((await errorOf(...args)).sentences);

t.test('each option of a message becomes the name of its control', async (t) => {
  const equal = inPageWords(await refusal('id,name\n1,a\n1,a\n', { path: '/x' }));
  t.match(
    equal.lines,
    strictly([/^Row 2 and row 3 .* with “Key columns”\. Only for an export .* “Merge equal rows” makes/]),
  );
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

t.test('so does a placeholder, which no quotes set apart', async (t) => {
  t.same(inPageWords(await refusal('id,--sheet\n1,2\n', { path: '/x', body: '{"{--sheet}": 1}' })), {
    lines: ['“Body” has {--sheet} in the name of a member. A cell can only be a value'],
    controls: ['body'],
  });
});

t.test('an option keeps its control where a sentence becomes part of another', async (t) => {
  const cases: Array<[Parameters<typeof plan>, string[]]> = [
    [['id,n\n1,"2\n', { path: '/x' }], ['delimiter']],
    [
      ['id,n\n1,2\n3,4\n5,6,7\n', { path: '/x', headerRow: 1 }],
      ['headerRow', 'delimiter'],
    ],
    [['"id,n\n1,2\n', { path: '/x', delimiter: ',' }], ['delimiter']],
    [['id,n\n,2\n', { path: '/x', keyColumn: 'id' }], ['keyColumn']],
    [
      ['id,n\n1,2\n1,2\n', { path: '/x', keyColumn: 'id' }],
      ['keyColumn', 'mergeEqual'],
    ],
    [['id,n\n1,2\n', { path: '/x', body: '{"a": "{"}' }], ['body']],
  ];
  for (const [args, controls] of cases) t.same(inPageWords(await refusal(...args)).controls, controls, String(args[0]));
});

t.test('advice for the command line is worded for the page', async (t) => {
  const { message, sentences } = await errorOf('id\n1\n', { path: '/x', headers: [`X-Key: \${KEY}{id}`] });
  t.match(message, /each call\. With --to, give the secret a header without cells\. With a service, put it into the/);
  t.match(inPageWords(sentences).lines[0], /each call\. Put it into the upstream's headers$/);
  const { remedy } = notSentWords['shown-held'];
  t.equal(String(remedy), 'Check that at the API, and then add --held-done or --retry-held');
  t.same(inPageWords([remedy]).lines, [
    'Check that at the API, and then use "sluice run --held-done" or "sluice run --retry-held"',
  ]);
});
