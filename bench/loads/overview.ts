/**
 * The blocks that one snapshot of the overview touches, with 1,000 tenants of which ten are busy. This checkout and the
 * previous release each have their own database, with the same jobs. Each row adds its jobs to those of the rows before.
 */
import { join } from 'node:path';
import type { Database } from '../../src/db/database.ts';
import { TestClient } from '../../test/support/client.ts';
import { endReadyJobs } from '../../test/support/end-ready-jobs.ts';
import { adminKey, type Options, type Scene } from './scene.ts';

const tenants = 1_000;
const busyTenants = 10;
/** The jobs that one statement adds. */
const piece = 50_000;

interface Row {
  readonly name: string;
  readonly state: 'ready' | 'failed' | 'held';
  readonly tenants: number;
  readonly jobs: number;
  /** The jobs ended yesterday. */
  readonly isOld?: boolean;
}

const rows: readonly Row[] = [
  { name: 'each tenant has an old failure', state: 'failed', tenants, jobs: tenants, isOld: true },
  { name: 'ten have 30,000 waiting jobs', state: 'ready', tenants: busyTenants, jobs: 30_000 },
  { name: 'ten have a million failed jobs', state: 'failed', tenants: busyTenants, jobs: 1_000_000 },
  { name: 'each tenant has a new failure', state: 'failed', tenants, jobs: tenants },
  { name: 'ten have 50,000 held jobs', state: 'held', tenants: busyTenants, jobs: 50_000 },
];

/** A database, and the schema with the functions of the build that has created it. */
interface Installed {
  readonly database: Database;
  readonly schema: string;
}

export async function overview(scene: Scene, options: Options): Promise<void> {
  const ofOwn = await install(scene, 'overview', scene.stage.dist);
  const ofPrevious = await install(scene, 'overview_previous', join(options.previous(), 'dist'));
  for (const row of rows) {
    await Promise.all([addRow(ofOwn, row), addRow(ofPrevious, row)]);
    const [own, previous] = [await countBlocks(ofOwn), await countBlocks(ofPrevious)];
    scene.check(
      own <= 1.5 * previous,
      `${row.name}: at most 1.5 times the blocks of the previous release`,
      `${own} and ${previous}, ${(own / previous).toFixed(2)}`,
    );
  }
}

/** Creates a database with a lane for each tenant. No service keeps running. */
async function install({ stage }: Scene, name: string, dist: string): Promise<Installed> {
  const target = await stage.createEmptyDatabase(name);
  const { database } = target;
  const service = await stage.startService(target, { dist, env: { SLUICE_ADMIN_KEY: adminKey, SLUICE_ROLES: 'api' } });
  await new TestClient(service.url, adminKey).putUpstream('api', 'http://127.0.0.1:9');
  await service.stop();
  await database.query(`
    with made as (insert into sluice.lane_groups (queue, upstream) values ('default', 'api') returning id)
    insert into sluice.lanes (group_id, tenant, partition_key, closed_by, opens_at)
    select id, 'team-' || n, '', case when n >= ${busyTenants} then 'empty' end,
           case when n >= ${busyTenants} then 'infinity' else now() end
      from made, generate_series(0, ${tenants - 1}) n`);
  const [functions] = await database.query<{ name: string }>('select name from sluice.function_schemas');
  return { database, schema: functions!.name };
}

async function addRow({ database, schema }: Installed, row: Row): Promise<void> {
  for (let added = 0; added < row.jobs; added += piece) {
    await addReadyJobs(database, row.tenants, Math.min(piece, row.jobs - added));
    if (row.state !== 'ready') await endReadyJobs(database, row.state, schema);
  }
  if (row.isOld) await database.query(`update sluice.done_jobs set ended_at = ended_at - interval '1 day'`);
  await database.query('vacuum analyze');
}

/** The tenants take turns, so that no page has the jobs of only one. Ids ascend, as those of the intake do. */
async function addReadyJobs(database: Database, ofTenants: number, jobs: number): Promise<void> {
  await database.query(
    `with numbered as materialized (select nextval('sluice.job_seq') as seq from generate_series(1, $2::int)),
     added as (
       insert into sluice.jobs (id, tenant, batch_id, lane_id, rank, seq, queue, upstream, idempotency_key, key_source,
                                method, path)
       select lpad(to_hex(n.seq), 32, '0')::uuid, l.tenant, lpad(to_hex(l.id), 32, '0')::uuid, l.id, 0, n.seq, 'default',
              'api', 'k' || n.seq, 'given', 'POST', '/x'
         from numbered n join sluice.lanes l on l.tenant = 'team-' || n.seq % $1::int order by n.seq
       returning id, lane_id, seq)
     insert into sluice.ready_jobs (lane_id, rank, seq, job_id, cost, eligible_at)
     select lane_id, 0, seq, id, 1, now() from added`,
    [ofTenants, jobs],
  );
}

/** Of a second run in the same session, which has its plans already. */
async function countBlocks({ database, schema }: Installed): Promise<number> {
  const explain = `explain (analyze, buffers, format json) select ${schema}.take_snapshot(now())`;
  await database.query(explain);
  const [row] = await database.query<{ 'QUERY PLAN': [{ Plan: Record<string, number> }] }>(explain);
  const { Plan: plan } = row!['QUERY PLAN'][0];
  return plan['Shared Hit Blocks']! + plan['Shared Read Blocks']!;
}
