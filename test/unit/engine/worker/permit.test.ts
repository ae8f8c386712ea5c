/** When a claimed call may leave. Only the test moves the clocks and fires the timers. */
import t from 'tap';
import { DatabaseTime } from '../../../../src/engine/worker/database-time.ts';
import { Permit } from '../../../../src/engine/worker/permit.ts';
import { type Clock, endOfTurn } from '../../../../src/system/clock.ts';

/** The claim was sent at 0 and arrived at 10. The database's clock is 1,000 ahead, and each way took 2 ms. */
function setup(terms: Partial<ConstructorParameters<typeof Permit>[0]> = {}) {
  const world = { nowMs: 10, wallMs: 10, hasLease: true, timers: [] as Array<() => void> };
  const clock: Clock = {
    monotonicMs: () => world.nowMs,
    wallMs: () => world.wallMs,
    sleep: () => new Promise((resolve) => world.timers.push(resolve)),
  };
  const databaseTime = new DatabaseTime();
  databaseTime.claimed({ sentAtMs: 0, beganAtMs: 1_002, endedAtMs: 1_008, arrivedAtMs: 10 });
  const heartbeat = { hasLeaseSince: () => world.hasLease };
  const admission = { clock, databaseTime, heartbeat, startedAtMs: 0, startedWallMs: 0, arrivedAtMs: 10 };
  const permit = new Permit({ permitMs: 140, startsAtMs: null, ...terms }, admission);
  const maySendAt = (nowMs: number) => {
    world.nowMs = nowMs;
    return permit.maySend();
  };
  return { world, permit, maySendAt };
}

t.test('a call may leave from its start until its permit or its token ends', async (t) => {
  t.same([10, 139, 140].map(setup().maySendAt), [true, true, false]);
  t.same([101, 102, 139, 140].map(setup({ startsAtMs: 1_100 }).maySendAt), [false, true, true, false]);
  t.same([47, 48].map(setup({ token: { version: 1, usableUntilMs: 1_050 } }).maySendAt), [true, false]);
  t.ok(setup({ permitMs: null }).maySendAt(1e6));
});

t.test('no call leaves after a suspension or without the lease', async (t) => {
  for (const change of [{ wallMs: 140 }, { hasLease: false }]) {
    const { world, permit } = setup();
    Object.assign(world, change);
    t.notOk(permit.maySend());
  }
});

t.test('a timer that fires early does not end the wait', async (t) => {
  const { world, permit } = setup({ startsAtMs: 1_100 });
  const started = permit.untilStart().then((starts) => [starts, world.nowMs]);
  for (const nowMs of [101, 102]) {
    world.nowMs = nowMs;
    world.timers.pop()?.();
    await endOfTurn();
  }
  t.same(await started, [true, 102]);
});

t.test('a recall and an abort end the wait at once, but only an abort ends a call that has left', async (t) => {
  for (const step of ['recall', 'abort'] as const) {
    const { permit, maySendAt } = setup({ startsAtMs: 1_100 });
    const starts = permit.untilStart();
    permit[step]();
    t.same([await starts, maySendAt(110), permit.aborted], [false, false, step === 'abort']);
  }
});

t.test('a clock that was set back during the claim delays the call by 250 ms at most', async (t) => {
  t.equal(setup({ startsAtMs: 3_600_000 }).permit.bookedWaitMs, 250);
});
