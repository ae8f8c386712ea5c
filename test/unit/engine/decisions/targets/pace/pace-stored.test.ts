/** The rows that release 1.5.0 writes. */
import t from 'tap';
import { readPace, writePace } from '../../../../../../src/engine/decisions/targets/pace/pace-stored.ts';
import { ended, newTarget, paceAfter } from '../../../../../support/paces.ts';

const stated = { statedRate: 19.4, slowestStatedRate: 17.4 };
const refusals = { debt: 2, noise: 0.1, in_row: 3, bare_throttles: 1, overlap: 4, unpaced_overlap: 5 };
const times = { refused_s: 7, freed_s: 8, accepted_s: 9, took_s: 0.2, longest_gap_s: 1.5, prolonged_s: 7.5 };
const round = { lowered_s: 6, accepted: 12, refused: 3, closed_s: 0.4 };

for (const [name, rate, inFlight, search] of [
  ['at_stated_rate', 18, null, { ceiling: null, round_calls: 0, best_rate: 0 }],
  ['slow_start', 14, null, { ceiling: 12, round_calls: 0, best_rate: 9 }],
  ['tracking', 11, null, { ceiling: 12, round_calls: 40, best_rate: 9 }],
  ['testing_for_noise', 3, null, { ceiling: 12, round_calls: 4, best_rate: 9 }],
  ['limiting_concurrency', 3, 5, { ceiling: 6, round_calls: 0, best_rate: 0 }],
] as const) {
  t.test(`a row in ${name} is written as it was read, until it expires`, async (t) => {
    const columns = { per_second: rate, pace_in_flight: inFlight, pace_status: 503, pace_since: 1, pace_until: 90_000 };
    const row = { ...columns, memory: { pace: { ...refusals, ...times, ...round, ...search } } };
    const pace = readPace(row, false, stated, 10_000);
    t.equal(pace.state.is, name);
    t.strictSame(writePace(row, pace, 10_000), row);
    t.strictSame(readPace(row, false, stated, 90_000), readPace(newTarget, false, stated, 90_000));
  });
}

t.test('a refusal under a limit that was lowered far is no proof of noise', async (t) => {
  const memory = { pace: { ceiling: 100, best_rate: 90, round_calls: 20, accepted: 30, lowered_s: 9 } };
  const row = { ...newTarget, per_second: 95, pace_status: 429, pace_until: 90_000, memory };
  const lowered = { statedRate: 19.4, slowestStatedRate: 19.4 };
  const pace = paceAfter(readPace(row, false, lowered, 10_000), ended(429, 10, { retryAfterS: 1, ...lowered }));
  t.strictSame([pace.state.is, pace.noise], ['tracking', null]);
});
