/**
 * The upgrade from the previous version, without a pause: three replicas are replaced one by one, while jobs wait, run, are due
 * later, lose their answers or wait in a stopped lane. If the new version takes the database over, the old replicas must step
 * back. Otherwise both versions work side by side, and a replica also returns to the old one. The upstreams' books say what became
 * of each job. Then the command line of each release runs against the new service.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BenchDatabase, Stage } from '../../bench/stage.ts';
import type { Replica } from '../../src/cli/demo/replica.ts';
import { selectOldestVersion } from '../../src/db/program-version.ts';
import type { UpstreamProcess } from '../../src/simulator/upstream-process.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import { buildRelease } from '../releases/previous-version.ts';
import { releases } from '../releases/recordings.ts';
import { type BatchAnswer, numberedItems, TestClient, waitFor } from '../support/client.ts';
import { Load } from '../support/load.ts';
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
const refusal = { answer: { status: 401, body: '{"error":"invalid_api_key"}' } };
const takenOver = 'a newer version of Sluice has taken over the database';

export async function upgrade(scene: Scene, { previous, jobs: waiting, restarts }: Options): Promise<void> {
  const { stage } = scene;
  const [old, young] = [join(previous(), 'dist'), stage.dist];
  const target = await stage.createEmptyDatabase('upgrade');
  const places: Place[] = [];
  for (let n = 0; n < replicas; n += 1) places.push(await Place.open(stage, target, old));
  const { client } = places[0]!;
  const upstreams = await declareUpstreams(scene, client);
  const items = numberedItems('waiting', waiting);
  for (let n = 0; n < waiting; n += itemsPerBatch) await client.submit('limited', items.slice(n, n + itemsPerBatch));
  const held = await submitOthers(client);
  const clients = places.map((place) => place.client);
  const load = new Load({ clients, upstream: 'free', prefix: 'load' });
  const limitedLoad = new Load({ clients, upstream: 'limited', prefix: 'more', itemsPerBatch: 15 });
  const keylessLoad = new Load({ clients, upstream: 'keyless', prefix: 'once', itemsPerBatch: 1 });

  let slowestMs = 0;
  let isTakenOver = false;
  const rounds = Math.max(restarts, replicas);
  for (let n = 0; n < rounds; n += 1) {
    await clock.sleep(betweenRestartsMs);
    // The last restart of each replica brings the new version.
    const goesBack = !isTakenOver && n % 2 === 1 && n < rounds - replicas;
    const at = (goesBack ? n - 1 : n) % replicas;
    scene.note(`replica ${at + 1} restarts with the ${goesBack ? 'old' : 'new'} version`);
    const startMs = clock.monotonicMs();
    await places[at]!.restart(goesBack ? old : young);
    slowestMs = Math.max(slowestMs, clock.monotonicMs() - startMs);
    if (n > 0) continue;
    isTakenOver = await refuses(target, old);
    if (isTakenOver) await judgeTakeover(scene, places, () => Place.open(stage, target, old));
    else await judgeSideBySide(scene, places);
  }
  scene.check(
    slowestMs <= longestRestartMs,
    'no restart is held up by the other replicas',
    `at most ${inSeconds(slowestMs)}`,
  );
  await clock.sleep(betweenRestartsMs);
  await Promise.all([load, limitedLoad, keylessLoad].map((each) => each.stop()));

  await upstreams.refusing.unscript();
  const { status } = await client.send('POST', `/v1/batches/${held.batch_id}/resume`);
  scene.check(status === 200, 'the batch that a 401 holds can be resumed', `answered ${status}`);
  const keys = {
    limited: [...keysOf('waiting', waiting), ...limitedLoad.keys],
    refusing: keysOf('held', heldJobs),
    free: [...keysOf('later', laterJobs), ...load.keys],
    keyless: keylessLoad.keys,
  };
  await judge(scene, client, upstreams, keys, (keys.limited.length / perSecond) * 3_000 + 60_000);
  await upstreams.refusing.script(refusal);
  for (const release of releases) judgeCommandLine(scene, release, client);
  for (const place of places) await place.stop();
}

/** Whether the database now refuses the workers of this build. */
async function refuses({ database }: BenchDatabase, dist: string): Promise<boolean> {
  const { entries } = JSON.parse(readFileSync(join(dist, '../drizzle/meta/_journal.json'), 'utf8'));
  // On a busy machine, the first connection can time out.
  const read = () => database.query<{ oldest: number }>(selectOldestVersion).catch(() => []);
  const [row] = await waitFor(read, (rows) => rows.length > 0, 60_000);
  return row!.oldest > entries.length;
}

/** Just after the first new replica has started. */
async function judgeSideBySide(scene: Scene, places: readonly Place[]) {
  const idle = new Set(places.map(({ workerId }) => workerId));
  for (let n = 0; n < 30 && idle.size > 0; n += 1) {
    const { client } = places[n % replicas]!;
    for (const { job_id } of (await client.submit('free', numberedItems(`beside-${n}`, 20))).items) {
      const job = await client.waitForJob(job_id!, 60_000, ({ state }) => state === 'succeeded');
      for (const attempt of job.attempts) idle.delete(attempt.worker_id);
    }
  }
  scene.check(idle.size === 0, 'old and new workers make calls side by side', `${replicas - idle.size} of ${replicas}`);
}

/** Just after the first new replica has started. */
async function judgeTakeover(scene: Scene, [first, ...others]: readonly Place[], startOld: () => Promise<unknown>) {
  const workers = new Set<string>();
  // An old replica calls a single job at once if it can. Larger batches go through a claim.
  const batches = await Promise.all(
    others.flatMap(({ client }, n) =>
      [1, 5].map((size) => client.submit('free', numberedItems(`late-${n}-${size}`, size))),
    ),
  );
  for (const { job_id } of batches.flatMap(({ items }) => items)) {
    const job = await first!.client.waitForJob(job_id!, 60_000, ({ state }) => state === 'succeeded');
    for (const attempt of job.attempts) workers.add(attempt.worker_id);
  }
  const onlyNew = workers.size === 1 && workers.has(first!.workerId!);
  scene.check(onlyNew, 'the new worker does what old replicas accept', `${workers.size} worker made the calls`);

  const counts = async () => others.map(({ lines }) => lines.filter((line) => line.includes(takenOver)).length);
  await waitFor(counts, (all) => !all.includes(0), 30_000).catch(() => undefined);
  const outcome = await startOld().then(
    () => 'it started',
    (error: Error) => error.message.split('\n').at(-1)!.trim(),
  );
  scene.check(outcome.includes(takenOver), 'an old replica refuses to start', outcome);
  await clock.sleep(betweenRestartsMs);
  const logged = await counts();
  scene.check(
    logged.every((count) => count === 1),
    'each old worker logs the takeover once',
    logged.join(', '),
  );
}

function judgeCommandLine(scene: Scene, release: string, { baseUrl }: TestClient): void {
  const main = join(buildRelease(scene.stage.folder, release), 'dist/main.js');
  for (const [upstream, wanted] of [
    ['free', 0],
    ['refusing', 5],
  ] as const) {
    const file = join(scene.stage.folder, `${release}-${upstream}.ndjson`);
    const items = numberedItems(`${release}-${upstream}`, 100).map((item) =>
      JSON.stringify({ ...item, upstream, path: '/charges' }),
    );
    writeFileSync(file, items.join('\n'));
    const { status } = spawnSync(process.execPath, [main, 'submit', file, '--wait', '--url', baseUrl], {
      timeout: 60_000,
    });
    scene.check(
      status === wanted,
      `\`submit --wait\` of ${release} to ${upstream} ends with ${wanted}`,
      `exit code ${status}`,
    );
  }
}

/** A replica that comes back at the same address. */
class Place {
  readonly client: TestClient;
  /** The warnings and errors of its processes. */
  readonly lines: readonly string[];
  readonly #start: (dist: string, port: string) => Promise<Replica>;
  #replica: Replica;

  private constructor(start: (dist: string, port: string) => Promise<Replica>, replica: Replica, lines: string[]) {
    this.#start = start;
    this.#replica = replica;
    this.lines = lines;
    this.client = new TestClient(replica.url);
  }

  static async open(stage: Stage, target: BenchDatabase, dist: string): Promise<Place> {
    const lines: string[] = [];
    const onLine = (line: string) => {
      if (!/"level":(40|50|60)/.test(line)) return;
      lines.push(line);
      console.error(line);
    };
    const start = (dist: string, port: string) => {
      stage.dist = dist;
      return stage.startService(target, { env: { PORT: port }, onLine });
    };
    return new Place(start, await start(dist, '0'), lines);
  }

  get workerId(): string | null {
    return this.#replica.workerId;
  }

  async restart(dist: string): Promise<void> {
    await this.stop();
    this.#replica = await this.#start(dist, new URL(this.#replica.url).port);
  }

  async stop(): Promise<void> {
    await this.#replica.stop(10_000);
  }
}

type Upstreams = Readonly<Record<'limited' | 'free' | 'refusing' | 'keyless', UpstreamProcess>>;

async function declareUpstreams(scene: Scene, client: TestClient): Promise<Upstreams> {
  const limited = await scene.startUpstream(client, 'limited');
  const free = await scene.startUpstream(client, 'free');
  const refusing = await scene.startUpstream(client, 'refusing');
  // It sees the keys, but Sluice may not rely on them, and must never repeat a call.
  const keyless = await scene.startUpstream(client, 'keyless', { on_unknown: 'hold' });
  await keyless.setFaults({ slow: 1, slowMs: faults.slowMs });
  for (const upstream of [limited, free]) await upstream.setFaults(faults);
  await refusing.script(refusal);
  await client.putRateLimit('limited', { limit: perSecond, per: 1, slack_ms: slackMs, upstreams: ['limited'] });
  return { limited, free, refusing, keyless };
}

/** Jobs that are due later, and a batch that a 401 holds. Gives that batch. */
async function submitOthers(client: TestClient): Promise<BatchAnswer> {
  const runAt = new Date(clock.wallMs() + laterMs).toISOString();
  await client.submit(
    'free',
    numberedItems('later', laterJobs).map((item) => ({ ...item, run_at: runAt })),
  );
  const held = await client.submit('refusing', numberedItems('held', heldJobs));
  await client.waitForBatch(held.batch_id, 20_000, ({ held_by }) => Boolean(held_by));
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
  const unfinished = () => countJobs(client, ['ready', 'running', 'scheduled', 'failed']);
  const left = await waitFor(unfinished, (count) => count === 0, withinMs).catch(unfinished);
  scene.check(left === 0, 'no job waits or has failed', left === 0 ? 'none is left' : `at least ${left} do`);
  const held = new Set<string>();
  for await (const job of client.listJobs({ state: 'held' })) held.add(job.idempotency_key);
  const calls = (await upstreams.keyless.log()).summary().replayed;
  const isSafe = calls === 0 && [...held].every((key) => keys.keyless.includes(key));
  scene.check(
    isSafe,
    'a call that must not be repeated is held if it was interrupted',
    `${held.size} held, ${calls} repeated`,
  );
  let [lost, doubles, repeated, all] = [0, 0, 0, 0];
  for (const name of ['limited', 'free', 'refusing', 'keyless'] as const) {
    const log = await upstreams[name].log();
    const effects = log.effectsByKey();
    lost += keys[name].filter((key) => (effects.get(key) ?? 0) === 0 && !held.has(key)).length;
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
