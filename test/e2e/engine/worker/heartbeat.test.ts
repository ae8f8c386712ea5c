import t from 'tap';
import { inTransaction } from '../../../../src/db/transaction.ts';
import { Heartbeat } from '../../../../src/engine/worker/heartbeat.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { waitsForALock } from '../../../support/claims.ts';
import { createTestDatabase } from '../../../support/database.ts';
import { eventually } from '../../../support/eventually.ts';
import { testLogger } from '../../../support/log.ts';

t.test('a worker ends its calls when its lease expires during a renewal', async (t) => {
  const { database } = await createTestDatabase(t);
  const seen = { renewals: 0, lapses: 0 };
  const heartbeat = new Heartbeat({
    database,
    clock: systemClock,
    logger: testLogger(),
    identity: { workerId: crypto.randomUUID(), host: 'test', pid: 1, concurrency: 1 },
    leaseSeconds: 2,
    buckets: () => [],
    unwritten: () => {
      seen.renewals += 1;
      return 0;
    },
    onLapse: () => {
      seen.lapses += 1;
    },
    onOutdated: () => undefined,
  });
  await heartbeat.start();
  t.teardown(() => heartbeat.stop());
  const claimedAtMs = systemClock.monotonicMs();
  await inTransaction(database, async (locker) => {
    await locker.query('lock table sluice.workers in exclusive mode');
    await waitsForALock({ database });
    const { renewals } = seen;
    await eventually('the lapse', () => seen.lapses > 0 && !heartbeat.valid, 10_000);
    t.equal(seen.renewals, renewals, 'the same renewal still waits');
  });
  await eventually('a new lease', () => heartbeat.valid);
  t.notOk(heartbeat.hasLeaseSince(claimedAtMs), 'a job from before the gap may not start');
});
