/** What a worker asks for after a missed permit, and when it stops asking. */
import t from 'tap';
import { MissedPermits } from '../../../../src/engine/worker/missed-permits.ts';

const job = { groupId: 1, laneId: 10, permitMs: 40 };
const capped = { ...job, permitMs: 500 };
const neighbour = { groupId: 2, laneId: 20, permitMs: 40 };
const megabyte = 1_000_000;

function afterMiss(neededMs) {
  const missed = new MissedPermits();
  missed.missed(job, neededMs, 0);
  return missed;
}

function sendEachSecond(missed, which, neededMs) {
  for (let second = 1; second <= 100; second++) missed.sent(which, neededMs, second * 1000, 40);
}

t.test('only its own fast calls end the longer permit of a lane', async (t) => {
  const missed = afterMiss(240);
  sendEachSecond(missed, neighbour, 5);
  t.same(missed.permits, { groups: { 1: 360 }, lanes: { 10: 360 } });
  sendEachSecond(missed, { ...job, laneId: 11 }, 5);
  t.same(missed.permits, { groups: {}, lanes: { 10: 360 } });
  missed.sent(job, 5, 200_000, 40);
  t.equal(missed.permits, undefined);
});

t.test('rare calls that each need a handshake keep the longer permit', async (t) => {
  const missed = afterMiss(240);
  missed.sent(job, 5, 20, 40);
  for (const minute of [1, 2, 3]) {
    t.equal(missed.permits.groups[1], 360);
    missed.sent(job, 240, minute * 60_000, 40);
  }
});

t.test('a very long delay must recur before permits cover it', async (t) => {
  const missed = afterMiss(17_000);
  t.equal(missed.permits.groups[1], 1_500);
  missed.missed({ ...job, permitMs: 1_500 }, 17_000, 20_000);
  t.equal(missed.permits.groups[1], 4_500);
});

t.test('the traces are bounded', async (t) => {
  const missed = new MissedPermits();
  for (let laneId = 0; laneId < 10_000; laneId++) missed.missed({ ...job, laneId }, 100, 0);
  t.equal(Object.keys(missed.permits.lanes).length, 256);
});

t.test('only a second delay of the same lane in a row counts for a bucket', async (t) => {
  const missed = afterMiss(240);
  missed.missed(job, 200, 30);
  t.equal(missed.permits.buckets, undefined, 'another call in the same stall');
  missed.missed({ ...job, laneId: 11 }, 240, 1_000);
  t.equal(missed.permits.buckets, undefined, 'another lane');
  for (const laneId of [10, 11]) missed.sent({ ...job, laneId }, 5, 1_100, 40);
  missed.missed(job, 900, 3_000);
  t.equal(missed.permits.buckets, undefined, 'a call has left in between');
  missed.missed(job, 100, 3_200);
  t.same(missed.permits.buckets, { groups: { 1: 150 }, lanes: { 10: 150 } });
  missed.sent(job, 100, 3_400, 40);
  missed.missed(job, 900, 5_000);
  t.same(missed.permits.buckets, { groups: { 1: 150 }, lanes: {} }, 'a later stall adds nothing');
  for (const second of [6, 7, 8]) missed.sent(job, 5, second * 1_000, 40);
  t.equal(missed.permits, undefined);
});

t.test('a second miss counts after those of many other lanes, but not after an hour', async (t) => {
  const missed = new MissedPermits();
  for (let lane = 0; lane < 1_000; lane++) missed.missed({ ...job, laneId: lane }, 100, lane);
  missed.missed({ ...job, laneId: 1 }, 100, 3_600_000);
  t.equal(missed.permits.buckets, undefined);
  missed.missed({ ...job, laneId: 0 }, 100, 1_000);
  t.equal(missed.permits.buckets?.groups[1], 150);
});

t.test('claims shrink only if the permit cannot grow, and recover by themselves', async (t) => {
  const missed = afterMiss(1_000);
  missed.claimed([{ ...job, permitMs: 1_500 }], 16 * megabyte, 1_000, 0);
  t.equal(missed.maxBytes, undefined);
  missed.claimed([neighbour, capped], 16 * megabyte, 1_000, 0);
  t.equal(missed.maxBytes, 2 * megabyte);
  missed.claimed([neighbour], 100, 2, 1_000);
  t.equal(missed.maxBytes, 2 * megabyte, 'a small claim proves nothing');
  missed.claimed([capped], 2 * megabyte, 10, 50_000);
  missed.claimed([], 0, 2, 100_000);
  t.equal(missed.maxBytes, 4 * megabyte, 'the link has become faster');
  missed.claimed([], 0, 2, 110_000);
  t.equal(missed.maxBytes, undefined);
});

t.test('claims keep their size where a smaller one would not help', async (t) => {
  const missed = afterMiss(1_000);
  missed.claimed([{ ...job, permitMs: 3 }], megabyte, 20, 0);
  t.equal(missed.maxBytes, undefined, 'at the end of a fixed window');
  missed.claimed([capped], 100, 540, 0);
  t.equal(missed.maxBytes, undefined, 'with a very distant database');
  missed.claimed([capped], 16 * megabyte, 1_000, 0);
  t.equal(missed.maxBytes, 2 * megabyte, 'but one slow claim does not excuse large ones');
});
