/** The log says once that calls are slowed, and does not describe a rate limiter's 503s as failing calls. */
import t from 'tap';
import { WorkJournal } from '../../../../../src/engine/io/journal/work-journal.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { settleRow, useApiClaims, useClaims } from '../../../../support/claims.ts';
import { eventually } from '../../../../support/eventually.ts';
import { testLogger } from '../../../../support/log.ts';
import { strictly } from '../../../../support/patterns.ts';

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
  const store = await useApiClaims(t);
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

t.test('all processes together propose "even" once an hour for an upstream, and only where it can help', async (t) => {
  const store = await useClaims(t);
  const { database } = store;
  const upstreams = { api: 'auto', other: 'auto', even: 'even', hourly: 'auto', capped: 'auto' };
  for (const [upstream, pace] of Object.entries(upstreams)) {
    await store.putUpstream(upstream, { pace });
    const per = upstream === 'hourly' ? 3_600 : 60;
    await store.putLimit(upstream, { limit: 100, per, by_partition: true, upstreams: [upstream] });
    await store.addJobs({ count: 1, upstream });
  }
  const hinted: unknown[] = [];
  let statements = 0;
  /** A new process lowers the paces of many accounts. */
  const lowerAll = async () => {
    const { journal, lines } = setup();
    let running = 0;
    const query: typeof database.query = (...args) => {
      statements += 1;
      running += 1;
      return database.query<never>(...args).finally(() => setImmediate(() => (running -= 1)));
    };
    journal.readFrom({ ...database, query });
    for (const upstream of Object.keys(upstreams)) {
      const pace = { upstream, per_second: 1, status: 429, max_in_flight: upstream === 'capped' ? 5 : undefined };
      for (let n = 0; n < 100; n += 1) journal.paceLowered({ ...pace, partition_key: `account-${n}` });
    }
    await eventually('the end of the statements', () => running === 0);
    hinted.push(...lines.filter(({ msg }) => /"pace": "even"/.test(String(msg))).map(({ upstream }) => upstream));
  };
  const age = (minutes: number) =>
    database.query(`update sluice.history_writers set at = at - $1 * interval '1 minute'`, [minutes]);
  await Promise.all([lowerAll(), lowerAll()]);
  t.same(hinted.splice(0).sort(), ['api', 'other']);
  t.equal(statements, 2 * 4, 'one for each process and upstream');
  await age(59);
  await lowerAll();
  t.same(hinted, []);
  await age(1);
  await lowerAll();
  t.same(hinted.sort(), ['api', 'other']);
});
