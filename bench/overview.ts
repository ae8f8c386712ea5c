/**
 * `node --import tsx bench/overview.ts [JOBS ACCOUNTS]`: the time of the overview, of a list of 50 batches and of the snapshot. It
 * compares a million waiting jobs and 100,000 accounts with a thousand of each. A tenth of the accounts is stopped, and each batch
 * has jobs of these. The API runs in this process, without a worker. Exits with 1 if a condition is missing or a read takes over
 * three times as long.
 */
import type { Test } from 'tap';
import type { ListBatchesData, Overview } from '../src/client/api-types.ts';
import type { Database } from '../src/db/database.ts';
import { inTransaction } from '../src/db/transaction.ts';
import { ensureLaneGroups } from '../src/engine/io/definitions/lane-groups.ts';
import { putDefinition } from '../src/features/definitions/manage-definitions.ts';
import { refreshSnapshot } from '../src/features/overview/read-snapshot.ts';
import { createTestApp } from '../test/support/app.ts';
import { newWorker } from '../test/support/claims.ts';
import { definitionDependencies } from '../test/support/definitions.ts';
import { spread } from './figures.ts';
import { onStage, type Stage } from './stage.ts';

const batches = 50;
const maxRatio = 3;

async function fill(database: Database, jobs: number, accounts: number): Promise<void> {
  const deps = definitionDependencies(database);
  await putDefinition(deps, 'upstreams', 'api', { base_url: 'https://api.example.test' });
  await putDefinition(deps, 'rate_limits', 'each', { limit: 10, per: 1, by_partition: true, upstreams: ['api'] });
  await newWorker(database);
  const [group] = await inTransaction(database, (client) =>
    ensureLaneGroups(client, [{ queue: 'default', upstream: 'api' }]),
  );
  const size = jobs / batches;
  const id = (prefix: string, n: string) => `('${prefix}-0000-7000-8000-' || lpad(to_hex(${n}), 12, '0'))::uuid`;
  for (const statement of [
    `insert into sluice.accounts (upstream, partition_key, credentials_type, credentials)
     select 'api', 'account-' || n, 'header', 'x' from generate_series(1, ${accounts}) n`,
    `insert into sluice.lanes (id, group_id, tenant, partition_key, closed_by, opens_at) overriding system value
     select n, ${group}, 'default', 'account-' || n, case when n % 10 = 0 then 'stopped' end, case when n % 10 = 0 then 'infinity' else now() end
       from generate_series(1, ${accounts}) n`,
    `insert into sluice.batches (id, tenant, total, accepted, duplicate, conflict, rejected, upstreams)
     select ${id('0000000b', 'n')}, 'default', ${size}, ${size}, 0, 0, 0, '{api}' from generate_series(0, ${batches - 1}) n`,
    `insert into sluice.jobs (id, tenant, batch_id, item_index, lane_id, rank, seq, queue, upstream, partition_key, idempotency_key,
                              key_source, method, path)
     select ${id('0000000c', 'n')}, 'default', ${id('0000000b', `n / ${size}`)}, n % ${size}, n % ${accounts} + 1, 0, n + 1, 'default', 'api',
            'account-' || n % ${accounts} + 1, 'k' || n, 'given', 'POST', '/x' from generate_series(0, ${jobs - 1}) n`,
    `insert into sluice.ready_jobs (lane_id, rank, seq, job_id, cost, eligible_at)
     select lane_id, rank, seq, id, cost, now() + interval '1 hour' from sluice.jobs order by lane_id, seq`,
    `insert into sluice.stops (lane_id, state, job_id, status, message, at)
     select n, 'stopped', ${id('0000000c', 'n - 1')}, 401, 'Invalid token', now() from generate_series(10, ${accounts}, 10) n`,
    'vacuum (analyze)',
  ]) {
    await database.query(statement);
  }
}

async function prepare(stage: Stage, name: string, jobs: number, accounts: number) {
  const { database } = await stage.createDatabase(name);
  await fill(database, jobs, accounts);
  const { app } = await createTestApp(
    { teardown: (work: () => Promise<void>) => stage.onClose(work) } as Test,
    database,
  );
  const read = async <Body>(path: string): Promise<Body> => {
    const response = await app.inject(path);
    if (response.statusCode !== 200) throw new Error(`${path} answered ${response.statusCode}: ${response.body}`);
    return response.json();
  };
  return {
    snapshot: () => refreshSnapshot(database, null),
    overview: () => read<Overview>('/admin/overview'),
    list: () => read<ListBatchesData>(`/v1/batches?limit=${batches}`),
  };
}

await onStage(15, async (stage) => {
  const [jobs = 1_000_000, accounts = 100_000] = process.argv.slice(2).map(Number);
  const sizes = [await prepare(stage, 'small', 1_000, 1_000), await prepare(stage, 'large', jobs, accounts)];
  for (const [what, runs] of [
    ['snapshot', 5],
    ['overview', 201],
    ['list', 9],
  ] as const) {
    const times: number[][] = [[], []];
    // The sizes take turns, so that other load on the machine slows both alike.
    for (let run = 0; run < 2 * runs; run += 1) {
      const startMs = performance.now();
      await sizes[run % 2]![what]();
      times[run % 2]!.push(performance.now() - startMs);
    }
    const [smallMs, largeMs] = times.map((each) => spread(each).median) as [number, number];
    console.log(
      `${what}: ${smallMs.toFixed(1)} ms and ${largeMs.toFixed(1)} ms, ${(largeMs / smallMs).toFixed(2)} times as long`,
    );
    if (what !== 'snapshot' && largeMs > maxRatio * smallMs) process.exitCode = 1;
  }
  for (const { snapshot, overview, list } of sizes) {
    // No loop renews the snapshot here.
    await snapshot();
    const [{ upstreams, windows, summary }, { items }] = [await overview(), await list()];
    const missing = [...upstreams, ...windows, ...items].filter(({ condition }) => condition == null).length;
    const stopped = items.filter(({ condition }) => condition?.state === 'stopped').length;
    console.log(
      `${summary}\n  ${missing} conditions are missing, and ${stopped} of ${batches} batches are shown as stopped`,
    );
    if (missing > 0 || stopped < batches) process.exitCode = 1;
  }
});
