/**
 * A call of a FIFO lane costs the same however many jobs wait behind it. The test counts the blocks of the claim, the
 * releases and the settle. Versions of PostgreSQL end an index scan at different places, so it also runs on Debian's.
 */
import t, { type Test } from 'tap';
import { type Database, openDatabase } from '../../../../src/db/database.ts';
import { migrate } from '../../../../src/db/migrate.ts';
import { claimJobs } from '../../../../src/engine/io/claim/claim-jobs.ts';
import { initialQueue } from '../../../../src/engine/io/definitions/initial-queue.ts';
import { releaseFollower } from '../../../../src/engine/io/settle/noted-outcomes.ts';
import { addJobs, settleRow, workerByHand } from '../../../support/claims.ts';
import { createEmptyDatabase } from '../../../support/database.ts';
import { definitionsIn } from '../../../support/definitions.ts';
import { useInstalledPostgres } from '../../../support/installed-postgres.ts';
import { testLogger } from '../../../support/log.ts';
import { countBlocks } from '../../../support/rows-read.ts';

const response = { contentType: 'text/plain', headers: null, packed: null, missing: null };
const [runs, jobsOfRun] = [10, 20];

const servers: Record<string, (t: Test) => Promise<{ connectionString: string }>> = {
  "the tests' server": createEmptyDatabase,
  "Debian's server": (t) => useInstalledPostgres(t, { settings: { autovacuum: 'off' } }),
};

const backlogs: Record<string, (database: Database, count: number) => Promise<unknown>> = {
  ready: (database, count) => addJobs(database, { count, queue: 'q' }),
  // Stored as the jobs that wait behind the head of an ordering key.
  async blocked(database, count) {
    await addJobs(database, { count, queue: 'q', runAt: `'2100-01-01'` });
    await database.query(`update sluice.parked_jobs set state = 'ready', due_at = null where due_at is not null`);
    await database.query('vacuum sluice.parked_jobs');
  },
};

/** A FIFO lane with enough ready jobs for all measurements. Its statistics are those of empty tables. */
async function setup(t: Test, connectionString: string) {
  await migrate(connectionString, initialQueue, testLogger());
  const limits = { statementMs: 600_000, queryMs: 610_000, idleSessionMs: 0 };
  const database = openDatabase({ connectionString, max: 1, limits, logger: testLogger() });
  t.teardown(() => database.close());
  const { putUpstream, putQueue } = definitionsIn(database);
  await putUpstream('api');
  await putQueue('q', { ordering: 'fifo' });
  await database.query('analyze');
  await addJobs(database, { count: 8 * runs * jobsOfRun, queue: 'q' });
  const { workerId, settle } = await workerByHand(database);

  async function makeCalls(): Promise<void> {
    for (let run = 0; run < runs; run++) {
      const [lane] = await database.query<{ id: number }>('update sluice.lanes set call_s = 0.001 returning id');
      const { jobs } = await claimJobs(database, { workerId, slots: 8, runs: { [lane!.id]: jobsOfRun } });
      for (let nth = 1; nth < jobsOfRun; nth++) {
        const released = await releaseFollower(database, settleRow(jobs[nth - 1]!, { response }), jobs[nth]!);
        if (released === null) throw new Error(`job ${nth} of the run was not released`);
      }
      await settle(jobs);
    }
  }
  async function blocksOfCall(): Promise<number> {
    await makeCalls();
    return (await countBlocks({ database }, makeCalls)) / (runs * jobsOfRun);
  }
  return { database, blocksOfCall };
}

for (const [server, start] of Object.entries(servers)) {
  for (const [kind, addBacklog] of Object.entries(backlogs)) {
    t.test(`a call reads as many blocks before 100,000 ${kind} jobs as before 2,000, on ${server}`, async (t) => {
      const { database, blocksOfCall } = await setup(t, (await start(t)).connectionString);
      await addBacklog(database, 2_000);
      const few = await blocksOfCall();
      await addBacklog(database, 98_000);
      const stale = await blocksOfCall();
      await database.query('analyze');
      const fresh = await blocksOfCall();
      t.ok(stale <= 1.2 * few, `${few} blocks, then ${stale} with stale statistics`);
      t.ok(fresh <= 1.2 * few, `${few} blocks, then ${fresh} with fresh statistics`);
    });
  }
}
