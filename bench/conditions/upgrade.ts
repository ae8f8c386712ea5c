/**
 * From the previous version to this one without a pause, and back again: three replicas are restarted in any order, each
 * time as the old or the new version, while jobs wait, run, are due later and lose their answers. On the way there, a 401 also
 * holds some. The upstreams' books say what became of each job.
 */
import { join } from 'node:path';
import type { Replica } from '../../src/cli/demo/replica.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { type BatchAnswer, numberedItems, TestClient, waitFor } from '../../test/support/client.ts';
import { Load } from '../../test/support/load.ts';
import type { BenchDatabase, Stage } from '../stage.ts';
import { countJobs, inSeconds, type Options, type Scene } from './scene.ts';

const replicas = 3;
const itemsPerBatch = 5_000;
const perSecond = 400;
/** Of the limit: processes that start make the machine busy. */
const slackMs = 250;
const [laterJobs, heldJobs] = [200, 50];
const laterMs = 10_000;
/** Calls are under way whenever a replica stops, and some have their effect while the answer is lost. */
const faults = { slow: 0.1, slowMs: [200, 1_500], cut: 0.05 } as const;
const betweenRestartsMs = 3_000;
/** A migration that deadlocks with the other replicas takes minutes. */
const longestRestartMs = 60_000;

export async function upgrade(scene: Scene, { previous, jobs, restarts }: Options): Promise<void> {
  const [old, young] = [join(previous(), 'dist'), scene.stage.dist];
  await rehearse(scene, { name: 'upgrade', from: old, to: young, waiting: jobs, restarts });
  await rehearse(scene, { name: 'way_back', from: young, to: old, waiting: jobs, restarts });
}

interface Way {
  readonly name: string;
  /** Folders of the builds. */
  readonly from: string;
  readonly to: string;
  /** Jobs that wait when the first replica is restarted. */
  readonly waiting: number;
  readonly restarts: number;
}

async function rehearse(scene: Scene, { name, from, to, waiting, restarts }: Way): Promise<void> {
  scene.note(`${name}: from ${from} to ${to}`);
  const { stage } = scene;
  const target = await stage.createEmptyDatabase(name);
  const places: Place[] = [];
  for (let n = 0; n < replicas; n += 1) places.push(await Place.open(stage, target, from));
  const { client } = places[0]!;
  const upstreams = await declareUpstreams(scene, client);
  const items = numberedItems('waiting', waiting);
  for (let n = 0; n < waiting; n += itemsPerBatch) await client.submit('limited', items.slice(n, n + itemsPerBatch));
  const held = await submitOthers(client);
  const load = new Load({ clients: places.map((place) => place.client), upstream: 'free', prefix: 'load' });

  // The first two restarts start each version beside the other. Then in any order, but in the end each has the other version.
  const last = shuffled(places);
  let slowestMs = 0;
  for (let n = 0; n < restarts; n += 1) {
    await clock.sleep(betweenRestartsMs);
    const final = last[n - (restarts - replicas)];
    const place = final ?? places[n < 2 ? n : Math.floor(Math.random() * replicas)]!;
    const version = final !== undefined || (n < 2 ? n === 0 : Math.random() < 0.5) ? to : from;
    scene.note(`replica ${places.indexOf(place) + 1} restarts, ${version === to ? 'after' : 'before'} the change`);
    const startMs = clock.monotonicMs();
    await place.restart(version);
    slowestMs = Math.max(slowestMs, clock.monotonicMs() - startMs);
  }
  scene.check(
    slowestMs <= longestRestartMs,
    'no restart is held up by the other replicas',
    `at most ${inSeconds(slowestMs)}`,
  );
  await clock.sleep(betweenRestartsMs);
  await load.stop();

  await upstreams.refusing.unscript();
  // The previous version does not know stopped lanes. This opens them there, too.
  for (const action of ['pause', 'resume']) await client.call('POST', `/admin/upstreams/refusing/${action}`);
  const { status } = await client.send('POST', `/v1/batches/${held.batch_id}/resume`);
  scene.check(status === 200, 'the batch that a 401 holds can be resumed', `answered ${status}`);
  const keys = {
    limited: keysOf('waiting', waiting),
    refusing: keysOf('held', heldJobs),
    free: [...keysOf('later', laterJobs), ...load.keys],
  };
  await judge(scene, client, upstreams, keys, (waiting / perSecond) * 3_000 + 60_000);
  for (const place of places) await place.stop();
}

function shuffled<T>(items: readonly T[]): T[] {
  return items
    .map((item) => ({ item, place: Math.random() }))
    .sort((a, b) => a.place - b.place)
    .map(({ item }) => item);
}

/** A replica that comes back at the same address. */
class Place {
  readonly client: TestClient;
  readonly #start: (dist: string, port: string) => Promise<Replica>;
  #replica: Replica;

  private constructor(start: (dist: string, port: string) => Promise<Replica>, replica: Replica) {
    this.#start = start;
    this.#replica = replica;
    this.client = new TestClient(replica.url);
  }

  static async open(stage: Stage, target: BenchDatabase, dist: string): Promise<Place> {
    const start = (dist: string, port: string) => {
      stage.dist = dist;
      return stage.startService(target, { env: { PORT: port } });
    };
    return new Place(start, await start(dist, '0'));
  }

  async restart(dist: string): Promise<void> {
    await this.stop();
    this.#replica = await this.#start(dist, new URL(this.#replica.url).port);
  }

  async stop(): Promise<void> {
    await this.#replica.stop(10_000);
  }
}

type Upstreams = Readonly<Record<'limited' | 'free' | 'refusing', UpstreamProcess>>;

async function declareUpstreams(scene: Scene, client: TestClient): Promise<Upstreams> {
  const limited = await scene.startUpstream(client, 'limited');
  const free = await scene.startUpstream(client, 'free');
  const refusing = await scene.startUpstream(client, 'refusing');
  for (const upstream of [limited, free]) await upstream.setFaults(faults);
  await refusing.script({ answer: { status: 401, body: '{"error":"invalid_api_key"}' } });
  await client.putRateLimit('limited', { limit: perSecond, per: 1, slack_ms: slackMs, upstreams: ['limited'] });
  return { limited, free, refusing };
}

/** Jobs that are due later, and a batch that a 401 holds. Gives that batch. */
async function submitOthers(client: TestClient): Promise<BatchAnswer> {
  const runAt = new Date(clock.wallMs() + laterMs).toISOString();
  await client.submit(
    'free',
    numberedItems('later', laterJobs).map((item) => ({ ...item, run_at: runAt })),
  );
  const held = await client.submit('refusing', numberedItems('held', heldJobs));
  await client.waitForBatch(held.batch_id, 20_000, ({ jobs, held_by }) => jobs.held === heldJobs || Boolean(held_by));
  return held;
}

const keysOf = (prefix: string, count: number) => numberedItems(prefix, count).map((item) => item.idempotency_key);

async function judge(
  scene: Scene,
  client: TestClient,
  upstreams: Upstreams,
  keys: Readonly<Record<keyof Upstreams, readonly string[]>>,
  withinMs: number,
): Promise<void> {
  const unfinished = () => countJobs(client, ['ready', 'running', 'scheduled', 'held', 'failed']);
  const left = await waitFor(unfinished, (count) => count === 0, withinMs).catch(unfinished);
  scene.check(left === 0, 'every job has succeeded', left === 0 ? 'none is left' : `at least ${left} have not`);
  let [lost, doubles, repeated, all] = [0, 0, 0, 0];
  for (const name of ['limited', 'free', 'refusing'] as const) {
    const log = await upstreams[name].log();
    const effects = log.effectsByKey();
    lost += keys[name].filter((key) => (effects.get(key) ?? 0) === 0).length;
    all += keys[name].length;
    doubles += log.doubles().length;
    repeated += log.summary().replayed;
    if (name !== 'limited') continue;
    const most = log.maxStartsInAny(1000);
    scene.check(
      most <= perSecond,
      'the limit is not exceeded at the upstream',
      `at most ${most} of ${perSecond} in 1 s`,
    );
  }
  scene.check(lost === 0, 'no job is lost', `${lost} of ${all}`);
  scene.check(doubles === 0, 'no job is done twice', `${doubles}; ${repeated} calls were repeated under their key`);
}
