/** The rule for slow APIs against all cases, with a model of the claim. `overload.test.ts` runs some through the SQL. */
import t from 'tap';
import { bySize, seedsUpTo } from '../../../support/size.ts';
import {
  afterFirstBurst,
  faultCases,
  gatewayCases,
  hangingCases,
  longByNature,
  neverLimited,
  passingCases,
  restartCases,
  slowCases,
  suddenCases,
  suddenlySlow,
  withStatedLimit,
} from './cases.ts';
import { judgeHealthy, judgeRecovery, judgeReturn, judgeSearch, judgeSecondBatch, judgeSlow } from './judge.ts';
import { modelScheduler } from './model-scheduler.ts';
import { figuresOf, type Run, runCalls } from './run.ts';
import { between, hangs, mixed, period } from './servers.ts';

const fleets = bySize({
  small: [{ replicas: 3, seed: 1 }],
  full: [1, 3].flatMap((replicas) => seedsUpTo(5).map((seed) => ({ replicas, seed }))),
});
const quotas = [100, 300];
const run = (each: Run) => runCalls(each, modelScheduler(each));

t.test('without the rule, a third of the calls to one worker time out', async (t) => {
  const ended = await run({ ...slowCases['one worker, 100 a minute']!, ...fleets[0]!, withoutRule: true });
  t.ok(figuresOf(ended).lostShare > 0.3);
});

for (const [name, slow] of Object.entries({ ...slowCases, ...gatewayCases })) {
  t.test(`a slow API gets what it can finish: ${name}`, async (t) => {
    for (const fleet of fleets) judgeSlow(t, withStatedLimit(slow, fleet.replicas), await run({ ...slow, ...fleet }));
  });
}

for (const replicas of [1, 3]) {
  t.test(`the search after a first burst does not overshoot, whenever it begins, replicas: ${replicas}`, async (t) => {
    for (const seed of seedsUpTo(16))
      judgeSearch(t, afterFirstBurst, await run({ ...afterFirstBurst, replicas, seed }));
  });
}

t.test('an API without keys that suddenly becomes slow is limited by its first timeouts', async (t) => {
  const ended = await run({ ...suddenlySlow, replicas: 1, seed: 1 });
  const timeouts = ended.filter(({ hasSucceeded }) => !hasSucceeded);
  t.equal(timeouts[3]!.limit, 1);
});

for (const [name, scenario] of Object.entries(restartCases)) {
  t.test(`a restart costs a healthy API with keys no calls afterwards: ${name}`, async (t) => {
    for (const fleet of fleets) {
      const each = { ...scenario, ...fleet };
      judgeHealthy(t, await run(each), await run({ ...each, withoutRule: true }), 50);
    }
  });
}

t.test('a quick API without keys is limited by a hang, and soon has its speed back', async (t) => {
  for (const fleet of fleets) {
    const each = { server: () => period(20, 50, hangs, between(0.1, 0.7)), seconds: 110, ...fleet };
    const ended = await run(each);
    t.ok(figuresOf(ended).wasLimited);
    judgeHealthy(t, ended, await run({ ...each, withoutRule: true }), 50);
  }
});

for (const [name, scenario] of Object.entries({ ...passingCases, ...suddenCases })) {
  t.test(`an API that is slow for two minutes gets its calls back: ${name}`, async (t) => {
    // After an outage, the next probe finds the API back up to 40 s late.
    const [maxLost, fromS] = name in passingCases ? [0.03, 360] : [0.05, 400];
    // A hang after quick calls shows no queue, and these jobs have keys.
    const needsLimit = name !== 'quick calls that all hang';
    for (const fleet of fleets) judgeRecovery(t, await run({ ...scenario, ...fleet }), maxLost, fromS, needsLimit);
  });
}

for (const timeoutS of [3, 15]) {
  for (const [name, scenario] of Object.entries(hangingCases(timeoutS))) {
    t.test(`a few jobs that hang for ${timeoutS} s set no limit: ${name}`, async (t) => {
      for (const fleet of fleets) judgeSecondBatch(t, scenario, await run({ ...scenario, ...fleet }));
    });
  }
  for (const [name, scenario] of Object.entries(faultCases(timeoutS))) {
    t.test(`a healthy API soon has its speed back, with a timeout of ${timeoutS} s: ${name}`, async (t) => {
      for (const fleet of fleets) {
        const each = { ...scenario, ...fleet };
        judgeReturn(t, await run(each), await run({ ...each, withoutRule: true }));
      }
    });
  }
}

for (const [name, server] of Object.entries(neverLimited)) {
  t.test(`a healthy API is never limited: ${name}`, async (t) => {
    for (const fleet of fleets) {
      t.notOk(figuresOf(await run({ server, ...fleet, slots: 8 })).wasLimited, 'without a pace');
      for (const perMinute of quotas) t.notOk(figuresOf(await run({ server, perMinute, ...fleet })).wasLimited);
    }
  });
}

for (const [name, server] of Object.entries(longByNature)) {
  t.test(`an API with long calls keeps them: ${name}`, async (t) => {
    for (const fleet of fleets) {
      t.notOk(figuresOf(await run({ server, ...fleet, slots: 8 })).wasLimited, 'without a pace, it is never limited');
      for (const perMinute of quotas) {
        const paced = { server, perMinute, ...fleet };
        judgeHealthy(t, await run(paced), await run({ ...paced, withoutRule: true }));
      }
    }
  });
}

const timingOutByNature = {
  'calls of 5 to 17 s': () => between(5, 17),
  '30 % that hang among calls of 8 s': () => mixed(0.3, hangs, () => 8),
};

for (const [name, server] of Object.entries(timingOutByNature)) {
  t.test(`timeouts that no limit prevents do not keep an API at one call: ${name}`, async (t) => {
    const each = { server, hasKeys: true, replicas: 1, seed: 1, seconds: 900 };
    const kept = figuresOf(await run(each)).succeeded / figuresOf(await run({ ...each, withoutRule: true })).succeeded;
    t.ok(kept >= 0.5, `${kept.toFixed(2)} of the calls without the rule`);
  });
}
