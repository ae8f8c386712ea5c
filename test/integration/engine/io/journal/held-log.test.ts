/** The log counts every job that becomes held, in at most one line a minute for each upstream. */
import t from 'tap';
import { openDatabase } from '../../../../../src/db/database.ts';
import { WorkJournal } from '../../../../../src/engine/io/journal/work-journal.ts';
import { reap } from '../../../../../src/engine/worker/maintenance.ts';
import { systemClock } from '../../../../../src/system/clock.ts';
import { Metrics } from '../../../../../src/system/metrics.ts';
import { testLogger } from '../../../../support/log.ts';
import { usePackedJobs } from '../../../../support/packed-jobs.ts';

t.test('jobs that are held within a minute count for the next line, or for the last one', async (t) => {
  let nowMs = 0;
  const lines = [];
  const logger = testLogger('warn', { write: (line) => void lines.push(JSON.parse(line)) });
  const journal = new WorkJournal({
    metrics: new Metrics(),
    logger,
    clock: { ...systemClock, monotonicMs: () => nowMs },
  });
  const loggedAt = (ms, all = false) => {
    nowMs = ms;
    journal.flush(all);
    return lines.splice(0).map(({ upstream, jobs }) => `${upstream} ${jobs}`);
  };
  for (const upstream of ['a', 'a', 'b', 'a']) journal.jobsHeld({ upstream, jobs: 2 });
  t.same(loggedAt(59_999), ['a 2', 'b 2']);
  t.same(loggedAt(60_000), ['a 4']);
  journal.jobsHeld({ upstream: 'a', jobs: 1 });
  t.same(loggedAt(119_999), []);
  t.same(loggedAt(119_999, true), ['a 1']);
  t.same(loggedAt(200_000), []);
});

t.test('the database reports the jobs that a lost lease holds, and not those that it repeats', async (t) => {
  const { add, claim, connectionString } = await usePackedJobs(t, { idempotency_header: null });
  await add(...['POST', 'PATCH', 'PUT'].map((method) => ({ idempotency_key: method, method, path: '/orders' })));
  await claim();
  const held = [];
  const database = openDatabase({
    connectionString,
    max: 1,
    logger: testLogger(),
    onHeldJobs: (each) => held.push(each),
  });
  await database.query(`update sluice.workers set lease_expires_at = 'epoch'`);
  t.equal(await reap({ database, clock: systemClock }).finally(() => database.close()), 3);
  t.strictSame(held, [{ upstream: 'api', jobs: 2 }]);
});
