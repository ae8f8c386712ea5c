import t from 'tap';
import { watchFreezes } from '../../../../src/cli/demo/freezes.ts';

/** Each probe takes its time in milliseconds. null: it fails at once. */
function freezesOf(...probesMs) {
  let nowMs = 0;
  const over = new AbortController();
  const clock = { monotonicMs: () => nowMs, sleep: async (ms) => (nowMs += ms) };
  const probe = async () => {
    const ms = probesMs.shift();
    if (probesMs.length === 0) over.abort();
    if (ms === null) throw new Error('reset');
    nowMs += ms;
  };
  return watchFreezes(probe, clock, over.signal);
}

t.test('a silence within the slack is no freeze, and each longer one is one freeze', async (t) => {
  t.same(await freezesOf(0, 900, 0), []);
  t.same(await freezesOf(0, 901, 0), [{ fromMs: 1000, untilMs: 1101 }]);
  t.equal((await freezesOf(0, 3000, 3000, 0)).length, 2);
});

t.test('a failed probe does not end a silence', async (t) => {
  t.same(await freezesOf(0, ...Array(10).fill(null)), [{ fromMs: 1000, untilMs: 1100 }]);
});
