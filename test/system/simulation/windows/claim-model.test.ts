/**
 * The claim against the model of a window, over several real connections: a random history of claims by a fleet of workers,
 * each on its own connection, the time given by the test, admits exactly what the model admits, to the job.
 */

import * as fc from 'fast-check';
import t from 'tap';
import { openDatabase } from '../../../../src/db/database.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../../../src/engine/io/settle/settle-jobs.ts';
import type { ClaimedJob } from '../../../../src/engine/model/jobs/job.ts';
import {
  emptyWindow,
  rollWindow,
  type WindowRule,
  type WindowState,
  windowCapacity,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
} from '../../../../src/engine/model/windows/rate-window.ts';
import { horizonUs } from '../../../../src/engine/model/windows/sliding-window.ts';
import { chargeWindow } from '../../../support/charge-window.ts';
import { coverAllBy, newWorker, settleRow, useClaims } from '../../../support/claims.ts';
import { testLogger } from '../../../support/log.ts';
import { seed } from '../../../support/seed.ts';
import { bySize } from '../../../support/size.ts';
import { rulesOf } from '../../../support/window-rules.ts';

const workersCount = 4;
/** More than all histories take together. */
const jobsCount = 6_000;

const histories = fc.array(
  fc.record({
    worker: fc.nat(workersCount - 1),
    /** In thousandths of the period. */
    pause: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 60 }), fc.integer({ min: 1, max: 1200 })),
    slots: fc.integer({ min: 1, max: 12 }),
    /** What calls that end before this claim have cost; 1 was charged for each. */
    costs: fc.array(fc.integer({ min: 0, max: 6 }), { maxLength: 2 }),
  }),
  { minLength: 5, maxLength: 40 },
);

t.test('every claim of every history admits what the model admits, and no more', async (t) => {
  const store = await useClaims(t, { max: 1 });
  await store.putUpstream('api');
  await store.addJobs({ count: jobsCount });
  const workers = await Promise.all(
    Array.from({ length: workersCount }, async () => {
      const database = openDatabase({
        connectionString: store.connectionString,
        max: 1,
        logger: testLogger(),
      });
      t.teardown(() => database.close());
      return { database, workerId: await newWorker(database) };
    }),
  );
  // Each history begins well after the one before, so that nothing of it counts any more.
  let now = Date.parse('2050-01-31T22:30:00Z') * 1_000;
  let round = 0;

  await fc.assert(
    fc.property(rulesOf(), histories, async (rule, history) => {
      round += 1;
      now += 100_000_000;
      const name = `limit-${round}`;
      await coverAllBy(store, name, rule);
      await store.database.query('update sluice.lanes set closed_by = null');
      let state = emptyWindow(rule, now);
      // What is closed is not looked at before the time that was told for it.
      let closedUntil = Number.NEGATIVE_INFINITY;
      const log: number[] = [];
      const running: { readonly job: ClaimedJob; readonly workerId: string; readonly chargedUs: number }[] = [];
      for (const { worker, pause, slots, costs } of history) {
        now += Math.floor((pause * rule.per * 1_000_000) / 1000);
        const { database, workerId } = workers[worker]!;
        await database.query(`select set_config('sluice.now_us', $1, false)`, [String(now)]);
        for (const cost of costs) {
          const call = running.shift();
          if (call === undefined) continue;
          // Without a measured start, a call keeps its margin. margins.test.ts has the other calls.
          await settleJobs(database, call.workerId, [settleRow(call.job, { costs: { [name]: cost }, sentAfterMs: 0 })]);
          const difference = cost - 1;
          state = correctWindow(state, rule, call.chargedUs, difference);
          // Claims look again at what the window had closed.
          closedUntil = Number.NEGATIVE_INFINITY;
          log.length = 0;
        }
        const claim = await claimJobs(database, { workerId: workerId, slots: slots });
        // A claim that admits nothing leaves the window as it was.
        const rolled = rollWindow(state, rule, now);
        const room = windowOpensAtUs(rolled, rule, now, 1) === now ? windowRoom(rolled, rule) : 0;
        const early = room >= 1 ? closedUntil - now : 0;
        // A bucket's time is told up to two microseconds late: its level is a double, rounded up, plus one (rate-windows.ts).
        if (early > 2) throw new Error(`it is closed for ${early} µs more than the model needs`);
        const expected = early > 0 ? 0 : Math.min(slots, room);
        if (claim.jobs.length !== expected) {
          throw new Error(
            `at +${pause} with ${slots} slots: ${claim.jobs.length} admitted, the model admits ${expected}`,
          );
        }
        if (expected > 0) {
          const permitMs = windowPermitMs(rolled, rule, now)!;
          state = chargeWindow(rolled, rule, now, expected, permitMs);
          const chargedUs = rule.algorithm === 'sliding_window' ? now + Math.max(0, permitMs - 40) * 1000 : now;
          running.push(...claim.jobs.map((job) => ({ job, workerId, chargedUs })));
        }
        for (let i = 0; i < expected; i += 1) log.push(now);
        const opens = windowOpensAtUs(expected > 0 ? state : rolled, rule, now, 1);
        if (expected > 0) closedUntil = opens !== null && opens <= now ? now : (opens ?? Number.POSITIVE_INFINITY);
        // A claim that finds the window full closes the group too.
        if (expected === 0 && closedUntil <= now) closedUntil = opens ?? Number.POSITIVE_INFINITY;
        if (expected < slots && opens !== null) {
          const told = claim.nextInMs ?? Number.NaN;
          if (!(Math.abs(told - Math.max(0, opens - now) / 1000) < 0.01)) {
            throw new Error(`told to come back in ${told} ms, the window opens in ${(opens - now) / 1000} ms`);
          }
        }
      }
      if (rule.algorithm !== 'sliding_window') return;
      for (const at of log) {
        const within = log.filter((each) => each <= at && each >= at - horizonUs(rule)).length;
        if (within > rule.limit) throw new Error(`${within} admitted within one horizon of a limit of ${rule.limit}`);
      }
    }),
    { numRuns: bySize({ small: 10, full: 30 }), seed },
  );
  const [left] = await store.database.query<{ n: number }>('select count(*)::int as n from sluice.ready_jobs');
  t.ok(left!.n > 0, 'there was always work, so that only the window decided');
});

/** The window after a charge has changed by so much, if it still counts. */
function correctWindow(state: WindowState, rule: WindowRule, chargedUs: number, difference: number): WindowState {
  if (rule.algorithm === 'token_bucket') {
    const size = windowCapacity(rule)!;
    const level = Math.min(size, state.level - difference);
    return { ...state, level, used: Math.ceil(size - level) };
  }
  if (rule.algorithm !== 'sliding_window') {
    const counts = state.anchorUs !== null && state.anchorUs <= chargedUs;
    return counts ? { ...state, used: state.used + difference } : state;
  }
  const slot = Math.floor(chargedUs / state.widthUs);
  if (slot < state.tail) return state;
  const ring = [...state.ring];
  ring[slot % ring.length]! += difference;
  return { ...state, ring, used: state.used + difference };
}
