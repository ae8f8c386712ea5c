/** When a claimed call may leave. Only the test moves the clocks and fires the timers. */
import t from 'tap';
import { DatabaseTime } from '../../../../src/engine/worker/database-time.ts';
import { LastWrites } from '../../../../src/engine/worker/last-writes.ts';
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
  const times = { startedAtMs: 0, startedWallMs: 0, arrivedAtMs: 10 };
  const admission = { clock, databaseTime, heartbeat, lastWrites: new LastWrites(), ...times };
  const permitOf = (own: typeof terms, target = 'api') =>
    new Permit({ permitMs: 140, startsAtMs: null, writeGapMs: null, ...own }, admission, target);
  const permit = permitOf(terms);
  const maySendAt = (nowMs: number) => {
    world.nowMs = nowMs;
    return permit.maySend();
  };
  /** A call with a gap of 30 ms, booked for this time of the monotonic clock. */
  const paced = (atMs: number, target = 'api') =>
    permitOf({ startsAtMs: atMs + 998, permitMs: atMs + 40, writeGapMs: 30 }, target);
  /** Lets time pass, and returns when the call is written. null: it goes back. */
  const write = async (call: Permit) => {
    let starts: boolean | undefined;
    void call.untilStart().then((result) => (starts = result));
    for (await endOfTurn(); starts === undefined; await endOfTurn()) {
      world.nowMs += 1;
      world.timers.pop()?.();
    }
    return starts && call.maySend() ? world.nowMs : null;
  };
  return { world, permit, permitOf, maySendAt, paced, write };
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

t.test('the calls after a late one keep their gap, and return to their booked times', async (t) => {
  const { world, paced, write } = setup();
  world.nowMs = 32;
  const written = [];
  for (const atMs of [20, 55, 90, 125, 160]) written.push(await write(paced(atMs)));
  t.same(written, [32, 62, 92, 125, 160]);
  t.equal(await write(paced(161, 'other')), 161, 'another target has its own gaps');
});

t.test('a call that is not written begins no gap', async (t) => {
  const { world, paced, write } = setup();
  world.nowMs = 60;
  t.same([await write(paced(20)), await write(paced(55))], [null, 60]);
});

t.test('a call goes back at once if its gap outlasts its permit, or another call has just left', async (t) => {
  const { world, paced, write } = setup();
  world.nowMs = 70;
  const [overtaken, late] = [paced(60), paced(55)];
  t.ok(await overtaken.untilStart(), 'it waits for its connection');
  t.equal(await write(paced(65)), 70);
  t.same([overtaken.maySend(), await write(late), world.nowMs], [false, null, 70]);
  t.ok(overtaken.isWithdrawn && late.isWithdrawn, 'neither permit counts as too short');
});

t.test('a paced call reports when the gap after its real write ends', async (t) => {
  const row = { sentAfterMs: 32 } as Parameters<Permit['checkTimes']>[0];
  t.same(setup().paced(20).checkTimes(row).pacedWrite, { lateMs: 12, gapMs: 30 });
  t.equal(setup().permit.checkTimes(row).pacedWrite, undefined);
});

t.test('a call that is a little early for a long gap waits and misses, so that its start goes back', async (t) => {
  const { world, permitOf, write } = setup();
  const slow = (atMs: number) => permitOf({ startsAtMs: atMs + 998, permitMs: atMs + 40, writeGapMs: 300 });
  t.equal(await write(slow(10)), 10);
  const early = slow(250);
  t.same([await write(early), early.hasRunOut, world.nowMs], [null, true, 310]);
});
