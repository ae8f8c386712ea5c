/** The pace as a gate, and what a 503 spends (sql/targets/pace.sql, src/engine/decisions/targets/pace/pace.ts). test/system/simulation/pace/pace.test.ts tests its rule. */
import t, { type Test } from 'tap';
import { fn } from '../../../../../../src/db/functions.ts';
import { causeOf } from '../../../../../../src/engine/decisions/reports/cause.ts';
import { claimJobs } from '../../../../../../src/engine/io/claim/claim-jobs.ts';
import { resumeUpstreamNow } from '../../../../../../src/engine/io/jobs/stopped-lanes.ts';
import { readLaneObstacles } from '../../../../../../src/engine/io/reports/read-obstacles.ts';
import { settleJobs } from '../../../../../../src/engine/io/settle/settle-jobs.ts';
import { neverLeft, newWorker, settleRow, throttledFor, unavailable } from '../../../../../support/claims.ts';
import { countOf, type SteppedClaims, useSteppedClaims } from '../../../../../support/stepped-claims.ts';

const exhausted = {
  ...unavailable,
  next: { kind: 'done', state: 'failed', reason: 'attempts_exhausted', evidence: null },
} as const;

async function setup(t: Test, upstream: object = {}) {
  const store = await useSteppedClaims(t);
  await store.putUpstream('api', upstream);
  const column = async (query: string) =>
    (await store.database.query<object>(query)).map((row) => Object.values(row)[0]);
  return {
    ...store,
    column,
    paced: () => column(`select partition_key from ${fn}.paces_in_force(${fn}.at_us(${fn}.clock_us())) order by 1`),
    outages: () => column(`select partition_key from sluice.targets where reason = 'outage'`),
    /** Of 20 calls, the first succeeds and the others end with `fields`. */
    async refuseClump(fields: object, partitionKey?: string) {
      await store.addJobs({ count: 20, ...(partitionKey && { partitionKey }) });
      const [first, ...others] = await store.claimAll(20);
      await store.settle([first!]);
      await store.settle(others, { acceptedAgoMs: 5, ...fields });
    },
  };
}

const gapsOf = (calls: readonly { startsAtMs: number | null }[]) =>
  calls.slice(1).map(({ startsAtMs }, nth) => Math.round(startsAtMs! - calls[nth]!.startsAtMs!));

t.test('"even" spreads the calls of all workers at the rate of the tightest limit of a minute or less', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putLimit('second', { limit: 500, per: 1, upstreams: ['api'] });
  await store.putLimit('minute', { limit: 12_000, per: 60, algorithm: 'fixed_window', upstreams: ['api'] });
  await store.putLimit('day', { limit: 1000, per: 86_400, upstreams: ['api'] });
  await store.addJobs({ count: 100 });
  const workers = [store.workerId, await newWorker(store.database)];
  const calls = [];
  for (let step = 0; step < 10; step += 1) {
    calls.push(...(await store.claim(32, workers[step % 2])).jobs);
    await store.wait(0.01);
  }
  t.equal(calls.length, 22);
  t.same(new Set(gapsOf(calls)), new Set([5]));
  t.same(new Set(calls.map(({ writeGapMs }) => writeGapMs)), new Set([null]), 'so fast a pace keeps its booked times');
});

for (const { limit, per, slack_ms = 25, usual, widest } of [
  { limit: 20, per: 1, usual: 51.5, widest: 57.5 },
  { limit: 100, per: 60, usual: 618, widest: 625 },
  { limit: 100, per: 60, slack_ms: 60, usual: 618, widest: 660 },
  { limit: 30, per: 60, usual: 2060, widest: 2060 },
]) {
  t.test(
    `under ${limit} in ${per} s with a slack of ${slack_ms} ms, refusals widen gaps of ${usual} to ${widest} ms`,
    async (t) => {
      const store = await setup(t, { pace: 'even' });
      await store.putLimit('quota', { limit, per, slack_ms, upstreams: ['api'] });
      await store.addJobs({ count: 100 });
      const neededMs = (1000 * per) / limit;
      const nextCall = async () => {
        for (;;) {
          const { jobs, nextInMs } = await store.claim(1);
          if (jobs.length > 0) return jobs[0]!;
          await store.wait(nextInMs! / 1000);
        }
      };
      const nextGapMs = async () => {
        const calls = [];
        for (const _ of [1, 2]) {
          calls.push(await nextCall());
          await store.settle(calls.slice(-1));
        }
        const gapMs = calls[1]!.startsAtMs! - calls[0]!.startsAtMs!;
        const { writeGapMs } = calls[1]!;
        t.ok(writeGapMs! >= neededMs && writeGapMs! < gapMs, `late calls keep ${writeGapMs} ms, and so catch up`);
        return Math.round(2 * gapMs) / 2;
      };
      t.equal(await nextGapMs(), usual);
      const gaps = [];
      for (const _ of [1, 2, 3, 4, 5]) {
        await store.settle([await nextCall()], throttledFor(1));
        gaps.push(await nextGapMs());
      }
      t.ok(gaps[0]! <= usual * 1.03, `the first refusal widens them to ${gaps[0]} ms`);
      t.ok(gaps[4]! <= widest && gaps[4]! >= widest * 0.995, `the fifth to ${gaps[4]} ms`);
    },
  );
}

t.test(
  'at a stated pace, the first cooldown without Retry-After lasts one gap, and the next as long as ever',
  async (t) => {
    const store = await setup(t, { pace: 'even' });
    await store.putLimit('second', { limit: 20, per: 1, upstreams: ['api'] });
    await store.addJobs({ count: 100 });
    await store.run(0.2, 0.01);
    const cooldownsMs = [];
    for (const _ of [1, 2]) {
      await store.wait(0.1);
      await store.settle((await store.claim(1)).jobs, {
        ...throttledFor(0),
        throttle: { delayMs: null, header: null },
      });
      cooldownsMs.push(
        ...(await store.column(`select round(1000 * date_part('epoch', until - at)) from sluice.targets`)),
      );
    }
    t.equal(cooldownsMs[0], 53);
    t.ok(cooldownsMs[1] >= 500, `${cooldownsMs[1]} ms`);
  },
);

t.test('after a cooldown, the pace uses the starts of the recalled calls again', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putLimit('second', { limit: 20, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 100 });
  await store.run(0.2, 0.01);
  await store.wait(0.1);
  const beat = { lengthMs: 100, leadMs: 150 };
  const [refused, ...booked] = (await claimJobs(store.database, { workerId: store.workerId, slots: 8, beat })).jobs;
  await store.settle([refused!], throttledFor(1));
  await store.settle(booked, neverLeft);
  await store.wait(0.04);
  t.ok((await store.claim(1)).jobs[0]!.startsAtMs! < booked.at(-1)!.startsAtMs!);
});

t.test('the next start of any worker keeps the gap after a call that has left late', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putLimit('minute', { limit: 100, per: 60, upstreams: ['api'] });
  await store.addJobs({ count: 2 });
  const [late] = (await store.claim(1)).jobs;
  await store.settle([late!], { pacedWrite: { lateMs: 100, gapMs: late!.writeGapMs! } });
  await store.wait(0.7);
  const [next] = (await store.claim(1, await newWorker(store.database))).jobs;
  t.equal(Math.round(next!.startsAtMs! - late!.startsAtMs!), 709);
});

t.test('after a change to "even", the pace no longer blames the refusals of the burst before it', async (t) => {
  const store = await setup(t);
  await store.putLimit('minute', { limit: 100, per: 60, upstreams: ['api'] });
  await store.refuseClump(throttledFor(100));
  await store.run(1);
  t.same(await store.column('select pace_status from sluice.targets'), [429]);
  await store.putUpstream('api', { pace: 'even' });
  await store.run(1);
  t.same([await store.column('select pace_status from sluice.targets'), await store.paced()], [[null], ['']]);
});

t.test('tenants and queues take turns under a pace', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putQueue('other', {});
  await store.putLimit('second', { limit: 20, per: 1, upstreams: ['api'] });
  const flows = [{ tenant: 'a' }, { tenant: 'b' }, { tenant: 'c', queue: 'other' }];
  for (const flow of flows) await store.addJobs({ count: 100, ...flow });
  const calls = await store.run(4, 0.01);
  for (const flow of flows)
    t.ok(countOf(calls, flow) >= 20, `${flow.tenant}: ${countOf(calls, flow)} of ${calls.length}`);
});

t.test('an upstream that refuses nothing, or only one call, keeps no row', async (t) => {
  const store = await setup(t);
  await store.addJobs({ count: 40 });
  await store.settle(await store.claimAll(10).then((jobs) => jobs.slice(1)));
  t.same(await store.column('select 1 from sluice.targets'), []);
  await store.addJobs({ count: 20 });
  await store.settle((await store.claim(1)).jobs, throttledFor(100));
  t.same(await store.column('select per_second from sluice.targets'), [null]);
  await store.run(1);
  t.same(await store.column('select 1 from sluice.targets'), []);
});

t.test('503s beside a success spend throttles, end no job and are no outage', async (t) => {
  const store = await setup(t);
  await store.refuseClump(exhausted);
  t.same(await store.paced(), ['']);
  t.same(await store.outages(), []);
  t.same(
    await store.database.query('select count(*), attempts_used, throttles from sluice.parked_jobs group by 2, 3'),
    [{ count: 19, attempts_used: 0, throttles: 1 }],
  );
  await store.wait(0.5);
  t.equal((await store.run(0.25, 0.01)).length, 4, 'calls in 250 ms');
});

t.test('the first paced call keeps its gap after calls that may still be on their way', async (t) => {
  const store = await setup(t);
  await store.refuseClump(unavailable);
  await store.addJobs({ count: 1 });
  const begunMs = (await store.clockUs()) / 1000;
  const [first] = await store.run(0.2, 0.01);
  t.equal(Math.round(first!.startsAtMs! - begunMs), 150);
});

t.test('the settle that begins a pace reports it for the log', async (t) => {
  const store = await setup(t);
  await store.addJobs({ count: 20 });
  const rows = (await store.claimAll(20)).map((job) => settleRow(job, throttledFor(100)));
  const slowed: unknown[] = [];
  await settleJobs(store.database, store.workerId, rows, {
    onReaction: (reaction) => slowed.push(...reaction.slowed.map(({ name, per_second }) => [name, per_second])),
  });
  t.strictSame(slowed, [['api', 10]]);
});

t.test('such a 503 ends a job that has no throttle left, or only one attempt', async (t) => {
  for (const [ifRefused, reason] of [
    ['end', 'throttled_too_long'],
    ['keep', 'attempts_exhausted'],
  ] as const) {
    const store = await setup(t);
    await store.refuseClump(unavailable);
    await store.run(0.5, 0.01);
    await store.run(0.2, 0.01, { ...exhausted, ifRefused });
    t.same(await store.column(`select distinct reason from sluice.done_jobs where state = 'failed'`), [reason]);
    t.same(await store.outages(), []);
  }
});

t.test('503s without a success, or with "off", are an outage', async (t) => {
  for (const [upstream, fields] of [
    [{}, { acceptedAgoMs: 60_000 }],
    [{ pace: 'off' }, {}],
  ] as const) {
    const store = await setup(t, upstream);
    await store.refuseClump({ ...unavailable, ...fields });
    t.same([await store.paced(), await store.outages()], [[], ['']]);
  }
});

t.test('an outage that begins between two calls ends the pace, and its end does not bring the pace back', async (t) => {
  const store = await setup(t);
  await store.refuseClump(unavailable);
  await store.run(3, 0.02, unavailable);
  t.same([await store.paced(), await store.outages()], [[], ['']]);
  await store.run(10);
  t.same(await store.paced(), []);
  t.same(await store.column('select distinct state from sluice.done_jobs'), ['succeeded']);
});

t.test('a job that is always refused begins no pace, and its 503s spend attempts', async (t) => {
  const store = await setup(t);
  await store.addJobs({ count: 1 });
  for (let call = 0; call < 30; call += 1) {
    await store.settle((await store.claim(1)).jobs, { ...unavailable, acceptedAgoMs: 5 });
    await store.wait(0.3);
  }
  t.same(await store.paced(), []);
  t.same(await store.column('select distinct charged from sluice.attempts'), ['attempt']);
});

t.test('under a limit by partition, only the refused partition is slowed', async (t) => {
  const store = await setup(t);
  await store.putLimit('accounts', { limit: 50, per: 1, by_partition: true, upstreams: ['api'] });
  await store.refuseClump(throttledFor(100), 'slow');
  t.same(await store.paced(), ['slow']);
  await store.addJobs({ count: 19, partitionKey: 'fast' });
  const calls = await store.run(0.2, 0.01);
  t.equal(countOf(calls, { partitionKey: 'fast', startsAtMs: null }), 19);
  t.same(new Set(gapsOf(calls.filter(({ partitionKey }) => partitionKey === 'slow'))), new Set([21]));
});

t.test('a pace ends after a time without refusals, with "off", and with a resume', async (t) => {
  const ends: ((store: SteppedClaims) => Promise<unknown>)[] = [
    (store) => store.wait(100),
    (store) => store.putUpstream('api', { pace: 'off' }),
    (store) => resumeUpstreamNow(store.database, 'api', null),
  ];
  for (const end of ends) {
    const store = await setup(t);
    await store.refuseClump(unavailable);
    await store.wait(1);
    t.equal((await store.claim(32)).jobs.length, 1);
    await end(store);
    t.same(await store.paced(), []);
    t.equal((await store.claimAll(32)).length, 18);
  }
});

t.test('a refusal can be settled after a limit was lowered under a pace', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putLimit('second', { limit: 50, per: 1, upstreams: ['api'] });
  await store.addJobs({ count: 200 });
  await store.run(1.5, 0.02);
  await store.putLimit('second', { limit: 10, per: 1, upstreams: ['api'] });
  await store.wait(2);
  await store.settle((await store.claim(1)).jobs, throttledFor(100));
  t.same(await store.column('select round(per_second::numeric, 1)::float8 from sluice.targets'), [9.4]);
});

t.test('no paced call is planned after the end of its fixed window', async (t) => {
  const store = await setup(t, { pace: 'even' });
  await store.putLimit('second', { limit: 500, per: 1, algorithm: 'fixed_window', upstreams: ['api'] });
  await store.addJobs({ count: 100 });
  const endsMs = (await store.clockUs()) / 1000 + 1000;
  await store.claim(1);
  await store.wait(0.985);
  t.same(
    (await store.claim(32)).jobs.map(({ startsAtMs }) => Math.round(endsMs - startsAtMs!)),
    [5, 3, 1],
  );
});

t.test('a limit on calls in flight holds for all workers, spaces no call, and ends with "off"', async (t) => {
  const store = await setup(t);
  await store.addJobs({ count: 20 });
  await store.database.query(
    `insert into sluice.targets (kind, name, per_second, pace_in_flight, pace_since, pace_status, pace_until, memory)
     values ('upstream', 'api', 0.1, 5, now(), 429, now() + interval '10 years', '{}')`,
  );
  const rival = await newWorker(store.database);
  const { jobs } = await store.claim(3);
  t.strictSame(
    [...jobs, ...(await store.claim(32, rival)).jobs].map(({ startsAtMs }) => startsAtMs),
    [null, null, null, null, null],
  );
  const { obstacles } = await readLaneObstacles(store.database, [jobs[0]!.laneId]);
  t.strictSame(
    obstacles.map((each) => causeOf(each, new Date(0))),
    ['Calls to api are limited to 5 at a time, because the API refused more.'],
  );
  await store.settle(jobs.slice(1));
  t.equal((await store.claim(32, rival)).jobs.length, 2);
  await store.putUpstream('api', { pace: 'off' });
  await store.wait(0.2);
  t.equal((await store.claimAll(32)).length, 13);
});
