/** How many buffers a page of jobs touches, by the plans of PostgreSQL. */
import t from 'tap';
import type { JobFilter } from '../../../../src/features/jobs/job-filter.ts';
import { listJobs } from '../../../../src/features/jobs/list-jobs.ts';
import { type Claims, useClaims } from '../../../support/claims.ts';

function ascending(seq: string): string {
  return `('01890000-0000-7000-8000-' || lpad((${seq})::text, 12, '0'))::uuid`;
}

/** Buffers that one page touches, by EXPLAIN of each of its statements. */
async function buffersOfPage({ database }: Claims, filter: JobFilter, tenant = 'default'): Promise<number> {
  let buffers = 0;
  const explained = {
    ...database,
    async query<R>(text: string, values?: readonly unknown[]): Promise<R[]> {
      const [row] = await database.query<{ 'QUERY PLAN': { Plan: Record<string, number> }[] }>(
        `explain (analyze, buffers, format json) ${text}`,
        values,
      );
      const plan = row!['QUERY PLAN'][0]!.Plan;
      buffers += plan['Shared Hit Blocks']! + plan['Shared Read Blocks']!;
      return database.query<R>(text, values);
    },
  };
  await listJobs(explained, { tenant, filter, before: null, limit: 20 });
  return buffers;
}

t.test('a page reads a few pages of each table, whichever filter leads', async (t) => {
  const store = await useClaims(t, { breaks: 'all' });
  for (const name of ['api', 'mail']) await store.putUpstream(name);
  await store.putQueue('slow', {});
  // Three ready jobs, which are older than all others.
  let made = 70;
  const makeId = () => `01890000-0000-7000-8000-0000000000${made++}`;
  for (const lane of [{ upstream: 'mail' }, { queue: 'slow' }, {}]) await store.addJobs({ count: 1, makeId, ...lane });
  // Ended jobs: one in a hundred failed or held, a few of a rare upstream; batches of 500.
  const numbers = 'generate_series(100, 30000) n';
  await store.database.query(
    `insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, idempotency_key, key_source, method,
                              path, correlation_id)
     select ${ascending('n')}, case when n % 1000 = 8 then 'small' else 'default' end, ${ascending('n / 500')}, 1, 0, n, 'default',
            case when n % 1000 = 7 then 'mail' else 'api' end, 'key-' || n, 'given', 'POST', '/x', 'c' || n / 500 from ${numbers}`,
  );
  await store.database.query(
    `insert into sluice.done_jobs (job_id, state, ended_at)
     select ${ascending('n')}, case when n % 100 = 1 then 'failed' else 'succeeded' end, clock_timestamp()
       from ${numbers} where n % 100 <> 2`,
  );
  await store.database.query(
    `insert into sluice.parked_jobs (job_id, lane_id, rank, seq, state, cost)
     select ${ascending('n')}, 1, 0, n, 'held', 1 from ${numbers} where n % 100 = 2`,
  );
  for (const [table, fingerprint, which] of [
    ['idempotency_keys', "'\\x00', ", 'n % 2 = 0'],
    ['former_keys', '', 'n % 2 = 1'],
  ]) {
    await store.database.query(
      `insert into sluice.${table} (tenant, key, ${fingerprint === '' ? '' : 'fingerprint, '}job_id)
       select 'default', 'key-' || n, ${fingerprint}${ascending('n')} from ${numbers} where ${which}`,
    );
  }
  await store.database.query('vacuum analyze');
  const filters: Record<string, JobFilter> = {
    all: {},
    failed: { states: ['failed'] },
    held: { states: ['held'] },
    'dead letters': { states: ['failed', 'held'] },
    succeeded: { states: ['succeeded'] },
    'rare upstream': { upstream: 'mail' },
    queue: { queue: 'default' },
    key: { key: 'key-778' },
    'a key that has expired': { key: 'key-777' },
    batch: { batchId: '01890000-0000-7000-8000-000000000001' },
    'correlation id': { correlationId: 'c1' },
  };
  // A page of 20 and one more, each with nine look-ups through an index of three levels at most. Look-ups in empty tables
  // count too, and their cost varies between runs.
  const most = 21 * 9 * 3;
  const [table] = await store.database.query<{ pages: number }>(
    `select relpages as pages from pg_class where oid = 'sluice.jobs'::regclass`,
  );
  t.ok(table!.pages > most, `reading all of the table would be ${table!.pages} buffers`);
  for (const [name, filter] of Object.entries(filters)) {
    const buffers = await buffersOfPage(store, filter);
    t.ok(buffers <= most, `${name}: ${buffers} buffers`);
  }
  const ofSmall = await buffersOfPage(store, {}, 'small');
  t.ok(ofSmall <= most, `a small tenant beside a large one: ${ofSmall} buffers`);
  const { items } = await listJobs(store.database, { tenant: 'small', filter: {}, before: null, limit: 100 });
  t.equal(items.length, 29);
});

t.test('unsent and succeeded jobs do not raise the cost of listing the jobs in doubt', async (t) => {
  const store = await useClaims(t, { breaks: 'all' });
  const { database } = store;
  const batchId = '01890000-0000-7000-8000-000000000000';
  await store.putUpstream('api');
  await store.addJobs({ count: 1 });
  // Each place has a job with a doubt of its own (0 to 4), and one that inherits a doubt (5 to 9).
  const numbers = 'generate_series(0, 30000) n';
  const id = ascending('n');
  await database.query(
    `insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, idempotency_key, key_source, method,
                              path, inherited_doubt_at)
     select ${id}, 'default', $1, 1, 1, n, 'default', 'api', n, 'given', 'POST', '/x',
            case when n between 5 and 9 then now() end from ${numbers}`,
    [batchId],
  );
  await database.query(
    `insert into sluice.ready_jobs (job_id, lane_id, rank, seq, cost, eligible_at, outcome_unknown)
     select ${id}, 1, 1, n, 1, now(), n < 5 from ${numbers} where n % 5 = 0`,
  );
  await database.query(
    `insert into sluice.parked_jobs (job_id, lane_id, rank, seq, cost, state, outcome_unknown)
     select ${id}, 1, 1, n, 1, (array['scheduled', 'ready'])[n % 5], n < 5 from ${numbers} where n % 5 in (1, 2)`,
  );
  await database.query(
    `insert into sluice.done_jobs (job_id, state, ended_at, calls, outcome_unknown)
     select ${id}, (array['cancelled', 'succeeded'])[n % 5 - 2], now(), n % 5 - 3, n < 5 from ${numbers} where n % 5 > 2`,
  );
  const all = [8, 7, 6, 5, 3, 2, 1, 0];
  const cases: [JobFilter, number[]][] = [
    [{}, all],
    [{ batchId }, all],
    [{ upstream: 'api' }, all],
    [{ states: ['ready'] }, [7, 5, 2, 0]],
    [{ states: ['cancelled'] }, [8, 3]],
  ];
  for (const statistics of ['without', 'with']) {
    if (statistics === 'with') await database.query('analyze');
    for (const [more, expected] of cases) {
      const filter = { ...more, inDoubt: true };
      const { items } = await listJobs(database, { tenant: 'default', filter, before: null, limit: 20 });
      t.strictSame(
        items.map(({ jobId }) => Number(jobId.slice(-6))),
        expected,
      );
      const buffers = await buffersOfPage(store, filter);
      t.ok(buffers < 1_000, `${JSON.stringify(more)} ${statistics} statistics: ${buffers} buffers`);
    }
  }
});
