import t from 'tap';
import { countCalls } from '../../../../../src/engine/decisions/items/count-calls.ts';
import { packEntrySchema } from '../../../../../src/engine/model/definitions/pack-entry.ts';

const entry = { method: 'POST', path: '/bulk/*', items: '/inputs', max_items: 10, key: '/id', unlisted: 'success' };

function limit(name, fields = {}) {
  return { name, algorithm: 'sliding_window', limit: 1_000, per: 1, slack_ms: 0, ...fields };
}

function jobs(length, fieldsOf = (_n: number) => ({})) {
  const job = { queue: 'default', method: 'POST', path: '/bulk/a', headers: null, cost: 1, costs: null };
  return Array.from({ length }, (_, n) => ({ ...job, body: `{"inputs":[{"id":${n + 100}}]}`, ...fieldsOf(n) }));
}

function count(list, limits = [], ofEntry = {}) {
  return countCalls(list, { packs: [packEntrySchema.parse({ ...entry, ...ofEntry })], limits });
}

t.test('a pack costs its most expensive job, or the sum under a limit that counts items', async (t) => {
  const limits = [limit('calls'), limit('items', { per_item: true }), limit('tokens', { cost_from: { add: ['/n'] } })];
  const list = jobs(25, (n) => ({ cost: n === 3 ? 4 : 1, costs: { tokens: 7 } }));
  t.same(await count(list, limits), { jobs: 25, calls: 3, cost: 6, costs: { calls: 6, items: 28, tokens: 175 } });
  t.same(await countCalls(list, { limits }), {
    jobs: 25,
    calls: 25,
    cost: 28,
    costs: { calls: 28, items: 28, tokens: 175 },
  });
});

t.test('a pack fits `max_bytes` and the capacity of each limit', async (t) => {
  // A body has 23 bytes, and each further element 11.
  t.equal((await count(jobs(12), [], { max_bytes: 45 })).calls, 4);
  t.equal((await count(jobs(12), [], { max_bytes: 44 })).calls, 6);
  t.equal((await count(jobs(12), [limit('items', { per_item: true, limit: 4 })])).calls, 3);
});

for (const [name, calls, fieldsOf] of [
  ['two paths', 2, (n) => ({ path: `/bulk/${n % 2}` })],
  ['three accounts', 3, (n) => ({ partitionKey: `${n % 3}` })],
  ['two bodies outside the array', 2, (n) => ({ body: `{"inputs":[{"id":${n}}],"mode":${n % 2}}` })],
  ['no entry', 6, () => ({ path: '/other' })],
  ['two elements each', 6, () => ({ body: '{"inputs":[{"id":1},{"id":2}]}' })],
  ['two values of the key', 3, (n) => ({ body: `{"inputs":[{"id":${n % 2}}]}` })],
  ['two records', 3, (n) => ({ orderingKey: `${n % 2}` })],
  ['two records whose values supersede', 1, (n) => ({ orderingKey: `${n % 2}`, supersede: true })],
]) {
  t.test(`the calls of six jobs with ${name}: ${calls}`, async (t) => {
    t.equal((await count(jobs(6, fieldsOf))).calls, calls);
  });
}

t.test('a job joins no pack whose leader is beyond the look-ahead', async (t) => {
  const apart = (gap) => jobs(gap + 1, (n) => (n % gap === 0 ? {} : { path: '/other' }));
  t.equal((await count(apart(1_000))).calls, 999 + 1);
  t.equal((await count(apart(1_001))).calls, 1_000 + 2);
});
