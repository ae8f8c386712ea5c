/** The retry of a whole held pack is safe while the API knows its key. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
import { lookup } from '../../../support/looked-up-jobs.ts';
import { accepting, elements, entry, lost, response } from '../../../support/packed-jobs.ts';

/** The pack `ab` is held after one lost call, and this many seconds of its key's hour have passed. */
async function heldFor(t, seconds) {
  const s = await useAdvisedJobs(t, { idempotency_header: 'Idempotency-Key', key_ttl_s: 3600, packs: [entry] });
  await s.add(...elements('ab'));
  const [first] = await s.work(lost);
  await s.after(seconds, lost);
  return { s, first };
}

t.test('the advised retry sends the same pack until its key is too old', async (t) => {
  const { s, first } = await heldFor(t, 3500);
  await s.follow('a', 'cause_fixed');
  t.strictSame(await s.work(), [first]);
  t.equal((await (await heldFor(t, 3700)).s.job('a', '/explain')).step, 'search');
});

const packLookup = { ...lookup, path: entry.path, key: '/inputs/0/id', absent_after_s: undefined };

for (const [change, arrange] of Object.entries({
  'its key grows too old': (s) => s.after(2700, accepting, 0),
  'its entry changes': (s) => s.define({ packs: [{ ...entry, max_items: 3 }] }),
  'another of its jobs is cancelled': (s) => s.act('b', 'cancel'),
  'it no longer fits a limit': (s) => s.putLimit('items', { limit: 1, per: 1, per_item: true, upstreams: ['api'] }),
  async 'a lookup for its old key proves nothing'(s) {
    await s.define({ lookups: [packLookup] });
    await s.after(2700, accepting, 0);
  },
})) {
  t.test(`after the advised retry, a pack is held again if ${change}`, async (t) => {
    const { s } = await heldFor(t, 1000);
    await s.follow('a', 'cause_fixed');
    await arrange(s);
    const requests = [];
    for (let round = 0; round < 12; round++) requests.push(...(await s.after(200, response(200, { orders: [] }))));
    t.notMatch(requests.join(), /POST/);
    t.has(await s.job('a', '/explain'), { state: 'held', step: 'search' });
  });
}

t.test('the advised retry skips a pack whose key has become too old since the advice', async (t) => {
  const { s } = await heldFor(t, 3590);
  const [{ path, body }] = (await s.poll('a')).advised_requests;
  await s.after(20, accepting);
  t.has(await s.send(path, body), { redriven: 0 });
});

t.test('a person can still send a pack whose key is too old', async (t) => {
  const { s, first } = await heldFor(t, 3700);
  await s.send('/admin/dead-letter/redrive', { filter: { state: 'held' } });
  t.strictSame(await s.work(), [first]);
});
