/** The work for an ordering key does not grow with its backlog, or with the number of keys. The plans date from empty tables. */
import t from 'tap';
import { refused, update, useOrderedJobs } from '../../../support/ordered-jobs.ts';
import { readsOver } from '../../../support/rows-read.ts';

const size = 10_000;
const items = (from: number, fields: (index: number) => Record<string, unknown>) =>
  Array.from({ length: size }, (_, index) => update(`a${from + index}`, fields(index)));

t.test('with 100,000 jobs behind one key, a submission, a claim, a settle and a retry read few rows', async (t) => {
  const store = await useOrderedJobs(t, { max: 1, fresh: true });
  for (let index = 0; index < 8; index++) {
    await store.add(update(`b${index}`, { supersede: true }));
    await store.work();
  }
  for (let from = 0; from < 100_000; from += size) await store.add(...items(from, () => ({})));
  const reads = await readsOver(store, 500, async () => {
    await store.add(update('a-old', { supersede: true }), update('a-new', { supersede: true }));
    t.strictSame(await store.work(refused), ['a0']);
    t.equal(await store.act('a0', 'retry'), 'ok');
    t.strictSame([await store.work(), await store.work()], [['a0'], ['a1']]);
  });
  t.strictSame(reads, {});
});

t.test('a batch that supersedes the jobs of 10,000 keys, or 10,000 jobs of one, reads few rows for each', async (t) => {
  const store = await useOrderedJobs(t, { max: 1, fresh: true });
  const ownKey = (index: number) => ({ ordering_key: `k${index}`, supersede: true });
  for (const batch of [items(0, ownKey), items(size, ownKey), items(2 * size, () => ownKey(0))]) {
    t.strictSame(await readsOver(store, 50 * size, () => store.add(...batch)), {});
  }
  t.strictSame([await store.count('ready_jobs'), await store.count('done_jobs')], [size, 2 * size]);
});
