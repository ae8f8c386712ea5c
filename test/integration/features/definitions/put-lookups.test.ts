/** A PUT that creates a record. Its lookup prevents a double only with the setting that the warning names. */
import t from 'tap';
import { created, findsAll, lookup, order, useLookedUpJobs } from '../../../support/looked-up-jobs.ts';

t.test('after a lost response, the advised setting replaces the second PUT with the lookup', async (t) => {
  const s = await useLookedUpJobs(t, { packs: [], lookups: [{ ...lookup, method: 'PUT' }] });
  const patch = async (payload: object) =>
    (await s.app.app.inject({ method: 'PATCH', url: '/admin/upstreams/api', payload })).json();
  await s.lose(order('a', { method: 'PUT' }));
  t.strictSame(await s.after(100, created), ['PUT /orders']);

  const [setting] = /"on_unknown": "\w+"/.exec((await patch({ timeout_ms: 9_000 })).warnings.join())!;
  t.notMatch(JSON.stringify((await patch(JSON.parse(`{${setting}}`))).warnings ?? []), /lookups/);
  await s.lose(order('b', { method: 'PUT' }));
  t.strictSame(await s.repeat(3, findsAll), ['GET /orders?ref=b']);
  t.strictSame(await s.states(), { succeeded: 'ab' });
});
