/** Which refusals change nothing. */
import t from 'tap';
import type { PaceEvent } from '../../../../../../src/engine/decisions/targets/pace/pace-state.ts';
import { ended, paceAfter, spaced } from '../../../../../support/paces.ts';

const times = (count: number, event: PaceEvent): PaceEvent[] => Array.from({ length: count }, () => event);

t.test('five refusals in a row begin a pace, but one in twenty calls does not', async (t) => {
  t.equal(paceAfter({}, ...times(4, ended(429, 1))).state.is, 'unpaced');
  t.equal(paceAfter({}, ...times(5, ended(429, 1))).state.is, 'slow_start');
  const calls = Array.from({ length: 400 }, (_, nth) => ended(nth % 20 === 0 ? 429 : 200, nth));
  t.equal(paceAfter({}, ...calls).state.is, 'unpaced');
});

t.test('a new pace ends if each throttle of its burst was followed at once by an accepted call', async (t) => {
  const begun = paceAfter({}, ...times(8, ended(429, 1)));
  const accepted = ended(200, 1, { sentS: 1.005, hasCooldown: true });
  t.equal(paceAfter(begun, ...times(7, accepted)).state.is, 'slow_start');
  t.equal(paceAfter(begun, ...times(8, accepted)).state.is, 'unpaced');
});

t.test('the 503s that have begun a pace do not count against its first round', async (t) => {
  t.equal(paceAfter({}, ...times(8, ended(503, 1))).excess, 0);
});

t.test('the refusals of a long closure do not pile up, and end with the first success of a round', async (t) => {
  const closed = paceAfter({ state: spaced({}) }, ...times(20, ended(429, 1)));
  t.equal(closed.excess, 5);
  t.equal(paceAfter(closed, ended(200, 2)).excess, 0);
});

t.test('noise may be twice as frequent as its estimate', async (t) => {
  const calls = Array.from({ length: 400 }, (_, nth) => ended(nth % 6 === 0 ? 503 : 200, nth));
  t.equal(paceAfter({ noise: 0.1 }, ...calls).state.is, 'unpaced');
});

t.test('calm calls at the stated rate make room for a spell of jitter', async (t) => {
  const stated = { statedRate: 10, slowestStatedRate: 9 };
  t.equal(paceAfter({ state: spaced({}, {}, stated) }, ...times(100, ended(200, 1, stated))).excess, -8);
});
