/** A retry of more jobs than one request handles. */
import t from 'tap';
import { heldUnknown } from '../../../support/claims.ts';
import { eventually } from '../../../support/eventually.ts';
import { update, useOrderedJobs } from '../../../support/ordered-jobs.ts';

t.test('a retry skips the jobs behind one in doubt in its ordering key, also after a cursor', async (t) => {
  const store = await useOrderedJobs(t);
  const post = async (url: string, payload: object) =>
    (await store.app.app.inject({ method: 'POST', url, payload })).json();
  await store.putUpstream('api', { idempotency_header: null });
  await store.add(update('a1', { method: 'POST' }));
  await store.work(heldUnknown);
  const later = { run_at: '2099-01-01T00:00:00Z' };
  await store.submit(Array.from({ length: 2000 }, (_, n) => ({ idempotency_key: `${n}`, ...later })));
  await store.add(update('a2'), update('b1'));
  const toEnd = async (url: string, request: object) => {
    const total = { changed: 0, skipped: 0, in_doubt: 0 };
    let cursor = null;
    do {
      const page = await post(url, { ...request, cursor });
      for (const name of Object.keys(total)) total[name] += page[name] ?? 0;
      cursor = page.next_cursor;
    } while (cursor !== null);
    return total;
  };
  await toEnd('/v1/jobs/cancel', { filter: { upstream: 'api' } });
  for (const dry_run of [true, false]) {
    const total = await toEnd('/v1/jobs/retry', { filter: { state: 'cancelled' }, dry_run });
    t.strictSame(total, { changed: 2001, skipped: 2, in_doubt: 1 });
  }
  t.equal(await eventually('a call', async () => (await store.work()).join() || false), 'b1');
  t.equal(await store.act('a1', 'retry'), 'ok', 'no job has overtaken it');
});
