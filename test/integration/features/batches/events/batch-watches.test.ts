import t from 'tap';
import { BatchCounts } from '../../../../../src/features/batches/batch-counts.ts';
import { BatchWatches } from '../../../../../src/features/batches/events/batch-watches.ts';
import { retryJob } from '../../../../../src/features/failures/retry.ts';
import { cancelJob } from '../../../../../src/features/interventions/cancel.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { defaults, useIntake } from '../../../../support/intake.ts';
import { stopLaneOf } from '../../../../support/stops.ts';

t.test('a wait after a retry does not get the ended state that a follower has seen', async (t) => {
  const { database, post } = await useIntake(t);
  const deps = { database, clock: systemClock };
  const { body } = await post({ defaults, items: [{ idempotency_key: 'k' }] });
  const [batch, jobId] = [{ tenant: 'default', batchId: body.batch_id }, body.items[0]!.job_id!];
  await cancelJob(deps, batch.tenant, jobId);
  const watches = new BatchWatches(deps, new BatchCounts(deps));
  const following = watches.follow(batch);
  t.teardown(() => following.end());
  t.equal((await following.now()).batch.status, 'completed');
  await retryJob(deps, batch.tenant, jobId, { freshKey: false });
  t.equal((await watches.waitForEnd(batch, 0, new AbortController().signal)).status, 'processing');
});

t.test('a job that ends directly after a count is not reported among the stopped jobs', async (t) => {
  const { database, post } = await useIntake(t);
  const deps = { database, clock: systemClock };
  const items = ['refused', 'other'].map((key) => ({ idempotency_key: key, partition_key: key }));
  const { body } = await post({ defaults, items });
  const [refused, other] = body.items.map(({ job_id }) => job_id!);
  await stopLaneOf(database, { jobId: refused! });
  const counts = new BatchCounts(deps);
  const read = counts.read.bind(counts);
  counts.read = (...batch) => {
    counts.read = read;
    return read(...batch).finally(() => cancelJob(deps, 'default', other!));
  };
  const following = new BatchWatches(deps, counts).follow({ tenant: 'default', batchId: body.batch_id });
  t.teardown(() => following.end());
  t.hasStrict(await following.now(), { isStopped: false, batch: { jobs: { ready: 2 } } });
  t.hasStrict(await following.now(), { isStopped: true, batch: { jobs: { ready: 1, cancelled: 1 } } });
});
