/** With `for_s`, bad jobs live for a day. They must cost the good jobs nothing, and still get their own chances. */

import t from 'tap';
import { useClaims } from '../../../support/claims.ts';
import { bySize, sample, seedsUpTo } from '../../../support/size.ts';
import { thisFile } from '../../../support/this-file.ts';
import { countJobs, findComplaints } from './judge.ts';
import * as cases from './patience-cases.ts';
import { drawPatience } from './patience-draw.ts';
import { findDelays, findNeglect, findStragglers, judgePatience, withoutBadJobs } from './patience-judge.ts';
import { runQuiet } from './run.ts';
import { daily, every, hourS, inOrder, type QuietScenario } from './scenario.ts';

const store = await useClaims(thisFile, { max: 1, breaks: 'all', fresh: true });
const run = (scenario: QuietScenario) => runQuiet(store, scenario);

t.test('the judge finds a late good job, a long wait, an early end and a straggler', async (t) => {
  const events = [{ atS: 0, bad: { status: 500 } }, { atS: 60 }];
  const starved = await run({ ...cases.sixBadRecords, limit: daily(2), events });
  t.match((await judgePatience(store, starved)).join(), /good job 1 is \d+ s late/);

  const healed = await run({ ...cases.sixBadRecords, events: every(0, 2, () => ({ ...events[0], healsAtS: 60 })) });
  t.strictSame(await judgePatience(store, healed), []);
  const [first, second] = healed.jobs;
  const calls = second!.calls.map((call) => (call.isApplied ? { ...call, atS: hourS } : call));
  const late = { ...healed, jobs: [first!, { ...second!, calls }] };
  t.match(findNeglect(late).join(), /^bad job 1 waits \d+ s/);
  t.match(findStragglers(late).join(), /^healed job 1 follows/);
  t.match(findNeglect({ ...healed, jobs: [{ ...first!, state: 'failed' }] }).join(), /^bad job 0 has its last call/);
});

const badJobs = {
  'bad records in packs delay no good job': cases.badRecordsInPacks,
  'the bad jobs of one shop arrive all day, and delay no job of the nine others': cases.brokenShop(1430),
  'six bad records under 1,000 calls a day delay none of 300 good jobs': cases.sixBadRecords,
  'a bad record in each of ten accounts leaves their shared quota to the good jobs': cases.badRecordInEachAccount,
  'three dead endpoints leave the shared quota to the healthy ones': cases.dyingEndpoints,
  'bad records with calls of 20 s delay only their own ordering keys': cases.slowOrderedRecords,
};
for (const [name, scenario] of sample(2, Object.entries(badJobs))) {
  t.test(name, async (t) => t.strictSame(await judgePatience(store, await run(scenario)), []));
}

const healing = {
  'if one of four bad records succeeds after ten hours, the others follow quickly': cases.healingRecords,
  'records that heal half an hour before their time is up succeed': cases.healingInLastHour,
};
for (const [name, scenario] of sample(1, Object.entries(healing))) {
  t.test(name, async (t) => {
    const result = await run(scenario);
    t.strictSame(await judgePatience(store, result), []);
    t.equal(countJobs(result, 'succeeded'), scenario.events.length);
  });
}

t.test('in drawn stories, bad jobs delay no good one', async (t) => {
  for (const seed of seedsUpTo(bySize({ small: 1, full: 3 })))
    t.strictSame(await judgePatience(store, await run(drawPatience(seed))), [], `seed ${seed}`);
});

t.test('beside a broken path, 95 % of the good jobs leave within 5 s', async (t) => {
  // The whole hour takes thousands of calls.
  const scenario = {
    ...cases.brokenPath,
    events: cases.brokenPath.events.filter(({ atS }) => atS < 900),
    untilS: 1100,
  };
  const result = await run(scenario);
  const control = await run(withoutBadJobs(scenario));
  t.strictSame(findComplaints(result), []);
  const delays = findDelays(result, control);
  t.ok(delays.length <= control.jobs.length / 20, `${delays.length} of ${control.jobs.length} are late`);
});

t.test('a good job with one failure does not queue behind the rare probes of six bad ones', async (t) => {
  const events = inOrder(
    every(600, 6, () => ({ bad: { status: 500 } })),
    [{ atS: 9000 }],
  );
  const outages = [{ status: 500, fromS: 9000, forS: 0.01 }];
  const { state, calls } = (await run({ ...cases.healingRecords, events, outages, untilS: 9010 })).jobs.at(-1)!;
  t.strictSame([state, calls.length], ['succeeded', 2]);
});

t.test(
  '60 bad jobs at once leave room for the good ones of the day, and delay no repeat of another shop',
  async (t) => {
    const outages = [{ status: 500, fromS: 7200, forS: 0.01 }];
    const { jobs, log } = await run({ ...cases.brokenShop(0), outages, untilS: 7210 });
    const { state, calls } = jobs.find(({ atS }) => atS === 7200)!;
    t.strictSame([state, calls.length], ['succeeded', 2]);
    t.ok(log.length < 300 - 110, `${log.length} calls, before 109 more good events`);
  },
);

t.test('after ten minutes of 500 under 300 calls a day, nine jobs end within three minutes', async (t) => {
  const outages = [{ status: 500, fromS: 0, forS: 600 }];
  const result = await run({ ...cases.brokenShop(0), events: every(0, 9), outages, untilS: 780 });
  t.equal(countJobs(result, 'succeeded'), 9);
});

t.test('if 30 % of all calls fail at random, a batch that fits an hourly limit waits for no turn', async (t) => {
  const result = await run({ ...cases.unreliableApi(300, { limit: 500, per: hourS }), untilS: 30 });
  t.equal(countJobs(result, 'succeeded'), 300);
});

t.test('dead endpoints leave a part of a quota that a probe each 15 minutes would use up', async (t) => {
  const events = inOrder(
    every(hourS, 24, () => ({ account: 9 })),
    every(60, 6, (nth) => ({ account: nth % 3, bad: { status: 503 } })),
  );
  t.equal(countJobs(await run({ ...cases.dyingEndpoints, limit: daily(300), outages: [], events }), 'succeeded'), 24);
});

t.test('after 25 bad records in a row, a good job is the next probe', async (t) => {
  const events = inOrder(
    every(1800, 2),
    every(60, 25, (account) => ({ account, bad: { status: 500 } })),
  );
  t.equal(countJobs(await run({ ...cases.sixBadRecords, events, untilS: 1900 }), 'succeeded'), 2);
});

t.test('twelve jobs of a broken path leave most of a small limit to the good ones', async (t) => {
  const events = inOrder(
    every(4, 75),
    every(0, 12, () => ({ atS: 1, path: '/invoices', bad: { status: 502 } })),
  );
  const { jobs } = await run({ ...cases.brokenPath, limit: { limit: 10, per: 10 }, events, untilS: 320 });
  // The bad jobs first spend their 60 attempts.
  const late = jobs.filter(({ bad, atS, endedS }) => !bad && atS > 200 && (endedS ?? Infinity) > atS + 10);
  t.equal(late.length, 0);
});

t.test('after 22 hours of 503 under 1,000 calls a day, all jobs end within 20 minutes', async (t) => {
  const result = await run(cases.longOutageUnderQuota);
  t.strictSame(findComplaints(result), []);
  const lateS = Math.max(...result.jobs.map(({ endedS }) => endedS!)) - 22 * hourS;
  t.ok(lateS < 1200, `${lateS} s`);
});

for (const method of sample(1, ['PUT', 'GET'] as const)) {
  t.test(`with for_s of three days, a ${method} without keys outlasts 30 hours of 500`, async (t) => {
    t.equal((await run(cases.thirtyHoursWithoutKeys(method))).jobs[0]!.state, 'succeeded');
  });
}

t.test('a GET that has failed once is sent after a pause that is longer than for_s', async (t) => {
  const { state, calls } = (await run(cases.pausedAfterOneFailure)).jobs[0]!;
  t.strictSame([state, calls.map(({ status }) => status)], ['succeeded', [500, 200]]);
  t.ok(calls[1]!.atS > 25 * hourS);
});
