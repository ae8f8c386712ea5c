import t from 'tap';
import { gaveUpEarly } from '../../../../../../src/engine/decisions/outcome/outages/outage.ts';

t.test('only a timeout under a tenth of the usual time is the fault of its job', async (t) => {
  for (const [timeoutMs, outcome, tookMs, early] of [
    [2_999, 'timeout', 3_000, true],
    [3_000, 'timeout', 3_000, false],
    [null, 'timeout', 30_000, false],
    [100, 'not_sent', 100, true],
    [100, 'not_sent', 99, false],
    [100, 'error', 100, false],
    [100, 'unknown', 100, true],
  ] as const) {
    t.equal(gaveUpEarly({ timeoutMs }, { timeout_ms: 30_000 }, { outcome }, tookMs), early, `${timeoutMs} ${outcome}`);
  }
});
