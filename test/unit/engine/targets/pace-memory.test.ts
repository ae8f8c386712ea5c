/** When a pace is forgotten. */
import t from 'tap';
import { stepPace } from '../../../../src/engine/decisions/targets/pace-rule.ts';
import { nothingLearned, type Pace, type PaceEvent } from '../../../../src/engine/decisions/targets/pace-state.ts';

const stated = { statedRate: 10, slowestStatedRate: 10 };

function event(status: 200 | 429, nowS: number): PaceEvent {
  const times = { admittedS: nowS, sentS: nowS, endedS: nowS, nowS, seenSuccessS: nowS, retryAfterS: null };
  return { kind: status === 200 ? 'accepted' : 'throttled', status, ...times, hasCooldown: false, ...stated };
}

t.test('a slow pace is kept for long, but not once it has risen', async (t) => {
  const pace: Pace = { ...nothingLearned, per_second: 0.2, max_in_flight: null, status: 429, until_s: 0 };
  stepPace(pace, event(429, 1), false);
  t.ok(pace.until_s > 600);
  for (let nowS = 2; nowS < 60; nowS += 1 / pace.per_second!) stepPace(pace, event(200, nowS), false);
  t.equal(pace.per_second, 10);
  t.ok(pace.until_s > 60 && pace.until_s < 200, `until ${pace.until_s} s`);
});
