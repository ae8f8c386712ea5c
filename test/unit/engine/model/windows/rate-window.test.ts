/**
 * The arithmetic of rate windows against a log of all admissions: whatever the history, the bound of each algorithm holds,
 * and a window opens when it says.
 */

import * as fc from 'fast-check';
import t from 'tap';
import {
  algorithmNames,
  emptyWindow,
  rollWindow,
  type WindowRule,
  type WindowState,
  windowLetsThroughAtUs,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
  windowStartsAtUs,
} from '../../../../../src/engine/model/windows/rate-window.ts';
import { horizonUs, slotUs } from '../../../../../src/engine/model/windows/sliding-window.ts';
import { chargeWindow } from '../../../../support/charge-window.ts';
import { histories, rulesOf, type Try } from '../../../../support/window-rules.ts';

const start = 1_790_000_000_000_000;
const second = 1_000_000;

/** An admission. Its call starts at any time from `at` to `until`. */
interface Admission {
  readonly at: number;
  readonly until: number;
  readonly cost: number;
  /** After it. */
  readonly state: WindowState;
}

function play(rule: WindowRule, tries: readonly Try[]): { log: Admission[]; state: WindowState; now: number } {
  let now = start;
  let state = emptyWindow(rule, now);
  const log: Admission[] = [];
  for (const { pause, cost, wantedMs } of tries) {
    now += Math.floor(pause * rule.per * 1_000);
    state = rollWindow(state, rule, now);
    if (windowRoom(state, rule) < cost || windowStartsAtUs(rule, now) > now) continue;
    const permitMs = windowPermitMs(state, rule, now, wantedMs)!;
    state = chargeWindow(state, rule, now, cost, permitMs);
    log.push({ at: now, until: now + permitMs * 1_000, cost, state });
  }
  return { log, state, now };
}

function tryEvery(pause: number, count: number, cost = 1): Try[] {
  return Array.from({ length: count }, (_, i) => ({ pause: i === 0 ? 0 : pause, cost, wantedMs: 0 }));
}

function sum(log: readonly Admission[]): number {
  return log.reduce((total, { cost }) => total + cost, 0);
}

t.test('sliding_window: at most `limit` starts in every period, wherever they lie in their permits', async (t) => {
  await fc.assert(
    fc.property(rulesOf('sliding_window'), histories, (rule, tries) => {
      const { log } = play(rule, tries);
      const periodUs = rule.per * second;
      const slackUs = rule.slack_ms * 1_000;
      return log.every(({ until }) => {
        const from = until + slackUs;
        return sum(log.filter((each) => each.at <= from + periodUs && each.until + slackUs >= from)) <= rule.limit;
      });
    }),
  );
  t.pass('held');
});

t.test('a permit: 40 ms, or a hundredth of the period, or what the way takes, up to half the period', async (t) => {
  const permit = (per: number, wantedMs: number) => {
    const rule: WindowRule = { limit: 1, per, algorithm: 'sliding_window', slack_ms: 25 };
    return windowPermitMs(emptyWindow(rule, start), rule, start, wantedMs);
  };
  t.same([permit(1, 0), permit(60, 0), permit(60, 599), permit(60, 601)], [40, 600, 600, 601]);
  t.same([permit(1, 499), permit(1, 501)], [499, 500]);
});

t.test('fixed_window: at most `limit` starts in every window, and no permit outlasts its window', async (t) => {
  await fc.assert(
    fc.property(rulesOf('fixed_window'), histories, (rule, tries) => {
      const { log } = play(rule, tries);
      const opened = [...new Set(log.map(({ state }) => state.anchorUs!))];
      return opened.every((from, i) => {
        const admitted = log.filter(({ state }) => state.anchorUs === from);
        const inside = admitted.every(({ at, until }) => at >= from && until <= from + rule.per * second);
        return inside && sum(admitted) <= rule.limit && (i === 0 || from - opened[i - 1]! >= rule.per * second);
      });
    }),
  );
  t.pass('held');
});

t.test('token_bucket: at most burst + rate x (t + permit) starts in every interval t', async (t) => {
  await fc.assert(
    fc.property(rulesOf('token_bucket'), histories, (rule, tries) => {
      const burst = rule.burst! > 0 ? rule.burst! : Math.ceil(rule.limit / rule.per);
      const { log } = play(rule, tries);
      const longest = Math.max(0, ...log.map(({ at, until }) => until - at));
      return log.every(({ until: from }) =>
        log.every(({ at: to }) => {
          const together = log.filter(({ at, until }) => at <= to && until >= from);
          const allowed = burst + (rule.limit * (to - from + longest)) / (rule.per * second);
          return to < from || sum(together) <= allowed + 1e-6;
        }),
      );
    }),
  );
  t.pass('held');
});

for (const algorithm of algorithmNames) {
  t.test(`${algorithm}: a window opens when it says: not a moment before, and for what was asked`, async (t) => {
    await fc.assert(
      fc.property(rulesOf(algorithm), histories, fc.integer({ min: 1, max: 4 }), (rule, tries, need) => {
        const { state: last, now } = play(rule, tries);
        const state = rollWindow(last, rule, now);
        const opensAt = windowOpensAtUs(state, rule, now, need);
        if (opensAt === null) return need > windowRoom(emptyWindow(rule, now), rule);
        const has = (at: number) =>
          windowRoom(rollWindow(state, rule, at), rule) >= need && windowStartsAtUs(rule, at) === at;
        return has(opensAt) && (opensAt === now || !has(opensAt - 3));
      }),
    );
    t.pass('held');
  });

  t.test(`${algorithm}: more than the window holds has gone through when it says, give or take a slot`, async (t) => {
    await fc.assert(
      fc.property(rulesOf(algorithm), fc.nat(20), fc.integer({ min: 1, max: 60 }), (rule, before, need) => {
        let state = emptyWindow(rule, start);
        state = chargeWindow(state, rule, start, Math.min(before, windowRoom(state, rule)));
        const told = windowLetsThroughAtUs(state, rule, start, need)!;
        let at = start;
        for (let left = need; left > 0;) {
          state = rollWindow(state, rule, at);
          const taken = Math.min(left, windowRoom(state, rule));
          if (taken > 0) state = chargeWindow(state, rule, at, taken);
          left -= taken;
          if (left > 0) at = windowOpensAtUs(state, rule, at, 1)!;
        }
        return Math.abs(told - at) <= slotUs(rule) + need * 2;
      }),
    );
    t.pass('held');
  });

  t.test(
    `${algorithm}: limit 0 never opens, limit null is never full, a cost above the limit never fits`,
    async (t) => {
      const [any] = await fc.sample(rulesOf(algorithm), { numRuns: 1, seed: 1 });
      const room = (rule: WindowRule) => windowRoom(emptyWindow(rule, start), rule);
      const opens = (rule: WindowRule, need: number) => windowOpensAtUs(emptyWindow(rule, start), rule, start, need);
      const rule: WindowRule = { ...any!, limit: 3, burst: 3 };
      t.same([room({ ...rule, limit: 0 }), opens({ ...rule, limit: 0 }, 1)], [0, null]);
      t.ok(room({ ...rule, limit: null }) > 1e9);
      t.same([opens(rule, 3), opens(rule, 4)], [start, null]);
    },
  );

  t.test(`${algorithm}: a clock that steps back gives no room early`, async (t) => {
    const [any] = await fc.sample(rulesOf(algorithm), { numRuns: 1, seed: 1 });
    const rule: WindowRule = { ...any!, limit: 1, per: 1, burst: 1 };
    const back = rollWindow(chargeWindow(emptyWindow(rule, start), rule, start, 1), rule, start - 10 * second);
    t.equal(windowRoom(back, rule), 0);
    t.equal(windowRoom(rollWindow(back, rule, start + second / 2), rule), 0);
  });
}

t.test('both sides of the moment at which the room of a sliding window comes back', async (t) => {
  const rule: WindowRule = { limit: 3, per: 1, algorithm: 'sliding_window', slack_ms: 25 };
  const state = chargeWindow(emptyWindow(rule, start), rule, start, 3);
  const opens = windowOpensAtUs(state, rule, start, 1)!;
  t.equal(windowRoom(rollWindow(state, rule, opens - 1), rule), 0);
  t.equal(windowRoom(rollWindow(state, rule, opens), rule), 3);
  t.ok(opens - start <= horizonUs(rule) + slotUs(rule), 'no later than a horizon and one slot');
  t.ok(opens - start > second + 65_000, 'no earlier than period, permit and slack');
});

t.test('OptimalBits/bull#2068 limit 2 per 6 s, one try every 5 s: tries never extend a window', async (t) => {
  const rule: WindowRule = { limit: 2, per: 6, algorithm: 'sliding_window', slack_ms: 25 };
  t.equal(play(rule, tryEvery(834, 20)).log.length, 20);
});

t.test('a redefinition: what was admitted still counts, and the new limit is used at once', async (t) => {
  const old: WindowRule = { limit: 100, per: 60, algorithm: 'sliding_window', slack_ms: 25 };
  const used = chargeWindow(emptyWindow(old, start), old, start, 40);
  const at = start + 5 * second;
  const roomUnder = (change: Partial<WindowRule>, state = used) => {
    const rule = { ...old, ...change };
    return windowRoom(rollWindow(state, rule, at), rule);
  };
  t.equal(roomUnder({ limit: 5 }), 0, 'lowered: no room, and never negative');
  t.equal(roomUnder({ limit: 200 }), 160, 'raised: at once');
  t.equal(roomUnder({ per: 1 }), 100, 'a shorter period lets go of what is older');
  t.equal(roomUnder({ per: 3600 }), 60, 'a longer one keeps it');
  for (const algorithm of algorithmNames) {
    const other: WindowRule = {
      ...old,
      ...((await fc.sample(rulesOf(algorithm), { numRuns: 1 }))[0] as object),
      limit: 100,
      per: 60,
      burst: 100,
    };
    t.equal(roomUnder(other), 60, algorithm);
    t.equal(roomUnder({}, rollWindow(used, other, at)), 60, `${algorithm} and back`);
  }
});
