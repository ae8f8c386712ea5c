/**
 * A worker that stands still in the midst of a call (SIGSTOP, as by a debugger, a suspended container, a machine without
 * memory) for longer than its lease: another one finishes the job, and what the first one finds when it goes on changes nothing.
 */
import t from 'tap';
import { systemClock } from '../../../src/system/clock.ts';
import { keysOf, numberedItems } from '../../support/client.ts';
import { eventually } from '../../support/eventually.ts';
import { assertOneEffectEach, startFleet, waitForLog } from '../../support/fleet.ts';
import { strictly } from '../../support/patterns.ts';
import { startService } from '../../support/service.ts';

/** It must not run out before the standstill, also on a busy machine. */
const leaseSeconds = 5;
const count = 4;

t.test('a worker stands still for longer than its lease: another one finishes, and that is the result', async (t) => {
  const lease = { SLUICE_LEASE_SECONDS: String(leaseSeconds) };
  const { client, services, upstream, database } = await startFleet(t, {
    env: { ...lease, SLUICE_CONCURRENCY: String(count) },
    // The effects are there at once; the answers to the first calls come while their worker stands still.
    upstream: { rules: [{ times: count, answer: { gate: 'answers' } }] },
    definition: { timeout_ms: 60_000 },
  });
  const first = services[0]!;
  const items = numberedItems('order', count);
  const { batch_id, items: verdicts } = await client.submit('api', items);
  await waitForLog(upstream, (log) => log.requests.length === count);
  first.kill('SIGSTOP');
  const stoodStillMs = systemClock.monotonicMs();
  const second = await startService(t, { databaseUrl: database.connectionString });
  await second.client.waitForBatch(batch_id, 20_000);
  const jobsOf = () => Promise.all(verdicts.map(({ job_id }) => second.client.job(job_id as string)));
  const results = await jobsOf();
  t.comment(
    `finished by the other ${Math.round(systemClock.monotonicMs() - stoodStillMs)} ms after the standstill began`,
  );

  await upstream.release('answers');
  first.kill('SIGCONT');
  await first.waitForLine(({ msg }) => msg === 'the lease had run out; looking which jobs are still ours');
  await eventually('the first one to work again', async () => {
    return (await first.client.send('GET', '/readyz')).status === 200;
  });

  const afterwards = await jobsOf();
  for (const [n, job] of afterwards.entries()) {
    t.same({ ...job, attempts: [] }, { ...results[n], attempts: [] }, 'the result has not changed');
    t.match(job, strictly({ state: 'succeeded', evidence: 'response', response: { status: 200 } }));
    t.match(
      job.attempts.map(({ number, outcome, worker_id }) => ({ number, outcome, worker_id })),
      strictly([
        { number: 1, outcome: 'unknown', worker_id: first.workerId },
        { number: 2, outcome: 'success', worker_id: second.workerId },
      ]),
      'both attempts are on record',
    );
    t.ok(job.attempts[1]!.epoch > job.attempts[0]!.epoch, 'under another epoch');
  }
  const log = await upstream.log();
  assertOneEffectEach(t, log, keysOf(items));
  t.match(log.summary(), strictly({ requests: 2 * count, effects: count, replayed: count }), 'each key went out twice');

  // It is a worker like any other again.
  await second.stop();
  const { batch_id: next } = await first.client.submit('api', numberedItems('next', 1));
  await first.client.waitForBatch(next, 20_000);
});
