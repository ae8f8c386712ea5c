/** What a kill would leave in doubt, at full speed and while no outcome can be written. */
import t from 'tap';
import { haveEnded, maxInDoubt, setup, slots } from '../support/doubt.ts';
import { eventually } from '../support/eventually.ts';

for (const [what, definition, sqlState] of [
  ['POSTs without keys', { idempotency_header: null }, '57P01'],
  ['POSTs without keys whose outcomes the database refuses', { idempotency_header: null }, '23514'],
  ['POSTs without keys that are resent', { idempotency_header: null, on_unknown: 'resend' }, '57P01'],
  ['jobs with one attempt', { retry: { max_attempts: 1 } }, '57P01'],
] as const) {
  t.test(`of ${what}, at most one per slot is in doubt, also while settles fail`, async (t) => {
    const { store, settles, start, calls } = await setup(t, definition, 200);
    // The worker itself begins the failures. While this test waits for a count, all jobs could end.
    const worker = await start({
      pass() {
        if (calls() >= 80 && settles.failed === 0) settles.failWith = sqlState;
      },
    });
    t.ok((await maxInDoubt(store, () => calls() >= 80)) <= slots, 'at full speed');
    await eventually('all slots wait for a write', () => worker.unwritten >= slots);
    const tries = settles.failed + 3;
    t.equal(await maxInDoubt(store, () => settles.failed >= tries), slots, 'while settles fail');
    settles.failWith = null;
    await eventually('all have ended', haveEnded(store, 200));
    t.equal(calls(), 200);
  });
}
