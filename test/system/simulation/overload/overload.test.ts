/** The rule for slow APIs through the real claims and settles, for ten simulated minutes. */
import t, { type Test } from 'tap';
import { bySize, sample } from '../../../support/size.ts';
import { gatewayCases, hangingCases, longByNature, passingCases, slowCases, withStatedLimit } from './cases.ts';
import { judgeHealthy, judgeRecovery, judgeSecondBatch, judgeSlow } from './judge.ts';
import { realScheduler } from './real-scheduler.ts';
import { type Run, runCalls } from './run.ts';

const names = [
  'one worker, no pace',
  'one worker, 100 a minute',
  'one worker, 100 a minute, with keys',
  'four workers, 300 a minute',
  'four workers, a gateway of 10 s',
  'one worker of 5 s, no pace',
];
const run = async (t: Test, each: Run) => runCalls(each, await realScheduler(t, each));

for (const replicas of bySize({ small: [1], full: [1, 3] })) {
  const fleet = { replicas, seed: 1 };
  for (const name of sample(2, names)) {
    t.test(`${name}, replicas: ${replicas}`, async (t) => {
      const slow = { ...slowCases[name]!, ...bySize({ small: { seconds: 240 }, full: {} }) };
      judgeSlow(t, slow, await run(t, { ...slow, ...fleet }));
    });
  }
  for (const name of sample(0, ['524 after 10 s of 15', '503 after 10 s of 15'])) {
    t.test(`${name}, replicas: ${replicas}`, async (t) => {
      const slow = withStatedLimit(gatewayCases[name]!, replicas);
      judgeSlow(t, slow, await run(t, { ...slow, ...fleet }));
    });
  }
  for (const [name, scenario] of sample(1, Object.entries(hangingCases(3)))) {
    t.test(`a few jobs hang: ${name}, replicas: ${replicas}`, async (t) => {
      judgeSecondBatch(t, scenario, await run(t, { ...scenario, ...fleet }));
    });
  }
  for (const scenario of sample(0, [passingCases['one worker']!])) {
    t.test(`slow for two minutes, replicas: ${replicas}`, async (t) => {
      judgeRecovery(t, await run(t, { ...scenario, ...fleet }), 0.03);
    });
  }
  for (const server of sample(0, [longByNature['calls of 1 to 14 s']!])) {
    t.test(`calls of 1 to 14 s, replicas: ${replicas}`, async (t) => {
      const paced = { server, perMinute: 100, ...fleet };
      judgeHealthy(t, await run(t, paced), await run(t, { ...paced, withoutRule: true }));
    });
  }
}
