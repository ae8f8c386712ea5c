/** Single steps of the rule for slow APIs. test/system/simulation/overload tries it against whole APIs. */
import t from 'tap';
import {
  nextOverload,
  type Overload,
  unwatched,
} from '../../../../../../src/engine/decisions/targets/overload/overload-rule.ts';

t.test('after an outage, quick calls under a max_in_flight of 4 soon end the limit', async (t) => {
  const slots = 32;
  let state: Overload = unwatched;
  let nowMs = 0;
  const limit = () => (state.is === 'watching' ? null : state.round.limit);
  const end = (is: 'timeout' | 'usual', tookMs: number) => {
    const admittedMs = nowMs;
    nowMs += tookMs;
    const inFlight = Math.min(4, limit() ?? 4);
    state = nextOverload(state, { is, tookMs, timeoutMs: 15_000, isEven: false, admittedMs, nowMs, inFlight, slots });
  };
  for (let nth = 0; nth < 4; nth += 1) end('timeout', 15_000);
  t.equal(limit(), 1);
  for (let nth = 0; nth < 100; nth += 1) end('usual', nth < 32 ? 50 : 52);
  t.equal(limit(), null);
});

t.test('timeouts begin a limit only if they look like a queue, or hold their jobs', async (t) => {
  const begins = (fields: { inFlight: number; isSudden: boolean; holdsJob: boolean }) => {
    const call = { tookMs: 3000, timeoutMs: 3000, isEven: false, admittedMs: 0, nowMs: 3000, slots: 32, ...fields };
    let state: Overload = unwatched;
    for (let nth = 0; nth < 30; nth += 1) state = nextOverload(state, { is: 'timeout', ...call });
    return state.is !== 'watching';
  };
  t.ok(begins({ inFlight: 4, isSudden: false, holdsJob: false }));
  t.ok(begins({ inFlight: 4, isSudden: true, holdsJob: true }));
  t.notOk(begins({ inFlight: 32, isSudden: true, holdsJob: false }));
});
