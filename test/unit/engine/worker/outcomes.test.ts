/** How long an outcome waits for others before it is written. */
import t from 'tap';
import { Outcomes, type OutcomesParts } from '../../../../src/engine/worker/outcomes.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { settleRow } from '../../../support/claims.ts';

/** The milliseconds that the settler may keep the outcome of one call. */
function waitOf({
  sinceWriteMs = 30,
  unwritten = 0,
  job = {},
  isUnsafe = false,
  row = {},
  gatherMs = 0,
}): number | undefined {
  let waitMs: number | undefined;
  const nothing = () => undefined;
  const outcomes = new Outcomes({
    clock: systemClock,
    logger: { isLevelEnabled: () => false },
    journal: { callEnded: nothing },
    calls: { unfinished: 1, remove: nothing, keepUntilWritten: nothing },
    meter: { gatherMs: () => gatherMs },
    settler: {
      sinceWriteMs,
      unwritten,
      add: () => {
        waitMs = 0;
      },
      defer: (_: unknown, ms: number) => {
        waitMs = ms;
      },
    },
  } as unknown as OutcomesParts);
  const call = { target: 'api', job, isUnsafe, permit: { checkTimes: (each: unknown) => each } };
  outcomes.ended(call as never, settleRow(job as never, row));
  return waitMs;
}

t.test('a success waits until 100 ms after the last write, unless many outcomes wait', async (t) => {
  t.equal(waitOf({}), 70);
  t.equal(waitOf({ sinceWriteMs: 60_000 }), 0);
  t.equal(waitOf({ unwritten: 8 }), 0);
});

t.test('an outcome on which another call depends, or whose repeat is unsafe, is written at once', async (t) => {
  t.equal(waitOf({ job: { isOrdered: true } }), 0);
  t.equal(waitOf({ job: { counted: true } }), 0);
  t.equal(waitOf({ isUnsafe: true }), 0);
  t.equal(waitOf({ row: { next: { kind: 'ready' } } }), 0);
});

t.test('under a limit on calls in flight, only an ended job waits for calls that are about to end', async (t) => {
  t.equal(waitOf({ job: { counted: true }, gatherMs: 8 }), 8);
  t.equal(waitOf({ job: { counted: true }, gatherMs: 8, row: { next: { kind: 'ready' } } }), 0);
});
