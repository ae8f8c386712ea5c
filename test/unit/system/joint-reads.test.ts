import t from 'tap';
import { jointReads } from '../../../src/system/joint-reads.ts';
import { strictly } from '../../support/patterns.ts';

t.test('callers that arrive during a read share the next one, and other keys do not wait', async (t) => {
  let reads = 0;
  const read = jointReads(async (key: string) => `${key}${++reads}`);
  t.same(await Promise.all([...'aaab'].map((key) => read(key))), ['a1', 'a3', 'a3', 'b2']);
  t.equal(await read('a'), 'a4');
});

t.test('a failure ends the waiting callers, but not later ones', async (t) => {
  let reads = 0;
  const read = jointReads(async (_key: string) => (++reads === 1 ? Promise.reject(new Error('lost')) : reads));
  t.match(await Promise.allSettled([read('a'), read('a')]), strictly([{ status: 'rejected' }, { status: 'rejected' }]));
  t.equal(await read('a'), 2);
});
