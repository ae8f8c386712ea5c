/** The `eta` of batches and dry runs whose jobs go in packs. No call has ended in these tests. */

import t, { type Test } from 'tap';
import { newWorker } from '../../../../support/claims.ts';
import { emptyTables } from '../../../../support/empty-tables.ts';
import { defaults, useIntake } from '../../../../support/intake.ts';
import { element, entry } from '../../../../support/packed-jobs.ts';
import { stopClock } from '../../../../support/stopped-clock.ts';
import { thisFile } from '../../../../support/this-file.ts';

const intake = await useIntake(thisFile, { max: 1 });
const clock = await stopClock(intake.database);

/** Packs of 20 jobs, and one call a minute. */
async function setup(ofEntry = {}) {
  await emptyTables(intake.database);
  await intake.putQueue('default', {});
  await intake.putUpstream('api', { packs: [{ ...entry, max_items: 20, ...ofEntry }] });
  await intake.putLimit('calls', { limit: 1, per: 60, upstreams: ['api'] });
  await newWorker(intake.database);
  let next = 1_000;
  const minutesOf = (eta) => [Math.round((Date.parse(eta.at) - clock.nowMs()) / 60_000), eta.limited_by];
  /** Submits the items after a dry run. Returns both estimates, in minutes. */
  return async (length: number, fieldsOf = (_n: number) => ({})) => {
    const payload = { defaults, items: Array.from({ length }, (_, n) => element(`${next++}`, fieldsOf(n))) };
    const dry = (await intake.app.app.inject({ method: 'POST', url: '/v1/batches?dry_run=true', payload })).json();
    const { batch_id } = (await intake.post(payload)).body;
    const { eta } = (await intake.get(`/v1/batches/${batch_id}`)).body;
    return { dry: minutesOf(dry.eta), stored: minutesOf(eta), packing: dry.packing };
  };
}

/** The first call starts at once. */
function takes(t: Test, { dry, stored }, minutes: number, limit = 'calls') {
  t.same({ dry, stored }, { dry: [minutes, limit], stored: [minutes, limit] });
}

t.test('a pack is one call, also for a batch of one item behind a backlog', async (t) => {
  const submit = await setup();
  const backlog = await submit(310);
  takes(t, backlog, 15);
  t.same(backlog.packing, { jobs: 310, calls: 16, costs: { calls: 16 } });
  t.same((await submit(1)).stored, [15, 'calls']);
  takes(t, await submit(100, () => ({ partition_key: 'other' })), 9);
});

t.test('jobs that cannot share a call count as calls of their own', async (t) => {
  const mixed = (n) => [{}, { path: '/charges' }, { path: `/bulk/${n}` }][n % 3];
  takes(t, await (await setup())(60, mixed), 1 + 20 + 20 - 1);
  takes(t, await (await setup())(60, (n) => ({ ordering_key: `record-${n % 2}` })), 29);
  // A body has 26 bytes, and each further element 14.
  takes(t, await (await setup({ max_bytes: 82 }))(100), 19);
});

t.test('a limit that counts items gets the sum, and its window is filled by smaller packs', async (t) => {
  const submit = await setup();
  await intake.putLimit('calls', { limit: 100, per: 60, upstreams: ['api'] });
  await intake.putLimit('items', { limit: 30, per: 60, per_item: true, upstreams: ['api'] });
  const batch = await submit(300);
  takes(t, batch, 9, 'items');
  t.same(batch.packing.costs, { calls: 15, items: 300 });
});

t.test('under `cost_from`, the capacity makes packs smaller', async (t) => {
  const submit = await setup();
  await intake.putLimit('tokens', { limit: 10, per: 1, cost_from: { bytes_per_unit: 13 }, upstreams: ['api'] });
  const batch = await submit(100);
  takes(t, batch, 19);
  t.same(batch.packing, { jobs: 100, calls: 20, costs: { calls: 20, tokens: 200 } });
});

t.test('the dry run for an upstream without packs has no `packing`', async (t) => {
  const submit = await setup();
  await intake.putUpstream('api');
  const batch = await submit(10);
  takes(t, batch, 9);
  t.equal(batch.packing, undefined);
});
