/** Ten bad jobs in a batch of 300 good ones, at an upstream where only attempts count. */
import t from 'tap';
import { insideRetryAfter, runLogged } from './logged-run.ts';

const positions = {
  first: [1, 2, 3, 4, 5],
  scattered: [30, 90, 150, 210, 270],
  late: [301, 302, 303, 304, 305],
  last: [306, 307, 308, 309, 310],
};

for (const [throttled, throttle, failing, status] of [
  ['scattered', { status: 429 }, 'last', 504],
  ['late', { status: 429, retryAfterS: 2 }, 'last', 500],
  ['last', { status: 429 }, 'first', 500],
] as const) {
  t.test(
    `five ${throttled} jobs with ${JSON.stringify(throttle)} and five ${failing} with ${status} fail no good job`,
    async (t) => {
      const { log, successes, failedJobs } = await runLogged(t, {
        jobs: 310,
        seconds: 900,
        definition: { retry: { for_s: 0 } },
        api: (job) =>
          positions[throttled].includes(job) ? throttle : { status: positions[failing].includes(job) ? status : 200 },
      });
      t.equal(new Set(successes.map(({ job }) => job)).size, 300);
      t.strictSame(
        positions[failing].filter((job) => !failedJobs.includes(job)),
        [],
        `all with ${status} end within 15 minutes`,
      );
      t.strictSame(insideRetryAfter(log), []);
    },
  );
}
