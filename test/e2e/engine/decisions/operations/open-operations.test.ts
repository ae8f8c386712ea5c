/**
 * An open operation holds neither a slot of a worker nor a place under `max_in_flight`, and its polls get only the share of
 * their lane. Counted, not timed.
 */

import t from 'tap';
import { runAttempt } from '../../../../../src/engine/io/attempt/run-attempt.ts';
import { settleJobs } from '../../../../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../../../../src/engine/model/jobs/job.ts';
import { KnownUpstreams } from '../../../../../src/engine/worker/known-upstreams.ts';
import { type Claims, coverAllBy, useClaims } from '../../../../support/claims.ts';
import { testLogger } from '../../../../support/log.ts';
import { accepted, following, task } from '../../../../support/operations.ts';
import { bySize } from '../../../../support/size.ts';
import { SteppedClock } from '../../../../support/stepped-clock.ts';

const count = bySize({ small: 2_500, full: 10_000 });
const slots = 250;
const known = new KnownUpstreams();

/** Makes the requests of one claim, and returns their jobs. The API accepts each call, and finishes no operation. */
async function work({ claim, database, workerId }: Claims): Promise<readonly ClaimedJob[]> {
  const { jobs, upstreams } = await claim(slots);
  const upstream = known.read(upstreams).get('api')!;
  const clock = new SteppedClock();
  const sender = { send: async ({ method }) => (method === 'GET' ? task('busy') : accepted) };
  const deps = { sender, clock, logger: testLogger(), readSecret: () => undefined };
  const rows = jobs.map((job) => runAttempt(job, upstream, { startedAtMs: clock.monotonicMs() }, deps));
  if (rows.length > 0) await settleJobs(database, workerId, await Promise.all(rows));
  return jobs;
}

async function drain(store: Claims): Promise<ClaimedJob[]> {
  const all: ClaimedJob[] = [];
  for (let jobs = await work(store); jobs.length > 0; jobs = await work(store)) all.push(...jobs);
  return all;
}

t.test(`beside ${count} open operations`, async (t) => {
  const store = await useClaims(t, { fresh: true, max: 1 });
  await store.putUpstream('api', { ...following({ every_s: 3600, for_s: 86_400 }), tenants: ['default', 'other'] });
  await store.putLimit('calls', { limit: 2 * count, per: 3600, max_in_flight: slots, upstreams: ['api'] });
  await store.addJobs({ count });
  await drain(store);
  const [counts] = await store.database.query(
    `select (select count(*)::int from sluice.parked_jobs where reason = 'following') as following,
            (select count(*)::int from sluice.running_jobs) as running`,
  );
  t.same(counts, { following: count, running: 0 });

  await t.test('the next claim fills all slots with new jobs of their lane', async (t) => {
    await store.addJobs({ count: slots + 1 });
    const jobs = await store.claimAll(slots + 1);
    t.equal(jobs.filter(({ operation }) => !operation).length, slots);
    await store.settle(jobs);
  });

  await t.test('whose polls are all due, other lanes keep their share, and the limit holds', async (t) => {
    const [limit, periods] = [200, 10];
    await coverAllBy(store, 'shared', { limit, per: 60 });
    await store.addJobs({ count: limit * periods, tenant: 'other' });
    await store.addJobs({ count: limit * periods, partitionKey: 'shop' });
    const dueUs = (await store.clockUs()) + 3601e6;
    const made: ClaimedJob[][] = [];
    for (let period = 0; period < periods; period++) {
      await store.setClock(dueUs + period * 70e6);
      made.push(await drain(store));
    }
    const sizes = made.map((jobs) => jobs.length);
    t.same(sizes, Array(periods).fill(limit), 'each period uses the limit, and no more');
    // Two tenants share the limit, and two lanes share the half of the first.
    for (const [name, share, isOfLane] of [
      ['the other tenant', 1 / 2, ({ tenant }) => tenant === 'other'],
      ['the other partition', 1 / 4, ({ partitionKey }) => partitionKey === 'shop'],
      ['the polls', 1 / 4, ({ step }) => step === 'poll'],
    ]) {
      const got = made.map((jobs) => jobs.filter(isOfLane).length);
      const sum = got.reduce((a, b) => a + b);
      t.ok(sum >= 0.9 * share * limit * periods, `${name}: ${sum} of ${limit * periods} (${got})`);
    }
  });
});
