/**
 * Plays a story in a `ServiceWorld`. Its users know only Sluice's HTTP API: an application submits jobs and reads the feed of
 * results, and a person comes whenever Sluice has nothing more to do. This file knows no kind of API, and checks nothing.
 */
import type { Test } from 'tap';
import type { Result } from '../../../../src/client/index.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { createTestApp } from '../../../support/app.ts';
import type { Claims } from '../../../support/claims.ts';
import { createFeedReader } from '../../../support/feed-reader.ts';
import { testLogger } from '../../../support/log.ts';
import { cancelAndRetry, type Person } from './person.ts';
import { ServiceWorld, type SimulatedApi, vault } from './world.ts';

export interface StoryJob {
  readonly atS: number;
  readonly tenant: string;
  /** Its `label` is unique in the story. */
  readonly item: Readonly<Record<string, unknown>> & { readonly label: string };
}

export interface StoryAct {
  readonly atS: number;
  readonly what: string;
  /** true: the user repeats it a second later. */
  run(): Promise<boolean>;
}

export interface Story {
  readonly seed: number;
  /** The body of each PUT, by its path below `/admin/`. The jobs go to `upstreams/api`. */
  readonly definitions: Readonly<Record<string, object>>;
  readonly jobs: readonly StoryJob[];
  /** The worker stands still during the request with this number, from 1. Without `frozenS`, it is dead. */
  readonly lostLeases?: readonly { readonly request: number; readonly frozenS?: number }[];
  /** When the person cancels the scheduled jobs by mistake, and retries them. */
  readonly cancelsAtS?: readonly number[];
  readonly acts?: readonly StoryAct[];
  /** By then, the API has finished each call. Default: 300. */
  readonly personComesAfterS?: number;
}

export interface Played {
  /** The results that the application has read for each label, oldest first. */
  readonly results: ReadonlyMap<string, readonly Result[]>;
  readonly trace: readonly string[];
  /** Sluice's time at second 0. */
  readonly beginMs: number;
}

export type Service = Awaited<ReturnType<typeof openService>>;

const untilS = 30 * 86_400;
const maxVisits = 20;

let nowMs = 0;
/** No pause takes real time. The clock leaps, so that no read pauses for another tenant. A sleep with a signal is a timeout. */
const clock: Clock = {
  ...systemClock,
  monotonicMs() {
    nowMs += 2_000;
    return nowMs;
  },
  sleep: (ms, signal) => systemClock.sleep(signal ? ms : 0, signal),
};

/** One service plays all stories. */
export async function openService(t: Pick<Test, 'teardown'>, store: Claims) {
  const { database } = store;
  const { app } = await createTestApp(t as Test, database, { vault, clock, logger: testLogger() });
  /** Throws unless the status is 2xx. */
  async function send(tenant: string | null, method: string, url: string, payload?: object) {
    const response = await app.inject({ method, url, payload, headers: tenant ? { 'sluice-tenant': tenant } : {} });
    if (response.statusCode > 299) throw new Error(`${method} ${url}: ${response.body}`);
    return response.json();
  }
  return { store, app, send };
}

export async function play(service: Service, story: Story, api: SimulatedApi, person: Person): Promise<Played> {
  const { jobs, cancelsAtS = [], acts = [], personComesAfterS = 300 } = story;
  const definitions = { 'queues/default': {}, ...story.definitions };
  const tenants = [...new Set(jobs.map(({ tenant }) => tenant))];
  const world = await openWorld(service.store, story, api);
  for (const [path, body] of Object.entries(definitions)) await service.send(null, 'PUT', `/admin/${path}`, body);
  // By the id of the job, because an erased job has no label.
  const labels = new Map<string, string>();
  for (const tenant of tenants) {
    const own = jobs.filter((job) => job.tenant === tenant);
    for (const atS of new Set(own.map((job) => job.atS))) {
      const items = own
        .filter((job) => job.atS === atS)
        .map(({ item }) => ({ ...item, metadata: { label: item.label } }));
      world.actAt(atS, `submitted: ${items.map(({ label }) => label)}`, async () => {
        for (const { job_id, index } of await submit(service, tenant, items)) labels.set(job_id, items[index]!.label);
      });
    }
    for (const atS of cancelsAtS)
      world.actAt(atS, `${tenant} cancels and retries`, () => cancelAndRetry(service, tenant));
  }
  for (const act of acts) plan(world, act);
  const results = new Map(jobs.map(({ item }) => [item.label, [] as Result[]]));
  const readers = tenants.map((tenant) => feedReader(service, tenant));
  let comesAgain = false;
  for (let visits = 0; visits < maxVisits; visits += 1) {
    await world.run(untilS);
    const news: Result[] = [];
    for (const read of readers) news.push(...(await read()));
    for (const result of news) results.get(labels.get(result.job_id)!)!.push(result);
    if (!comesAgain && !news.some(({ state }) => state === 'held' || state === 'failed')) break;
    world.actAt(world.nowS + personComesAfterS, 'a person comes', async () => {
      comesAgain = (await person((text) => world.note(text))) === true;
    });
  }
  return { results, trace: world.trace, beginMs: world.beginMs };
}

function plan(world: ServiceWorld, act: StoryAct): void {
  world.actAt(act.atS, act.what, async () => {
    if (await act.run()) plan(world, { ...act, atS: act.atS + 1 });
  });
}

async function openWorld(store: Claims, { seed, lostLeases = [] }: Story, api: SimulatedApi): Promise<ServiceWorld> {
  let requests = 0;
  const receive: SimulatedApi['receive'] = (request, ...times) => {
    requests += 1;
    const loss = lostLeases.find((each) => each.request === requests);
    if (loss !== undefined) world.loseLease(loss.frozenS);
    const { result, tookMs } = api.receive(request, ...times);
    const seen = result.kind === 'answered' ? `${result.answer.status} ${result.answer.excerpt}` : result.kind;
    world.note(`${request.method} ${request.url} ${request.body ?? ''} -> ${seen}`);
    return { result, tookMs };
  };
  const world = await ServiceWorld.open(store, { receive }, seed);
  return world;
}

async function submit({ send }: Service, tenant: string, items: readonly object[]) {
  const batch = await send(tenant, 'POST', '/v1/batches', { defaults: { upstream: 'api' }, items });
  if (batch.counts.accepted !== items.length) throw new Error(`not all were accepted: ${JSON.stringify(batch.items)}`);
  return batch.items;
}

function feedReader({ send }: Service, tenant: string): () => Promise<Result[] | 'gone'> {
  return createFeedReader(
    { get: async (url) => ({ status: 200, headers: {}, body: await send(tenant, 'GET', url) }) },
    '',
  );
}
