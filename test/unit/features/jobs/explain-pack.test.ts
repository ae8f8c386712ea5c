/** The cure that the explanation of a held pack names. */
import t from 'tap';
import { explainPack } from '../../../../src/features/jobs/explain-pack.ts';

t.test('only a pack without a response in time gets the advice to take fewer items', async (t) => {
  const pack = { id: 'p', size: 9, cap: null, isSealed: false, hasElement: false, isUnlisted: false, splitOn: [] };
  const advised = [null, 500, 502, 504, 524].filter((status) =>
    explainPack('held', 'outcome_unknown', { ...pack, hasEarlierDoubt: false, status })!.includes('lower max_items'),
  );
  t.strictSame(advised, [null, 504, 524]);
});
