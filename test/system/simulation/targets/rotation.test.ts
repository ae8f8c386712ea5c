/** While a key is rotated, an API refuses all calls for a few seconds. That fails no job. */
import t from 'tap';
import { bySize } from '../../../support/size.ts';
import { runLogged } from './logged-run.ts';

const all = [12, 40, 120, 600].flatMap((perMinute) =>
  ['auto', 'even'].flatMap((pace) =>
    [1, 3].flatMap((replicas) => [3, 10].map((seconds) => ({ perMinute, pace, replicas, seconds }))),
  ),
);
const cases = bySize({ small: all.filter((_, nth) => nth % 5 === 0), full: all });

for (const { perMinute, pace, replicas, seconds } of cases) {
  for (const isFifo of [false, true]) {
    const title = `${seconds} s of 401s at ${perMinute} a minute, pace ${pace}, ${replicas} replicas`;
    t.test(isFifo ? `${title}, in a FIFO lane` : title, async (t) => {
      const jobs = Math.min(2 * perMinute, 80);
      const { log, successes, failed } = await runLogged(t, {
        ...{ jobs, perMinute, replicas, isFifo, seconds: 900, definition: { pace } },
        isOver: (calls) => calls.filter(({ status }) => status === 200).length === jobs,
        // The rotation begins with the fifth call.
        api: (_job, atS, calls) => ({
          status: calls.length >= 4 && atS < (calls[4]?.atS ?? atS) + seconds ? 401 : 200,
        }),
      });
      t.ok(log.length > jobs - failed, 'calls were refused');
      t.strictSame([failed, successes.length], [0, jobs]);
      const order = successes.map(({ job }) => job);
      if (isFifo)
        t.strictSame(
          order,
          order.toSorted((a, b) => a - b),
        );
    });
  }
}

for (const [isFifo, calls] of [
  [false, 3],
  [true, 2],
] as const) {
  t.test(`a wrong token costs ${calls} calls before the first probe${isFifo ? ' of a FIFO lane' : ''}`, async (t) => {
    const { log, failed } = await runLogged(t, {
      jobs: 20,
      slots: 1,
      isFifo,
      seconds: 59,
      api: () => ({ status: 401 }),
    });
    t.strictSame([log.length, failed], [calls, 0]);
  });
}
