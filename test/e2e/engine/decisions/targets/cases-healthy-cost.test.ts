/** A healthy job reads no more rows because other accounts are or were throttled. Not a timed test. */
import t from 'tap';
import { eventually } from '../../../../support/eventually.ts';
import { readsOver } from '../../../../support/rows-read.ts';
import { recordingServer } from '../../../../support/vault-api.ts';
import { keyOf, useStage, withWorkers } from './cases-stage.ts';

const accounts = 400;
const healthyJobs = 30;
/** Lets the chores of a worker pass the accounts a few times. A pass for each job is far above it. */
const most = 8 * accounts;

t.test('after many accounts have had a 429, healthy jobs read no table for each of them', async (t) => {
  const throttled = new Set<string>();
  const host = await recordingServer(t, (call) => {
    if (!call.url.startsWith('/account') || throttled.has(keyOf(call))) return {};
    // Half of the accounts stay closed, and the others recover.
    return { status: 429, headers: { 'retry-after': throttled.add(keyOf(call)).size % 2 === 0 ? '3600' : '0' } };
  });
  const stage = await useStage(t, host.url);
  await stage.putLimit('each', { limit: null, by_partition: true, upstreams: ['api'] });
  await stage.add(Array.from({ length: accounts }, (_, nth) => `account-${nth}`));
  await withWorkers(stage, [{ concurrency: 64 }], () =>
    eventually('the second calls', () => host.calls.length === 1.5 * accounts),
  );

  const reads = await readsOver(stage, most, () =>
    withWorkers(stage, [{}], async (wake) => {
      for (let nth = 1; nth <= healthyJobs; nth += 1) {
        await stage.add(['healthy']);
        wake();
        await eventually('the healthy call', () => host.calls.length === 1.5 * accounts + nth);
      }
    }),
  );
  t.same(reads, {});
});
