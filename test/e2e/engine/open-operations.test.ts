/** An open operation holds neither a slot of a worker nor a place under `max_in_flight`. Counted, not timed. */
import t from 'tap';
import { runAttempt } from '../../../src/engine/io/attempt/run-attempt.ts';
import { settleJobs } from '../../../src/engine/io/settle/settle-jobs.ts';
import { KnownUpstreams } from '../../../src/engine/worker/known-upstreams.ts';
import { type Claims, useClaims } from '../../support/claims.ts';
import { testLogger } from '../../support/log.ts';
import { accepted, following } from '../../support/operations.ts';
import { SteppedClock } from '../../support/stepped-clock.ts';

const count = 10_000;
const slots = 250;

/** Makes the calls of one claim, which the API accepts. Returns their number. */
async function beginOperations({ claim, database, workerId }: Claims, known: KnownUpstreams): Promise<number> {
  const { jobs, upstreams } = await claim(slots);
  const upstream = known.read(upstreams).get('api')!;
  const clock = new SteppedClock();
  const deps = { sender: { send: async () => accepted }, clock, logger: testLogger(), readSecret: () => undefined };
  const rows = jobs.map((job) => runAttempt(job, upstream, { startedAtMs: clock.monotonicMs() }, deps));
  if (rows.length > 0) await settleJobs(database, workerId, await Promise.all(rows));
  return rows.length;
}

t.test('beside 10,000 open operations, the next claim fills all slots with new jobs of their lane', async (t) => {
  const store = await useClaims(t, { fresh: true, max: 1 });
  await store.putUpstream('api', following({ every_s: 3600 }));
  await store.putLimit('calls', { limit: 2 * count, per: 3600, max_in_flight: slots, upstreams: ['api'] });
  await store.addJobs({ count });
  const known = new KnownUpstreams();
  while ((await beginOperations(store, known)) > 0);
  const [counts] = await store.database.query(
    `select (select count(*)::int from sluice.parked_jobs where reason = 'following') as following,
            (select count(*)::int from sluice.running_jobs) as running`,
  );
  t.same(counts, { following: count, running: 0 });

  await store.addJobs({ count: slots + 1 });
  const jobs = await store.claimAll(slots + 1);
  t.equal(jobs.filter(({ operation }) => !operation).length, slots);
});
