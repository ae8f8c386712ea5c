/** When the pace takes a 503 for a random one. */
import t from 'tap';
import { stepPace } from '../../../../src/engine/decisions/targets/pace-rule.ts';
import { nothingLearned, type Pace } from '../../../../src/engine/decisions/targets/pace-state.ts';

/** The rate after one 503, in a round that began a second ago and has had five accepted calls. */
function rateAfter503(round: Partial<Pace>): number | null {
  const usual = { per_second: 7, max_in_flight: null, status: 503, until_s: 100, accepted: 5 };
  const pace: Pace = { ...nothingLearned, ...usual, ...round };
  const times = { admittedS: 1, sentS: 1, endedS: 1, nowS: 1, seenSuccessS: 1, retryAfterS: null };
  const rates = { statedRate: Infinity, slowestStatedRate: Infinity };
  stepPace(pace, { kind: 'unavailable', status: 503, hasCooldown: false, ...times, ...rates }, false);
  return pace.per_second;
}

t.test('a single 503 does not end the search', async (t) => {
  t.equal(rateAfter503({}), 7);
});

t.test('a 503 far below an accepted rate ends the pace, unless random ones are known already', async (t) => {
  const slowed = { best_rate: 20, ceiling: 20, round_calls: 4 };
  t.equal(rateAfter503(slowed), null);
  t.equal(rateAfter503({ ...slowed, noise: 0.2 }), 7);
});
