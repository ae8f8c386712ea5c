/**
 * Ten batches of new partition keys, one job each, on an empty database: without a limit and under a limit by partition that no
 * key reaches. Beside them, in the same way, as many jobs in a single lane. Another tenant submits single jobs meanwhile.
 * Then new keys arrive steadily for minutes (new-keys.ts).
 */

import { items } from '../../bench/calls-to-make.ts';
import { inWords } from '../../bench/figures.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { newKeys } from './new-keys.ts';
import { inSeconds, type Options, type Scene, tenantClient, waitForCalls } from './scene.ts';
import { SingleJobs, type Waits } from './single-jobs.ts';

const batchCount = 10;
const slots = 64;
const longestPostMs = 2_000;
const longestWaitMs = 1_000;
/** Of the speed of a single lane. */
const leastShare = 0.5;
/** The single lane; at less than 1,000 jobs a second something is broken. */
const longestMsPerJob = 1;

interface Run {
  readonly longestPostMs: number;
  /** Batches that were not accepted. */
  readonly refused: number;
  readonly called: number;
  /** Calls per second, from the first POST on. */
  readonly rate: number;
  readonly waits: Waits;
}

export async function manyKeys(scene: Scene, options: Options): Promise<void> {
  await batchesOfKeys(scene, options);
  await newKeys(scene, options);
}

async function batchesOfKeys(scene: Scene, { keys }: Options): Promise<void> {
  const jobs = batchCount * keys;
  const single = await run(scene, keys, {
    ownKeys: false,
    limit: undefined,
    withinMs: 10_000 + jobs * longestMsPerJob,
  });
  scene.note(`a single lane: ${inWords(single.rate)} calls/s, longest POST ${inSeconds(single.longestPostMs)}`);
  for (const [name, limit] of [
    ['no limit', undefined],
    ['a limit by partition', { limit: 10, per: 1, by_partition: true }],
  ] as const) {
    // By the end it has been too slow in any case.
    const withinMs = 5_000 + (jobs * 1000) / (single.rate * leastShare);
    const { refused, called, rate, waits, ...took } = await run(scene, keys, { ownKeys: true, limit, withinMs });
    const posts = `longest ${inSeconds(took.longestPostMs)}, ${refused} of ${batchCount} refused`;
    scene.check(refused === 0 && took.longestPostMs < longestPostMs, `${name}: each POST takes less than 2 s`, posts);
    scene.check(called >= jobs, `${name}: all jobs are called`, `${called} of ${jobs}`);
    const share = rate / single.rate;
    scene.check(
      called >= jobs && share >= leastShare,
      `${name}: at least half the speed of a single lane`,
      `${inWords(rate)} calls/s, ${share.toFixed(2)} x`,
    );
    scene.check(
      waits.uncalled === 0 && waits.longestMs <= longestWaitMs,
      `${name}: another tenant's single job waits at most 1 s`,
      `longest of ${waits.jobs}: ${inSeconds(waits.longestMs)}, ${waits.uncalled} never called`,
    );
  }
}

interface RunOptions {
  /** Each job has a partition key of its own; else none has any. */
  readonly ownKeys: boolean;
  readonly limit: object | undefined;
  readonly withinMs: number;
}

async function run(scene: Scene, keys: number, { ownKeys, limit, withinMs }: RunOptions): Promise<Run> {
  const fleet = await scene.startFleet({ env: { SLUICE_CONCURRENCY: String(slots) } });
  const upstream = await scene.startUpstream(fleet.client, 'api');
  if (limit !== undefined) await fleet.client.putRateLimit('each', { ...limit, upstreams: ['api'] });
  const submitter = await tenantClient(fleet, 'many');
  const singles = new SingleJobs(await tenantClient(fleet, 'other'), 'api', 500);
  const startMs = clock.monotonicMs();
  const postMs: number[] = [];
  let refused = 0;
  for (let n = 0; n < batchCount && clock.monotonicMs() < startMs + withinMs; n += 1) {
    const own = items(`batch-${n}`, keys).map((item) =>
      ownKeys ? { ...item, partition_key: item.idempotency_key } : item,
    );
    const body = JSON.stringify({ defaults: { upstream: 'api', path: '/charges' }, items: own });
    const sentMs = clock.monotonicMs();
    const answer = await submitter.send('POST', '/v1/batches', { body }).catch(() => undefined);
    postMs.push(clock.monotonicMs() - sentMs);
    if (answer?.status !== 202) refused += 1;
  }
  const jobs = batchCount * keys;
  const leftMs = () => Math.max(0, startMs + withinMs - clock.monotonicMs());
  await waitForCalls(upstream, jobs, leftMs());
  const waits = await singles.stop(upstream, longestWaitMs);
  // The single jobs are among the calls.
  await waitForCalls(upstream, jobs + waits.jobs - waits.uncalled, leftMs());
  const calls = (await upstream.log()).requests.filter(({ path }) => path === '/charges');
  await fleet.stop();
  await upstream.close();
  const lastMs = calls.length === 0 ? clock.monotonicMs() : calls.at(-1)!.arrivedMs + upstream.clockAheadMs;
  return {
    longestPostMs: Math.max(...postMs),
    refused,
    called: calls.length,
    rate: (calls.length * 1000) / (lastMs - startMs),
    waits,
  };
}
