/**
 * 100 against 100,000 accounts, each with credentials and a size. Two services on two databases take turns, so that a busy machine
 * slows both. Then one worker makes a call for each of the 100,000 accounts, whose credentials together exceed its heap.
 */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { claimJobs } from '../../src/engine/claim/claim-jobs.ts';
import { registerWorker } from '../../src/engine/claim/leases.ts';
import { Vault } from '../../src/engine/credentials/vault.ts';
import { settleJobs } from '../../src/engine/settle/settle-jobs.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { settleRow } from '../../test/support/claims.ts';
import { encryptionEnv } from '../../test/support/oauth-accounts.ts';
import { inWords, spread } from '../figures.ts';
import { type Fleet, inSeconds, type Scene, waitForCalls } from './scene.ts';

const few = 100;
const many = 100_000;
const rowsAtOnce = 5_000;
const rounds = 100;
const slots = 32;
const tokenBytes = 2_000;
const heapMb = 160;
const vault = new Vault([Buffer.from(encryptionEnv.SLUICE_ENCRYPTION_KEYS, 'base64')]);

interface Side extends Fleet {
  readonly accounts: number;
  readonly upstream: UpstreamProcess;
  /** Of the claims that are measured. */
  readonly workerId: string;
}

export async function manyAccounts(scene: Scene): Promise<void> {
  const sides = [await prepare(scene, few), await prepare(scene, many)] as const;
  await compare(scene, 'a PUT of a new account', sides, timeCreation);
  await compare(scene, 'a PUT of new credentials and a new size', sides, timePut);
  await compare(scene, `a claim for ${slots} slots`, sides, timeClaim);
  await callAll(scene, sides[1]);
}

function newCredentials() {
  return { type: 'header', name: 'authorization', value: randomBytes(tokenBytes / 2).toString('hex') };
}

/** A service without a worker, and accounts that have one job each. */
async function prepare(scene: Scene, accounts: number): Promise<Side> {
  const fleet = await scene.startFleet({ env: { ...encryptionEnv, SLUICE_ROLES: 'api' } });
  const { database } = fleet.target;
  const upstream = await scene.startUpstream(fleet.client, 'api', { accounts: 'required' });
  await fleet.client.putRateLimit('each', { limit: 1, per: 1, by_partition: true, upstreams: ['api'] });
  for (let from = 0; from < accounts; from += rowsAtOnce) {
    const keys = Array.from({ length: Math.min(rowsAtOnce, accounts) }, (_, nth) => `a${from + nth}`);
    const sealed = keys.map((key) =>
      vault.seal(JSON.stringify(newCredentials()), { upstream: 'api', partitionKey: key }),
    );
    await database.query(
      `insert into sluice.accounts (upstream, partition_key, limits, credentials_type, credentials)
       select 'api', a.key, '{"each": {"limit": 1000}}', 'header', decode(a.sealed, 'base64') from unnest($1::text[], $2::text[]) a (key, sealed)`,
      [keys, sealed.map((bytes) => bytes.toString('base64'))],
    );
    await submit(fleet, keys);
  }
  const workerId = crypto.randomUUID();
  await registerWorker(database, { workerId, host: 'acceptance', pid: process.pid, concurrency: slots }, 3_600);
  return { ...fleet, accounts, upstream, workerId };
}

async function submit({ client }: Fleet, keys: readonly string[]): Promise<void> {
  const items = keys.map((key) => ({ idempotency_key: crypto.randomUUID(), partition_key: key }));
  const { counts } = await client.submit('api', items);
  if (counts.accepted !== keys.length) throw new Error(`not all items were accepted: ${JSON.stringify(counts)}`);
}

async function compare(
  scene: Scene,
  what: string,
  sides: readonly [Side, Side],
  time: (side: Side, round: number) => Promise<number>,
): Promise<void> {
  const times: number[][] = [[], []];
  for (let round = 0; round < rounds; round += 1) {
    for (const [nth, side] of sides.entries()) times[nth]!.push(await time(side, round));
  }
  const [fewMs, manyMs] = times.map((each) => spread(each).median) as [number, number];
  const figures = `medians of ${rounds}: ${fewMs.toFixed(1)} ms with ${few} accounts, ${manyMs.toFixed(1)} ms with ${inWords(many)}`;
  scene.check(manyMs <= 2 * fewMs, `${what} takes at most twice as long`, figures);
}

async function timeCreation({ client }: Side): Promise<number> {
  const body = { credentials: newCredentials(), limits: { each: { limit: 2000 } } };
  const startMs = clock.monotonicMs();
  await client.call('PUT', '/admin/upstreams/api/accounts/new', { body });
  const tookMs = clock.monotonicMs() - startMs;
  await client.call('DELETE', '/admin/upstreams/api/accounts/new');
  return tookMs;
}

async function timePut({ client, accounts }: Side, round: number): Promise<number> {
  const body = { credentials: newCredentials(), limits: { each: { limit: 2000 } } };
  const startMs = clock.monotonicMs();
  await client.call('PUT', `/admin/upstreams/api/accounts/a${(round * 997) % accounts}`, { body });
  return clock.monotonicMs() - startMs;
}

/** The accounts get new jobs, so that each claim takes one job from each of the same number of lanes. */
async function timeClaim(side: Side): Promise<number> {
  const { workerId, target } = side;
  const startMs = clock.monotonicMs();
  const { jobs } = await claimJobs(target.database, { workerId, slots });
  const tookMs = clock.monotonicMs() - startMs;
  await settleJobs(
    target.database,
    workerId,
    jobs.map((job) => settleRow(job)),
  );
  if (jobs.length === 0) throw new Error('a claim got no job');
  const keys = await target.database.query<{ key: string }>(
    'select partition_key as key from sluice.jobs where id = any ($1)',
    [jobs.map(({ jobId }) => jobId)],
  );
  await submit(
    side,
    keys.map(({ key }) => key),
  );
  return tookMs;
}

async function callAll(scene: Scene, { target, upstream }: Side): Promise<void> {
  const env = { ...encryptionEnv, SLUICE_ROLES: 'worker' };
  const { pid } = await scene.stage.startService(target, { env, nodeFlags: [`--max-old-space-size=${heapMb}`] });
  const startMs = clock.monotonicMs();
  const residentMb: number[] = [];
  let called = 0;
  for (const quarter of [1, 2, 3, 4]) {
    called = await waitForCalls(upstream, (many * quarter) / 4, 120_000);
    residentMb.push(Math.round(Number(execFileSync('ps', ['-o', 'rss=', '-p', String(pid)])) / 1024));
  }
  const took = inSeconds(clock.monotonicMs() - startMs);
  const credentials = `${(many * tokenBytes) / 1e6} MB of credentials`;
  scene.check(
    called >= many,
    `a worker with a heap of ${heapMb} MB calls for all accounts`,
    `${called} calls with ${credentials} in ${took}`,
  );
  scene.check(
    residentMb[3]! <= 1.25 * residentMb[0]!,
    'its memory grows by at most a quarter after the first quarter',
    `${residentMb.join(', ')} MB`,
  );
}
