/**
 * Three replicas that take in large batches for 30 s while each claim takes 200 ms, because PostgreSQL is that far away: do
 * jobs under a rate limit go on, and is their rate back 5 s later? The batches go to an upstream without a limit.
 */

import type { RequestLog } from '../../src/simulator/request-log.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { Load } from '../../test/support/load.ts';
import { batches } from '../calls-to-make.ts';
import { inWords } from '../figures.ts';
import { inSeconds, type Options, type Scene } from './scene.ts';

const perSecond = 100;
const distanceMs = 100;
const clientsPerReplica = 3;
const itemsPerBatch = 5_000;
const [settleMs, steadyMs, loadMs, recoveryMs] = [3_000, 8_000, 30_000, 5_000];
/** More than the limit lets through in all of this. */
const limitedJobs = (perSecond * 2 * (settleMs + 2 * steadyMs + loadMs + recoveryMs)) / 1000;
/** Without a call during the load. */
const longestPauseMs = 5_000;
const leastRecovered = 0.9;

export async function overload(scene: Scene, { slots = 256 }: Options): Promise<void> {
  let nowMs = 0;
  const env = { SLUICE_CONCURRENCY: String(slots) };
  const { clients, client } = await scene.startFleet({ replicas: 3, env, distanceMs: () => nowMs });
  const limited = await scene.startUpstream(client, 'limited');
  const bulk = await scene.startUpstream(client, 'bulk');
  await client.putRateLimit('limited', { limit: perSecond, per: 1, upstreams: ['limited'] });
  for (const body of batches('limited', 'limited', limitedJobs)) await client.call('POST', '/v1/batches', { body });
  await clock.sleep(settleMs);
  const marks = [clock.monotonicMs()];
  const mark = async (ms: number) => {
    await clock.sleep(ms);
    marks.push(clock.monotonicMs());
  };
  await mark(steadyMs);

  nowMs = distanceMs;
  const everybody = Array.from({ length: clientsPerReplica }, () => clients).flat();
  const load = new Load({ clients: everybody, upstream: 'bulk', prefix: 'bulk', itemsPerBatch });
  await mark(loadMs);
  nowMs = 0;
  // What has been begun is part of the recovery.
  void load.stop();
  await mark(recoveryMs);
  await mark(steadyMs);

  const log = await limited.log();
  const times = log.requests.map(({ arrivedMs }) => arrivedMs + limited.clockAheadMs);
  const [before, during, , after] = marks.slice(1).map((end, i) => rateBetween(times, marks[i]!, end));
  const pauseMs = longestPause(times, marks[1]!, marks[2]!);
  const refused = load.answers.filter(({ status }) => status !== 202).length;
  scene.note(
    `taken in: ${inWords(load.keys.length)} items; without a limit called: ${inWords(await bulk.count())}; ${refused} of ${load.answers.length} POSTs refused`,
  );
  scene.check(
    pauseMs <= longestPauseMs,
    'jobs under a rate limit go on during the load',
    `${inWords(during!)} calls/s, longest pause ${inSeconds(pauseMs)}`,
  );
  scene.check(
    after! >= leastRecovered * before!,
    '5 s after the load the rate is back',
    `${inWords(after!)} calls/s, before ${inWords(before!)}`,
  );
  checkLimit(scene, log);
}

function rateBetween(times: readonly number[], fromMs: number, untilMs: number): number {
  return (times.filter((time) => time >= fromMs && time < untilMs).length * 1000) / (untilMs - fromMs);
}

function longestPause(times: readonly number[], fromMs: number, untilMs: number): number {
  const between = [fromMs, ...times.filter((time) => time > fromMs && time < untilMs), untilMs];
  return Math.max(...between.slice(1).map((time, i) => time - between[i]!));
}

function checkLimit(scene: Scene, log: RequestLog): void {
  const most = log.maxStartsInAny(1000);
  scene.check(most <= perSecond, 'the limit is not exceeded at the upstream', `at most ${most} in 1 s`);
}
