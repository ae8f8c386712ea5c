/** An API that comes and goes, and bad jobs that look like an outage. */
import t from 'tap';
import { type LoggedRun, runLogged } from './logged-run.ts';

const onlyAttempts = { retry: { for_s: 0 } };

for (const downS of [3, 1_200]) {
  t.test(`an API that comes back for one call after ${downS} s fails no batch`, async (t) => {
    const api: LoggedRun['api'] = (_, atS, log) => {
      const backS = log.find(({ status }) => status === 200)?.atS;
      return { status: atS > (backS === undefined ? downS : backS + 300) ? 200 : 502 };
    };
    const { successes, failed } = await runLogged(t, { jobs: 25, seconds: downS + 600, api });
    t.strictSame([successes.length, failed], [25, 0]);
  });
}

for (const [bad, status, slots] of [
  [5, 500, 1],
  [5, 504, 1],
  [5, 504, 32],
] as const) {
  t.test(`the last ${bad} jobs always get a ${status}, and end within 15 minutes; ${slots} slots`, async (t) => {
    const api: LoggedRun['api'] = (job) => ({ status: job > 10 ? status : 200, takesS: 2 });
    const { successes, failed } = await runLogged(t, {
      jobs: 10 + bad,
      slots,
      seconds: 900,
      definition: onlyAttempts,
      api,
    });
    t.strictSame([successes.length, failed], [10, bad]);
  });
}

t.test('15 jobs that keep getting a 504 after others have succeeded end within 15 minutes', async (t) => {
  const { successes, failed } = await runLogged(t, {
    jobs: 25,
    seconds: 900,
    definition: onlyAttempts,
    api: (job) => ({ status: job > 15 ? 200 : 504 }),
  });
  t.strictSame([successes.length, failed], [10, 15]);
});

for (const [good, waiting, status] of [
  [10, 30, 504],
  [10, 5, 502],
  [0, 5, 504],
] as const) {
  t.test(`half an hour of ${status} after ${good} successes fails at most one of ${waiting} jobs`, async (t) => {
    const api: LoggedRun['api'] = (job, atS) => ({ status: job > good && atS < 1_800 ? status : 200, takesS: 2 });
    const { successes } = await runLogged(t, { jobs: good + waiting, slots: 1, seconds: 2_100, api });
    t.ok(successes.length >= good + waiting - 1, `${successes.length} succeeded`);
  });
}

t.test('five minutes of 504s fail at most one of 20 FIFO jobs, and the others keep their order', async (t) => {
  const api: LoggedRun['api'] = (_, atS) => ({ status: atS < 300 ? 504 : 200, takesS: 2 });
  const { successes } = await runLogged(t, { jobs: 20, isFifo: true, seconds: 600, api });
  const order = successes.map(({ job }) => job);
  t.ok(order.length >= 19, `${order.length} succeeded`);
  t.strictSame(
    order,
    order.toSorted((a, b) => a - b),
  );
});

t.test('one success within a hang lets few of 200 jobs time out', async (t) => {
  const api: LoggedRun['api'] = (_, atS, log) =>
    atS > 40 && log.every(({ status }) => status !== 200) ? { status: 200 } : { status: 'timeout', takesS: 15 };
  const { log } = await runLogged(t, { jobs: 200, seconds: 200, definition: onlyAttempts, api });
  t.ok(log.length < 2 * 32, `the first 32 calls, and fewer afterwards: ${log.length}`);
});

t.test('one success within a long hang fails no job', async (t) => {
  const api: LoggedRun['api'] = (_, atS, log) => {
    const works = atS > 600 || (atS > 40 && log.every(({ status }) => status !== 200));
    return works ? { status: 200 } : { status: 'timeout', takesS: 15 };
  };
  const { successes, failed } = await runLogged(t, { jobs: 200, seconds: 700, api });
  t.strictSame([successes.length, failed], [200, 0]);
});

t.test('two records that hang at the far end do not leave the ramp to the 32 at the front', async (t) => {
  const api: LoggedRun['api'] = (job) =>
    job <= 32 || job === 78 || job === 79 ? { status: 'timeout', takesS: 15 } : { status: 200 };
  const { successes } = await runLogged(t, { jobs: 80, seconds: 8 * 15, api });
  t.equal(successes.length, 46);
});
