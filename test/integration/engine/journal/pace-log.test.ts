/** The log says once that calls are slowed, and does not describe a rate limiter's 503s as failing calls. */
import t from 'tap';
import { WorkJournal } from '../../../../src/engine/io/journal/work-journal.ts';
import { systemClock } from '../../../../src/system/clock.ts';
import { Metrics } from '../../../../src/system/metrics.ts';
import { settleRow, useClaims } from '../../../support/claims.ts';
import { testLogger } from '../../../support/log.ts';
import { strictly } from '../../../support/patterns.ts';

function setup() {
  const time = { ms: 0 };
  const lines: Array<Record<string, unknown>> = [];
  const logger = testLogger('info', { write: (line) => void lines.push(JSON.parse(line)) });
  const clock = { ...systemClock, monotonicMs: () => time.ms };
  const journal = new WorkJournal({ metrics: new Metrics(), logger, clock });
  const lower = (per_second: number, partition_key = '') =>
    journal.paceLowered({ upstream: 'api', partition_key, per_second, status: 503 });
  return { time, lines, logger, journal, lower };
}

t.test('a lowered pace becomes a line', async (t) => {
  const { lines, journal } = setup();
  const pace = { upstream: 'api', partition_key: 'acme', per_second: 18, status: 429 };
  journal.paceLowered(pace);
  t.match(
    lines,
    strictly([
      { ...pace, msg: 'calls to the upstream are slowed to 18 per second, because the API refused faster calls' },
    ]),
  );
});

t.test('of many adjustments, only the first and large changes are logged', async (t) => {
  const { time, lines, journal, lower } = setup();
  const logged = () => lines.splice(0).map(({ per_second }) => per_second);
  for (const rate of [100, 50, 25, 18]) lower(rate);
  t.same(logged(), [100]);
  journal.flush();
  t.same(logged(), [18]);
  for (const rate of [19, 17, 20, 16]) {
    lower(rate);
    journal.flush();
  }
  t.same(logged(), []);
  time.ms += 3_600_000;
  journal.flush();
  lower(18);
  t.same(logged(), [18], 'after a quiet hour');
  for (let n = 0; n < 5_000; n += 1) lower(5, `account-${n}`);
  t.equal(logged().length, 9, 'at most 10 lines in a minute');
});

t.test('503s between successes are no failure, and 503s alone are', async (t) => {
  const store = await useClaims(t);
  await store.putUpstream('api');
  await store.addJobs({ count: 1 });
  const job = (await store.claim(1)).jobs[0]!;
  const run = (paced: boolean, status: number, refusedSeconds: number) => {
    const { time, lines, journal, lower } = setup();
    if (paced) lower(1);
    for (let round = 0; round < 3; round += 1) {
      for (const endMs = time.ms + refusedSeconds * 1_000; time.ms < endMs; time.ms += 100) {
        journal.callEnded(job, settleRow(job, { outcome: 'error', status }));
      }
      journal.callEnded(job, settleRow(job));
    }
    return lines.some(({ msg }) => msg === 'calls to the upstream fail');
  };
  t.same([run(false, 503, 1), run(true, 503, 10)], [false, false]);
  t.same([run(false, 500, 1), run(false, 503, 10), run(true, 503, 20)], [true, true, true]);
});
