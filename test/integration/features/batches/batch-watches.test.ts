import t from 'tap';
import { BatchCounts } from '../../../../src/features/batches/batch-counts.ts';
import { BatchWatches } from '../../../../src/features/batches/batch-watches.ts';
import { cancelJob } from '../../../../src/features/batches/cancel.ts';
import { retryJob } from '../../../../src/features/failures/retry.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { defaults, useIntake } from '../../../support/intake.ts';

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
