/** Applications that send too little for other jobs to show that the API is down. */
import t from 'tap';
import { useClaims } from '../../../support/claims.ts';
import { bySize, seedsUpTo } from '../../../support/size.ts';
import { thisFile } from '../../../support/this-file.ts';
import * as cases from './cases.ts';
import { drawQuiet } from './draw.ts';
import { countJobs, findComplaints, findWrongEffects } from './judge.ts';
import { type QuietRun, runQuiet } from './run.ts';
import { dayS, forADay, probePath, type QuietScenario, withoutKeys } from './scenario.ts';

const store = await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true });
const run = (scenario: QuietScenario) => runQuiet(store, scenario);
const noTime = { retry: { for_s: 0 } };
const goodJobs = ({ jobs }: QuietRun) => jobs.filter(({ bad }) => bad === undefined);

t.test('in drawn outages, also without keys, each job is applied once', async (t) => {
  for (const seed of seedsUpTo(bySize({ small: 1, full: 3 })))
    t.strictSame(findComplaints(await run(drawQuiet(seed))), [], `seed ${seed}`);
  t.strictSame(findComplaints(await run(drawQuiet(11, { hasKeys: false }))), [], 'seed 11');
});

t.test('the judge finds a lost job, a second effect and a wrong order', async (t) => {
  t.strictSame(findComplaints(await run(cases.oneEvent(noTime))), [
    'job 0 is failed (attempts_exhausted) after 5 calls',
  ]);
  const outages = [{ status: 502, fromS: 0, forS: 1, applies: true }];
  const resends = cases.oneEvent({ ...forADay, ...withoutKeys, on_unknown: 'resend' });
  t.match(findComplaints(await run({ ...resends, outages })).join(), /^job 0 was applied \d times$/);
  const ordered = await run({ ...cases.oneRecord(), outages: [], events: cases.oneRecord().events.slice(0, 2) });
  t.strictSame(findWrongEffects({ ...ordered, log: ordered.log.toReversed() }), ['job 1 was applied before job 0']);
});

for (const [name, scenario] of Object.entries({
  'one event outlasts 45 s of 503': cases.oneEvent(),
  'five shops on one host outlast 30 s of 503': cases.fiveShopsOnOneHost(forADay),
  '30 shops with a host each outlast a minute without connections': cases.shopsWithOwnHosts(forADay),
  'a FIFO queue outlasts eight minutes of 500': cases.fifoQueue(forADay),
  '30 events of one record outlast 20 s of 503 in their order, also with a for_s of 0': cases.oneRecord(noTime),
  'one event outlasts an hour of 503 with Retry-After, and a 429 after it': cases.maintenanceThenThrottle(forADay),
  'tokens that end unannounced between two windows fail no job': cases.shortLivedTokens(),
})) {
  t.test(name, async (t) => t.strictSame(findComplaints(await run(scenario)), []));
}

t.test('with a for_s of 0, 30 s of 503 fail at most the first of five shops on one host', async (t) => {
  const { jobs } = await run(cases.fiveShopsOnOneHost(noTime));
  t.strictSame(new Set(jobs.slice(1).map(({ state }) => state)), new Set(['succeeded']));
});

for (const [outage, maxHeld] of [
  [{}, 15],
  [{ probe_path: probePath }, 3],
] as const) {
  t.test(
    `without keys, eight minutes of 502 hold at most ${maxHeld} of 95 jobs: ${JSON.stringify(outage)}`,
    async (t) => {
      const result = await run(cases.steadyPosts({ ...withoutKeys, outage }));
      t.strictSame(findComplaints(result), []);
      t.ok(countJobs(result, 'held') <= maxHeld, `${countJobs(result, 'held')} are held`);
    },
  );
}

t.test('a lone job that always gets a 500 ends after its day, with fewer than 400 calls', async (t) => {
  const { state, reason, endedS, calls } = (await run(cases.loneBadJob(forADay))).jobs[0]!;
  t.strictSame([state, reason], ['failed', 'attempts_exhausted']);
  t.ok(endedS! > dayS - 900 && endedS! < dayS + 1, `it ends within its last pause of the day: ${endedS} s`);
  t.ok(calls.length < 400, `${calls.length} calls`);
});

t.test('an order that always gets a 500 and is updated four times delays no other order', async (t) => {
  const result = await run(cases.oneBadOrder());
  t.strictSame(findComplaints(result), []);
  t.strictSame(
    goodJobs(result).filter(({ atS, endedS }) => endedS! > atS + 1),
    [],
  );
});

for (const bad of [{ status: 429, retryAfterS: 2 }, { status: 401 }]) {
  t.test(`a record that always gets a ${bad.status} cannot hide behind supersede`, async (t) => {
    const result = await run(cases.oneRefusedRecord(bad, true));
    t.strictSame(findComplaints(result), []);
    // An update that waits for a Retry-After is superseded by the next one.
    t.ok(countJobs(result, 'succeeded') >= 180, `${countJobs(result, 'succeeded')} of 225 updates arrive`);
  });
}

t.test('ten bad jobs among 1,000 delay the others by less than eight minutes, and Retry-After holds', async (t) => {
  const result = await run(cases.tenBadAmongThousand());
  t.strictSame(findComplaints(result), []);
  const lastS = Math.max(...goodJobs(result).map(({ endedS }) => endedS!));
  t.ok(lastS < 480, `${lastS} s`);
  const throttles = result.log.filter(({ status }) => status === 429);
  const early = result.log.filter(({ atS }) => throttles.some((each) => atS > each.atS + 0.1 && atS < each.atS + 30));
  t.strictSame(early, []);
});
