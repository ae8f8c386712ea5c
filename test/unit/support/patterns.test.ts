/** A wrong value does not match the patterns of `support/patterns.ts`. */
import t from 'tap';
import { containing, strictly } from '../../support/patterns.ts';

t.test('a text must be complete, at every depth', async (t) => {
  const pattern = strictly({ batches: [{ status: 'completed' }] });
  t.match({ batches: [{ status: 'completed', name: 'other members may be there' }] }, strictly(pattern));
  for (const status of ['completed_with_failures', 'not completed', 'completed\n', undefined]) {
    t.notMatch({ batches: [{ status }] }, pattern);
  }
});

t.test('a text may be long', async (t) => {
  const text = '😀'.repeat(100_000);
  t.match(text, strictly(text));
  t.notMatch(`${text}.`, strictly(text));
});

t.test('a list must have its length', async (t) => {
  t.match({ jobs: [] }, strictly({ jobs: [] }));
  for (const jobs of [[1], null, undefined]) t.notMatch({ jobs }, strictly({ jobs: [] }));
  for (const list of [[1], [1, 3], [1, 2, 3]]) t.notMatch(list, strictly([1, 2]));
});

t.test('a part of a text is no regular expression, and is not empty', async (t) => {
  t.match('costs $1.50 (net)', containing('$1.50 ('));
  t.notMatch('1x50', containing('1.50'));
  t.throws(() => containing(''));
});
