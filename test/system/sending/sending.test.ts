/** A lane with jobs and quota keeps sending, whatever makes it miss a permit. */
import t from 'tap';
import { bySize, seedsUpTo } from '../../support/size.ts';
import { type Case, drawCase, inWords, namedCases, usual } from './cases.ts';
import { findEmptyConnections, findExcess, findNeglect, findStandstill } from './judge.ts';
import { runTrial } from './trial.ts';

const tolerance = {
  /** A bound for hanging, but less than the gap of a minute that some cases would wait in vain. */
  waitMs: 50_000,
  travelMs: 50_000,
  /** Overloaded cores have left 6 empty in `three-replicas`. Replicas that connect for each start have left 11 to 32. */
  connections: 10,
};
/** Overloaded cores cause misses too. */
const missesPerJob = 10;
const strict = { waitMs: 1_000, travelMs: 0, connections: 0 };

const fewCases = ['large-bodies', 'three-replicas', 'distant-accounts', 'once-a-minute', 'raised-limit'];
const named = Object.entries(namedCases);
const drawnCases = seedsUpTo(40).map((seed): [string, Case] => [`seed ${seed}`, drawCase(seed)]);
const cases = bySize({ small: named.filter(([name]) => fewCases.includes(name)), full: [...named, ...drawnCases] });

t.test('the judge tells a wait for quota from a standstill, and finds a broken bound', async (t) => {
  const each = { ...usual, limit: 1, per: 10 };
  t.equal(findStandstill(each, [0], strict, 10_000), undefined);
  t.match(findStandstill(each, [0], strict, 13_000), /call 2 had quota/);
  t.match(findStandstill(usual, [900, 1_800, 2_700], strict), /less than half/);
  t.equal(findExcess(each, [0, 10_001], strict), undefined);
  t.match(findExcess(each, [0, 10_001, 19_000], strict), /broken bound/);
});

t.test('the judge allows one empty connection for ten calls, and one for each replica and host', async (t) => {
  const each: Case = { ...usual, replicas: 3, accounts: { count: 2, distant: 'all' } };
  t.equal(findEmptyConnections(each, { calls: 20, empty: 8, waiting: 0 }), undefined);
  t.match(findEmptyConnections(each, { calls: 20, empty: 9, waiting: 0 }), /9 empty/);
  t.equal(findEmptyConnections(each, { calls: 20, empty: 9, waiting: 0 }, 1), undefined);
  t.equal(findEmptyConnections(each, { calls: 19, empty: 9, waiting: 1 }), undefined);
  t.equal(findEmptyConnections({ ...each, pace: 'off' }, { calls: 20, empty: 9, waiting: 0 }), undefined);
});

t.test('the judge allows more empty connections at a distant server only if that server keeps them', async (t) => {
  const each: Case = { ...usual, limit: 5, roundTripMs: 300, replicas: 3 };
  t.equal(findEmptyConnections(each, { calls: 40, empty: 22, waiting: 0 }), undefined);
  t.match(findEmptyConnections(each, { calls: 40, empty: 23, waiting: 0 }), /23 empty/);
  t.match(findEmptyConnections({ ...each, connections: 'closed' }, { calls: 40, empty: 8, waiting: 0 }), /8 empty/);
});

t.test('the judge finds a neglected account, and accounts that leave their quota unused', async (t) => {
  const each: Case = { ...usual, limit: 1, accounts: { count: 3, distant: 'one' } };
  t.equal(findNeglect(each, [1, 2, 0, 1, 2, 1, 0, 2]), undefined);
  t.match(findNeglect(each, [1, 2, 1, 2, 0, 0]), /account 0 has 0 calls/);
  const every = (gapMs: number) => Array.from({ length: 20 }, (_, nth) => nth * gapMs);
  t.equal(findStandstill(each, every(1_150), strict), undefined);
  t.match(findStandstill(each, every(1_300), strict), /less than 0.85/);
});

t.test('a healthy lane keeps sending', async (t) => {
  t.jobs = 4;
  for (const [name, each] of cases) {
    t.test(`${name}: ${inWords(each)}`, async (t) => {
      const { faults, arrivals, missedPermits, neighbourCalls } = await runTrial(t, each, tolerance);
      t.strictSame(faults, []);
      t.ok(arrivals.length >= each.calls, `${arrivals.length} calls arrive`);
      const jobs = each.calls * each.jobsPerCall + neighbourCalls;
      t.ok(missedPermits <= missesPerJob * jobs, `${jobs} jobs miss ${missedPermits} permits`);
    });
  }
});
