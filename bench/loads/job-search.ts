/**
 * Compares pages of jobs among 20,000 and 200,000 one-item batches of three tenants, and measures what their indexes cost the intake
 * and the drain. Costs are buffers and bytes of WAL, which other programs on the machine do not change.
 */
import { claimJobs } from '../../src/engine/io/claim/claim-jobs.ts';
import { settleJobs } from '../../src/engine/io/settle/settle-jobs.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { newWorker, settleRow } from '../../test/support/claims.ts';
import { multiplyBatches } from '../../test/support/multiply-batches.ts';
import { refused } from '../../test/support/ordered-jobs.ts';
import { inWords } from '../figures.ts';
import { countStatements, statementCosts } from '../statement-costs.ts';
import { adminKey, type Fleet, type Options, type Scene, tenantClient } from './scene.ts';

const hoursAgo = (hours: number) => new Date(clock.wallMs() - hours * 3_600_000).toISOString();
const yesterday = `since=${hoursAgo(36)}&until=${hoursAgo(12)}`;
const searches = {
  'one ordering key': 'ordering_key=old-3-7',
  'an unknown ordering key': 'ordering_key=none',
  "yesterday's 422s": `status=422&${yesterday}`,
  yesterday,
  'an empty period': `until=${hoursAgo(48)}`,
  'an error that never came': 'status=418',
  'a success that never came': 'status=204',
  'one account': 'partition_key=account-1',
  'an unknown account': 'partition_key=none',
  'an unknown path': 'path_contains=/none',
  'the 422s of an unknown account': 'status=422&partition_key=none',
};

/** `--rows` chooses `pages`, `writes` or `batches`. */
export async function jobSearch(scene: Scene, { rows = 'pages,writes,batches' }: Options): Promise<void> {
  if (rows.includes('batches')) await measureBatches(scene);
  if (rows.includes('writes'))
    compare(scene, await measureWrites(scene, false), await measureWrites(scene, true), 1.05);
  if (!rows.includes('pages')) return;
  const fleet = await start(scene);
  compare(scene, await measurePages(fleet, 'old', 20_000), await measurePages(fleet, 'new', 180_000), 2);
}

function compare(scene: Scene, first: Map<string, number>, second: Map<string, number>, factor: number): void {
  for (const [name, cost] of second) {
    const base = first.get(name)!;
    scene.check(cost <= factor * base, `${name}, at most ${factor} times`, `${inWords(base)} and ${inWords(cost)}`);
  }
}

async function start(scene: Scene): Promise<Fleet> {
  const fleet = await scene.startFleet({ env: { SLUICE_ROLES: 'api' } });
  await scene.startUpstream(fleet.client, 'api');
  return fleet;
}

/** Adds jobs first. The old ones are from yesterday. */
async function measurePages(fleet: Fleet, age: 'old' | 'new', jobs: number) {
  const { database } = fleet.target;
  const clients = [fleet.client, await tenantClient(fleet, 'b'), await tenantClient(fleet, 'c')];
  const ids: string[] = [];
  for (let n = 0; n < 50; n += 1) {
    const item = { idempotency_key: `${age}-${n}`, ordering_key: `${age}-${n}`, partition_key: `account-${n % 5}` };
    ids.push((await clients[n % 3]!.submit('api', [item])).batch_id);
  }
  await drain(fleet, ids.length);
  for (const table of age === 'old' ? ['batches', 'jobs'] : []) {
    await database.query(`update sluice.${table} set created_at = $1`, [hoursAgo(24)]);
  }
  await multiplyBatches(database, ids, jobs / ids.length - 1);
  await database.query('analyze sluice.batches, sluice.jobs, sluice.attempts, sluice.done_jobs');
  const costs = new Map<string, number>();
  for (const [name, query] of Object.entries(searches)) {
    costs.set(`buffers for ${name}`, (await costOfPage(fleet, `/v1/jobs?limit=50&${query}`)).buffers);
  }
  return costs;
}

async function measureWrites(scene: Scene, hasIndexes: boolean) {
  const fleet = await start(scene);
  if (!hasIndexes) await fleet.target.database.query('drop index sluice.jobs_ordering_key, sluice.attempts_status');
  const costs = new Map<string, number>();
  for (const kind of ['plain', 'ordered']) {
    const items = Array.from({ length: 3_000 }, (_, n) => ({
      idempotency_key: `${kind}-${n}`,
      body: { email: `customer-${n}@example.com` },
      ...(kind === 'ordered' && { ordering_key: `customer-${n}` }),
    }));
    const steps = { intake: () => fleet.client.submit('api', items), drain: () => drain(fleet, items.length) };
    for (const [step, work] of Object.entries(steps)) {
      const { buffers, walBytes } = await costOf(fleet, work);
      costs.set(`buffers of the ${kind} ${step}`, buffers).set(`WAL of the ${kind} ${step}`, walBytes);
    }
  }
  await fleet.stop();
  return costs;
}

async function measureBatches(scene: Scene): Promise<void> {
  const fleet = await start(scene);
  const { batch_id } = await fleet.client.submit('api', [{ idempotency_key: 'a', ordering_key: 'a' }]);
  await multiplyBatches(fleet.target.database, [batch_id], 1_999);
  await newWorker(fleet.target.database);
  const { buffers, ms } = await costOfPage(fleet, '/v1/batches?limit=50');
  scene.note(`50 of 2,000 waiting one-item batches: ${inWords(buffers)} buffers, ${inWords(ms)} ms in PostgreSQL`);
  await fleet.stop();
}

/** One job in ten gets a 422. */
async function drain({ target: { database } }: Fleet, count: number): Promise<void> {
  const workerId = await newWorker(database);
  for (let left = count; left > 0; ) {
    const { jobs, more } = await claimJobs(database, { workerId, slots: 100 });
    if (jobs.length === 0 && !more) throw new Error('the claim has found no job');
    const rows = jobs.map((job) => settleRow(job, job.idempotencyKey.endsWith('0') ? refused : {}));
    await settleJobs(database, workerId, rows);
    left -= jobs.length;
  }
}

/** Of the second request, because the first makes the plans. */
async function costOfPage(fleet: Fleet, path: string) {
  const read = async () => {
    const response = await fetch(fleet.client.baseUrl + path, { headers: { authorization: `Bearer ${adminKey}` } });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${text}`);
  };
  await read();
  return costOf(fleet, read);
}

async function costOf({ target }: Fleet, work: () => Promise<unknown>) {
  await countStatements(target);
  await work();
  const all = await statementCosts(target);
  const sum = (field: 'buffers' | 'walBytes' | 'ms') => all.reduce((total, each) => total + each[field], 0);
  return { buffers: sum('buffers'), walBytes: sum('walBytes'), ms: sum('ms') };
}
