/** Which calls a closure recalls. */
import t from 'tap';
import type { Recall } from '../../../../src/db/notices.ts';
import type { SettleRow } from '../../../../src/engine/decisions/outcome/settle-row.ts';
import type { ClaimedCall } from '../../../../src/engine/worker/claimed-calls.ts';
import { ClosedTargets } from '../../../../src/engine/worker/closures.ts';
import { systemClock } from '../../../../src/system/clock.ts';

/** Each has its own lane, numbered from 0. */
const calls = [
  ['api', null, 'booked'],
  ['api', 'a', 'booked'],
  ['other', null, 'booked'],
  ['api', 'b', 'waiting'],
].map(([upstream, partitionKey, phase], laneId) => {
  return {
    job: { upstream, partitionKey, laneId },
    target: upstream,
    state: { is: phase },
    permit: { isBooked: phase === 'booked' },
  } as ClaimedCall;
});

const lanesOf = (which: (call: ClaimedCall) => boolean) => calls.filter(which).map(({ job }) => job.laneId);

function setup() {
  const recalled: number[] = [];
  const clock = { ...systemClock, monotonicMs: () => 100 };
  return { recalled, closures: new ClosedTargets(clock, { recall: (which) => recalled.push(...lanesOf(which)) }) };
}

t.test('a notification recalls the booked calls that it names, also from a claim in progress', async (t) => {
  const cases: Array<[Recall, number[]]> = [
    [{}, [0, 1, 2]],
    [{ upstreams: ['api'] }, [0, 1]],
    [{ upstreams: ['api'], partitionKey: '' }, [0]],
    [{ laneId: 2 }, [2]],
  ];
  for (const [recall, lanes] of cases) {
    const { closures, recalled } = setup();
    closures.heard(recall);
    t.same([recalled, lanesOf(closures.since(99)), lanesOf(closures.since(101))], [lanes, lanes, []]);
  }
});

t.test('a throttle recalls its target, a stop its lane, and a 503 no booked call', async (t) => {
  const recalledBy = (row: Partial<SettleRow>) => {
    const { closures, recalled } = setup();
    closures.read(calls[0]!, { next: { kind: 'ready' }, throttle: null, ...row } as SettleRow);
    return recalled;
  };
  t.same(recalledBy({ throttle: { delayMs: null, header: null } }), [0, 1, 3]);
  t.same(recalledBy({ next: { kind: 'stopped' } }), [0]);
  t.same(recalledBy({ ifRefused: 'repeat' }), [3]);
});
