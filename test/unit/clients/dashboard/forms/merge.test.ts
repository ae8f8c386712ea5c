/** How the edits in a form combine with changes that others have made since the form was shown. */
import t from 'tap';
import { merge } from '../../../../../src/clients/dashboard/forms/merge.ts';

t.test('members that the user has not changed come from the newest version', async (t) => {
  const shown = { paused: false, timeout_ms: 1, retry: { base_ms: 1, cap_ms: 1 }, removed: 1 };
  const edited = { ...shown, timeout_ms: 2, retry: { base_ms: 2, cap_ms: 1 } };
  const newest = { paused: true, timeout_ms: 3, retry: { base_ms: 1, cap_ms: 3 }, added: 3 };
  t.strictSame(merge(shown, edited, newest), {
    paused: true,
    timeout_ms: 2,
    retry: { base_ms: 2, cap_ms: 3 },
    added: 3,
  });
});

t.test('a member that the user has removed, added or set to null is saved so, whatever its name', async (t) => {
  const shown = { headers: { a: '1', constructor: '1' }, outage: { failures: 1 } };
  const edited = { headers: { toString: '2' }, outage: null };
  t.strictSame(merge(shown, edited, shown), edited);
});

t.test('an edited list replaces the newest list whole', async (t) => {
  t.strictSame(merge({ rules: [1] }, { rules: [2] }, { rules: [1, 3] }), { rules: [2] });
});
