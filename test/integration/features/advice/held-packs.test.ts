/** The retry of a whole held pack is safe while the API knows its key. */
import t from 'tap';
import { useAdvisedJobs } from '../../../support/advised-jobs.ts';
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

t.test('that retry does not make the key young again', async (t) => {
  const { s } = await heldFor(t, 1000);
  await s.follow('a', 'cause_fixed');
  await s.work(response(429, {}, { 'retry-after': '60' }));
  t.strictSame(await s.after(2700, accepting), []);
  t.strictSame(await s.states(), { held: 'ab' });
});

t.test('a person can still send a pack whose key is too old', async (t) => {
  const { s, first } = await heldFor(t, 3700);
  await s.send('/admin/dead-letter/redrive', { filter: { state: 'held' } });
  t.strictSame(await s.work(), [first]);
});
