/** Which worker deletes what is past its retention, and how long it pauses, by a clock of the test's own. */
import t, { type Test } from 'tap';
import { retain } from '../../../../src/features/retention/retention-loop.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { newWorker } from '../../../support/claims.ts';
import type { BatchAnswer } from '../../../support/client.ts';
import { eventually } from '../../../support/eventually.ts';
import { defaults, type Intake, useIntake } from '../../../support/intake.ts';
import { testLogger } from '../../../support/log.ts';
import { ageBatch, endJob } from '../../../support/old-rows.ts';
import { startWorker } from '../../../support/worker.ts';

const minuteMs = 60_000;

/** A batch with one job that ended 60 days ago. */
async function oldBatch(intake: Intake, key: string): Promise<void> {
  const { body } = await intake.post<BatchAnswer>({ defaults, items: [{ idempotency_key: key }] });
  await ageBatch(intake.database, body.batch_id, '90 days');
  await endJob(intake.database, key, '60 days');
}

/** The retention of a worker; the clock stands still in the pauses between rounds. */
function startRetention(t: Test, { database }: Intake, workerId: string) {
  const pauses: number[] = [];
  let goOn = () => {};
  const clock: Clock = {
    ...systemClock,
    // Slow steps would lengthen the pauses.
    monotonicMs: () => 0,
    async sleep(ms, signal) {
      if (ms < 2_000 || signal?.aborted) return;
      await new Promise<void>((resolve) => {
        goOn = resolve;
        signal?.addEventListener('abort', () => resolve());
        pauses.push(ms);
      });
    },
  };
  const policy = { retentionDays: 30, keyRetentionDays: 7 };
  const stopping = new AbortController();
  const retention = retain({ database, clock, logger: testLogger(), workerId, policy }, stopping.signal);
  t.teardown(() => {
    stopping.abort();
    return retention;
  });
  return {
    /** Waits for the end of a round; gives the pause after it. */
    async pauseAfter(round: number) {
      await eventually(`round ${round}`, () => pauses.length === round);
      return pauses[round - 1]!;
    },
    goOn: () => goOn(),
  };
}

t.test('the first worker does it, with short pauses while there is something to delete', async (t) => {
  const intake = await useIntake(t);
  const first = await newWorker(intake.database);
  const second = await newWorker(intake.database);
  const [one, other] = [first, second].sort();
  await oldBatch(intake, 'a');
  const idle = startRetention(t, intake, other!);
  t.ok((await idle.pauseAfter(1)) >= 0.8 * minuteMs);
  t.equal(await intake.count('batches'), 1, 'another worker comes before this one');

  const busy = startRetention(t, intake, one!);
  t.ok((await busy.pauseAfter(1)) < 0.2 * minuteMs);
  t.equal(await intake.count('batches'), 0);
  busy.goOn();
  t.ok((await busy.pauseAfter(2)) >= 0.8 * minuteMs);

  await oldBatch(intake, 'b');
  await intake.database.query('delete from sluice.workers where id = $1', [one]);
  idle.goOn();
  await idle.pauseAfter(2);
  t.equal(await intake.count('batches'), 0, 'the other worker is the first now');
});

t.test('a worker does it by itself', async (t) => {
  const intake = await useIntake(t);
  await oldBatch(intake, 'k');
  await startWorker(t, { connectionString: intake.connectionString });
  await eventually('the batch to go', async () => (await intake.count('batches')) === 0);
  await eventually('its job to go', async () => (await intake.count('jobs')) === 0);
});
