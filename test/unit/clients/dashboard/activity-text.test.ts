/** The text alternatives of the charts of the last hour and day. */
import t from 'tap';
import { backlogSummary, callsSummary, periodText } from '../../../../src/clients/dashboard/activity-text.ts';
import type { History } from '../../../../src/clients/library/generated/api-types.ts';

type Figures = readonly [successes: number, failures: number, throttles: number, backlog: number] | null;

/** Minutes from 09:00 in local time. */
function hourOf(...minutes: Figures[]): History {
  const time = (minute: number) => new Date(2026, 11, 1, 9, minute).toISOString();
  const periods = minutes.map((figures, at) => {
    const [successes = null, failures = null, throttles = null, backlog = null] = figures ?? [];
    return { from: time(at), to: time(at + 1), successes, failures, throttles, backlog, latency: null };
  });
  return { range: 'hour', upstream: null, periods, latency: null, live_calls: [] };
}

t.test('the summaries have the totals, the peak and the gaps, but the present period is no gap', async (t) => {
  const history = hourOf([1200, 1, 0, 5], null, null, [4, 2, 7, 90], null);
  const gap = 'There is no data for 2\u00a0min.';
  t.equal(callsSummary(history), `1,214 calls in the last hour: 1,204 succeeded, 7 throttled, 3 failed calls. ${gap}`);
  t.equal(backlogSummary(history), `The backlog was highest at 09:03, with 90 jobs. ${gap}`);
});

t.test('a time without data does not read as a time without calls', async (t) => {
  t.equal(callsSummary(hourOf(null, null)), 'There is no data for the last hour.');
  t.equal(backlogSummary(hourOf(null, null)), 'There is no data for the last hour.');
  t.equal(callsSummary(hourOf([0, 0, 0, 0])), 'No call was counted in the last hour.');
  t.equal(backlogSummary(hourOf([0, 0, 0, 0])), 'No backlog was seen in the last hour.');
});

t.test('a period shows its local time and UTC', async (t) => {
  const zone = process.env.TZ;
  t.teardown(() => {
    if (zone === undefined) delete process.env.TZ;
    else process.env.TZ = zone;
  });
  process.env.TZ = 'Asia/Tokyo';
  t.strictSame(hourOf([3, 2, 1, 1], null).periods.map(periodText), [
    '09:00 (2026-12-01 00:00 UTC)\n3 succeeded, 1 throttled, 2 failed calls\nBacklog: 1 job',
    '09:01 (2026-12-01 00:01 UTC)\nNo data',
  ]);
});
