/**
 * The build under test beside the previous one, run alternately on one machine: calls a second with one lane, with a great many
 * jobs waiting in other lanes, and while a transaction is left open; items taken in a second; the time from POST to call.
 */
import { join } from 'node:path';
import pg from 'pg';
import type { Replica } from '../../src/cli/demo/replica.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { batches } from '../calls-to-make.ts';
import { fillClosedLanes, settleDown } from '../closed-lanes.ts';
import { latencyOf } from '../contender.ts';
import { inWords, percentile, spread } from '../figures.ts';
import { drainOnce, type Run } from '../measure-drain.ts';
import { declareUpstream, postAll, setPaused, submitAll } from '../service-client.ts';
import { plainSluice } from '../sluice-contender.ts';
import type { Stage } from '../stage.ts';
import { type Options, type Scene, waitForCalls } from './scene.ts';

const jobs = 20_000;
/** The first thousands meet code that is not compiled yet. */
const warmUpJobs = 5_000;
const latencyJobs = 200;
const slots = '64';
const leastShare = 0.95;
/** A few milliseconds vary much more between runs than a rate does. */
const maxP50Ratio = 2;

interface Build {
  readonly name: 'old' | 'new';
  readonly dist: string;
}

export async function speed(scene: Scene, { previous, runs = 3, waiting, pinned }: Options): Promise<void> {
  const { stage } = scene;
  const builds = bothBuilds(stage, previous());
  const taken = new Figures(scene, 'items taken in per second');
  const called = new Figures(scene, 'calls per second, one lane');
  const cpu = new Figures(scene, 'processor ms per 1,000 of these jobs, PostgreSQL included');
  const elsewhere = new Figures(scene, 'processors that other programs used meanwhile');
  await alternate(stage, builds, runs, async ({ name }, run) => {
    const { itemsPerSecond, drained } = await intakeAndDrain(stage, `lane_${name}_${run}`);
    taken.add(name, itemsPerSecond);
    called.add(name, drained.rate);
    cpu.add(name, drained.service + drained.postgres);
    elsewhere.add(name, drained.elsewhere);
  });
  taken.judgeRate();
  called.judgeRate();
  cpu.show();
  elsewhere.show();

  const p50 = new Figures(scene, 'ms from POST to call, p50');
  const p99 = new Figures(scene, 'ms from POST to call, p99');
  await alternate(stage, builds, runs, async ({ name }) => {
    const times = await latencyOf(stage, plainSluice, latencyJobs);
    p50.add(name, percentile(times, 50));
    p99.add(name, percentile(times, 99));
  });
  p50.judge(({ ratio }) => ratio <= maxP50Ratio);
  p99.show();

  const behind = new Figures(scene, `calls per second, ${inWords(waiting)} jobs waiting in other lanes`);
  const backlogs = new Map<Build, Backlog>();
  await alternate(
    stage,
    builds,
    1,
    async (build) => void backlogs.set(build, await fillBacklog(stage, build, waiting)),
  );
  await alternate(stage, builds, runs, async (build, run) => {
    behind.add(build.name, await drainBeside(backlogs.get(build)!, `run-${run}`));
  });
  behind.judgeRate();

  const open = new Figures(scene, `calls per second, a transaction left open for ${pinned} s`);
  await alternate(stage, builds, 1, async (build) => {
    open.add(build.name, await drainBesideTransaction(backlogs.get(build)!, pinned));
  });
  open.judgeRate();
}

export function bothBuilds(stage: Stage, previous: string): readonly Build[] {
  return [
    { name: 'old', dist: join(previous, 'dist') },
    { name: 'new', dist: stage.dist },
  ];
}

export async function alternate(
  stage: Stage,
  builds: readonly Build[],
  runs: number,
  work: (build: Build, run: number) => Promise<void>,
): Promise<void> {
  for (let run = 0; run < runs; run += 1) {
    for (const build of builds) {
      stage.dist = build.dist;
      await work(build, run);
    }
  }
}

/** What was measured with both builds; medians count. */
export class Figures {
  readonly #scene: Scene;
  readonly #what: string;
  readonly #values = { old: [] as number[], new: [] as number[] };

  constructor(scene: Scene, what: string) {
    this.#scene = scene;
    this.#what = what;
  }

  add(build: Build['name'], value: number): void {
    this.#values[build].push(value);
  }

  judgeRate(): void {
    this.judge(({ ratio }) => ratio >= leastShare);
  }

  judge(isOk: (figures: { readonly ratio: number; readonly median: number }) => boolean): void {
    const { ratio, median, words } = this.#compare();
    this.#scene.check(isOk({ ratio, median }), this.#what, words);
  }

  /** Without a criterion. */
  show(): void {
    this.#scene.note(`${this.#what}: ${this.#compare().words}`);
  }

  #compare(): { ratio: number; median: number; words: string } {
    const median = spread(this.#values.new).median;
    const ratio = median / spread(this.#values.old).median;
    const all = Object.entries(this.#values).map(([name, values]) => `${name} ${values.map(inWords).join(' ')}`);
    return { ratio, median, words: `new/old ${ratio.toFixed(2)} (${all.join(', ')})` };
  }
}

/** Items are taken in for an upstream that is paused, then jobs for another one are worked off. */
async function intakeAndDrain(stage: Stage, name: string): Promise<{ itemsPerSecond: number; drained: Run }> {
  const target = await stage.createEmptyDatabase(name);
  const upstream = await stage.startUpstream();
  const service = await stage.startService(target, { env: { SLUICE_CONCURRENCY: slots } });
  for (const name of ['api', 'paused']) await declareUpstream(service.url, name, upstream.url);
  await setPaused(service.url, 'paused', true);
  const drain = (label: string, count: number) =>
    drainOnce({ target, service: service.url, servicePid: service.pid, upstream, name: 'api', label, count });
  await drain('warm', warmUpJobs);
  const bodies = batches('paused', 'paused', jobs);
  const startMs = clock.monotonicMs();
  await postAll(service.url, bodies);
  const itemsPerSecond = (jobs * 1000) / (clock.monotonicMs() - startMs);
  const drained = await drain('run', jobs);
  await Promise.all([service.stop(), upstream.close()]);
  await stage.dropDatabase(target);
  return { itemsPerSecond, drained };
}

interface Backlog {
  readonly connectionString: string;
  readonly service: Replica;
  readonly upstream: UpstreamProcess;
}

async function fillBacklog(stage: Stage, { name }: Build, waiting: number): Promise<Backlog> {
  const target = await stage.createEmptyDatabase(`backlog_${name}`);
  const upstream = await stage.startUpstream();
  const service = await stage.startService(target, { env: { SLUICE_CONCURRENCY: slots } });
  await declareUpstream(service.url, 'api', upstream.url);
  await fillClosedLanes(service.url, upstream, waiting);
  await settleDown(target);
  const backlog = { connectionString: target.connectionString, service, upstream };
  await drainBeside(backlog, 'warm');
  return backlog;
}

/** Works off jobs in a lane of their own, and gives the calls per second. */
async function drainBeside({ service, upstream }: Backlog, label: string): Promise<number> {
  await setPaused(service.url, 'api', true);
  const before = await upstream.count();
  await submitAll(service.url, batches('api', label, jobs));
  await setPaused(service.url, 'api', false);
  const arrived = await waitForCalls(upstream, before + jobs, 120_000);
  if (arrived !== before + jobs) throw new Error(`${label}: ${arrived - before} calls for ${jobs} jobs`);
  const calls = (await upstream.log()).requests.slice(before);
  return (jobs * 1000) / (calls.at(-1)!.arrivedMs - calls[0]!.arrivedMs);
}

/** An open transaction keeps PostgreSQL from removing dead rows. Gives the calls per second of the last run. */
async function drainBesideTransaction(backlog: Backlog, seconds: number): Promise<number> {
  const session = new pg.Client({ connectionString: backlog.connectionString });
  await session.connect();
  try {
    await session.query('begin isolation level repeatable read; select pg_current_xact_id()');
    const endMs = clock.monotonicMs() + seconds * 1000;
    for (let run = 0; ; run += 1) {
      const rate = await drainBeside(backlog, `pinned-${run}`);
      if (clock.monotonicMs() >= endMs) return rate;
    }
  } finally {
    await session.end();
  }
}
