/**
 * Two replicas with a round trip of 100 ms to PostgreSQL: how fast a lane without a limit drains, and how much of two quotas is
 * used.
 */

import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { batches } from '../calls-to-make.ts';
import { inPercent, inWords } from '../figures.ts';
import { quotaUsed } from './quota-used.ts';
import { type Fleet, type Options, type Scene, waitForCalls } from './scene.ts';

const distanceMs = 50;
const quotas = [
  { name: 'small', limit: 50, per: 1, leastUsed: 0.7, jobs: 1_001 },
  { name: 'large', limit: 500, per: 10, leastUsed: 0.9, jobs: 2_001 },
] as const;
/** At half of a quota the jobs would take 40 s, at less it has failed. */
const quotasWithinMs = 60_000;
const freeJobs = 15_000;
const leastFreeRate = 1_000;

export async function distantDatabase(scene: Scene, { slots }: Options): Promise<void> {
  let nowMs = 0;
  const env = slots === undefined ? {} : { SLUICE_CONCURRENCY: String(slots) };
  const fleet = await scene.startFleet({ replicas: 2, env, distanceMs: () => nowMs });
  const upstreams: UpstreamProcess[] = [];
  for (const { name, limit, per } of quotas) {
    upstreams.push(await scene.startUpstream(fleet.client, name));
    await fleet.client.putRateLimit(name, { limit, per, upstreams: [name] });
  }
  const free = await scene.startUpstream(fleet.client, 'free');
  nowMs = distanceMs;
  await drainFree(scene, fleet, free);
  await Promise.all(quotas.map((quota, i) => useQuota(scene, fleet, upstreams[i]!, quota)));
}

async function useQuota(
  scene: Scene,
  { client }: Fleet,
  upstream: UpstreamProcess,
  { name, limit, per, leastUsed, jobs }: (typeof quotas)[number],
): Promise<void> {
  for (const body of batches(name, name, jobs)) await client.call('POST', '/v1/batches', { body });
  const called = await waitForCalls(upstream, jobs, quotasWithinMs);
  const log = await upstream.log();
  const times = log.requests.map(({ arrivedMs }) => arrivedMs);
  const used = quotaUsed(times, limit, per * 1000) ?? 0;
  const words = `${limit} per ${per} s`;
  scene.check(
    used >= leastUsed,
    `${words} is used to ${inPercent(leastUsed)} or more`,
    `${inPercent(used)}, ${called} of ${jobs} called`,
  );
  const most = log.maxStartsInAny(per * 1000);
  scene.check(most <= limit, `${words} is not exceeded at the upstream`, `at most ${most} in ${per} s`);
}

async function drainFree(scene: Scene, { client }: Fleet, upstream: UpstreamProcess): Promise<void> {
  for (const body of batches('free', 'free', freeJobs, { size: 5_000 }))
    await client.call('POST', '/v1/batches', { body });
  const called = await waitForCalls(upstream, freeJobs, (2 * freeJobs * 1000) / leastFreeRate);
  const { requests } = await upstream.log();
  const spanMs = requests.length < 2 ? 1 : requests.at(-1)!.arrivedMs - requests[0]!.arrivedMs;
  const rate = (requests.length * 1000) / spanMs;
  scene.check(
    called >= freeJobs && rate >= leastFreeRate,
    'a lane without a limit drains at 1,000 calls/s or more',
    `${inWords(rate)} calls/s, ${called} of ${freeJobs} called`,
  );
}
