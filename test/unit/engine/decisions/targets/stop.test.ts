import t from 'tap';
import type { Call, Stop } from '../../../../../src/engine/decisions/targets/state.ts';
import { accept } from '../../../../../src/engine/decisions/targets/stop.ts';

function opensAfterUnclear(state: Stop['state'], status: number) {
  const stop = { state, at: 0, probe_at: 60_000, probe_s: 60, refused: ['other'], suspects: [] };
  const row = {
    step: 'lookup',
    verdict: 'unclear',
    status,
    outcome: null,
    outage: null,
    answeredWithoutThrottle: true,
    next: { kind: 'ready' },
  };
  const call = { jobId: 'own', row, lane: {}, admittedMs: 60_000, nowMs: 60_100, passesStop: false };
  return accept(stop as Stop, null, call as Call) === null;
}

t.test('an unclear response to a reconcile call opens the lane, unless it is a 5xx', async (t) => {
  t.ok(opensAfterUnclear('stopped', 200));
  t.ok(opensAfterUnclear('asking', 200));
  t.notOk(opensAfterUnclear('asking', 500));
});
