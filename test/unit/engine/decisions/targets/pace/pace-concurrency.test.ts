/** When the pace limits the calls in flight, and how that limit moves. */
import t from 'tap';
import type { LimitingConcurrency } from '../../../../../../src/engine/decisions/targets/pace/pace-state.ts';
import { ended, paceAfter, rateOf, spaced } from '../../../../../support/paces.ts';

function limiting(maxInFlight: number, accepted = 0): LimitingConcurrency {
  const round = { beganS: 0, accepted, refused: 0, closedS: 0 };
  return { is: 'limiting_concurrency', maxInFlight, refusedInFlight: 20, rate: 8, status: 429, round };
}

/** Eight calls were in flight at the refusal before the pace. At this refusal, a slot became free at 2 s. */
function stateAfterClosure(inFlight: number, acceptedS: number): string {
  const closure = { beganS: 1, inFlight, freedS: 2 };
  return paceAfter({ state: spaced({}), unpacedInFlight: 8, closure }, ended(200, acceptedS)).state.is;
}

t.test('an API that accepts a call before any has ended does not limit concurrency', async (t) => {
  t.equal(stateAfterClosure(8, 1.5), 'slow_start');
});

t.test('the times of two claims may differ by some milliseconds', async (t) => {
  t.equal(stateAfterClosure(8, 1.97), 'limiting_concurrency');
});

t.test('if calls differ in length, the count may miss a quarter of them', async (t) => {
  t.equal(stateAfterClosure(6, 2), 'limiting_concurrency');
  t.equal(stateAfterClosure(5, 2), 'slow_start');
});

t.test('fast calls that have only left together do not count as concurrent', async (t) => {
  const counted = (endedS: number) => paceAfter({}, ended(429, 1), ended(200, 1, { endedS })).closure?.inFlight;
  t.same([counted(1.05), counted(1.2)], [0, 1]);
});

t.test('a limit that has risen while jobs were few returns to the count at once', async (t) => {
  const closure = { beganS: 1, inFlight: 8, freedS: 2 };
  t.has(paceAfter({ state: limiting(30), unpacedInFlight: 8, closure }, ended(200, 2)).state, { maxInFlight: 8 });
});

t.test('refusals at half of the counted calls have another cause', async (t) => {
  t.has(paceAfter({ state: limiting(5), unpacedInFlight: 8 }, ended(429, 1)).state, { maxInFlight: 4 });
  t.equal(paceAfter({ state: limiting(4), unpacedInFlight: 8 }, ended(429, 1)).state.is, 'slow_start');
});

t.test('a random refusal does not mark a number that has worked as refused', async (t) => {
  t.has(paceAfter({ state: limiting(8, 16) }, ended(429, 1)).state, { refusedInFlight: 20 });
  t.has(paceAfter({ state: limiting(8, 15) }, ended(429, 1)).state, { refusedInFlight: 8 });
});

t.test('one call of twice the usual length moves the reported rate by a tenth', async (t) => {
  t.equal(rateOf(paceAfter({ state: limiting(8) }, ended(200, 3, { sentS: 1 }))).toFixed(1), '7.3');
});

t.test('while noise is known, the same count is chance, and sets no limit', async (t) => {
  const closure = { beganS: 1, inFlight: 1, freedS: 2 };
  t.equal(
    paceAfter({ state: spaced({}), noise: 0.2, unpacedInFlight: 1, closure }, ended(200, 2)).state.is,
    'slow_start',
  );
});
