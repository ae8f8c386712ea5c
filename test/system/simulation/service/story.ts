/**
 * Plays a story in a `ServiceWorld`. Its users know only Sluice's HTTP API: an application submits jobs and reads the feed of
 * results, and a person comes whenever Sluice has nothing more to do. This file knows no kind of API, and checks nothing.
 */
import type { Test } from 'tap';
import type { Result } from '../../../../src/clients/library/index.ts';
import { type Clock, systemClock } from '../../../../src/system/clock.ts';
import { createTestApp } from '../../../support/app.ts';
import type { Claims } from '../../../support/claims.ts';
import { createFeedReader } from '../../../support/feed-reader.ts';
import { testLogger } from '../../../support/log.ts';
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
  readonly run: Visit;
}

/** true: the person has left work for later. */
export type Visit = (atS: number, note: (text: string) => void) => Promise<boolean>;

export interface Story {
  readonly seed: number;
  /** The body of each PUT, by its path below `/admin/`. The jobs go to `upstreams/api`. */
  readonly definitions: Readonly<Record<string, object>>;
  readonly jobs: readonly StoryJob[];
  /** The worker stands still during the request with this number, from 1. Without `frozenS`, it is dead. */
  readonly lostLeases?: readonly { readonly request: number; readonly frozenS?: number }[];
  readonly acts?: readonly StoryAct[];
  /** By then, the API has finished each call. */
  readonly personComesAfterS: number;
}

export interface Played {
  /** What the application has read, oldest first for each job. */
  readonly results: readonly (Result & { readonly label: string })[];
  readonly trace: readonly string[];
  /** Why the story has not come to its end. */
  readonly error?: string;
}

export type Service = Awaited<ReturnType<typeof openService>>;

const untilS = 30 * 86_400;
const maxVisits = 20;
const repeatAfterS = 4;
/** A story with so many requests is in a loop. */
const maxRequests = 250;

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
  /** Throws unless the status is 2xx or expected. */
  async function send(tenant: string | null, method: string, url: string, payload?: object, expected: number[] = []) {
    const response = await app.inject({ method, url, payload, headers: tenant ? { 'sluice-tenant': tenant } : {} });
    if (response.statusCode > 299 && !expected.includes(response.statusCode))
      throw new Error(`${method} ${url}: ${response.body}`);
    return response.json();
  }
  return { store, app, send };
}

export async function play(service: Service, story: Story, api: SimulatedApi, visit: Visit): Promise<Played> {
  const { jobs, definitions, acts = [], personComesAfterS } = story;
  const world = await openWorld(service.store, story, api);
  const note = (text: string) => world.note(text);
  const tenants = [...new Set(jobs.map(({ tenant }) => tenant))];
  // By the id of the job, because an erased job has no label.
  const labels = new Map<string, string>();
  for (const tenant of tenants) {
    const own = jobs.filter((job) => job.tenant === tenant);
    for (const atS of new Set(own.map((job) => job.atS))) {
      const items = own.filter((job) => job.atS === atS).map(({ item }) => item);
      world.actAt(atS, `submitted: ${items.map(({ label }) => label)}`, async () => {
        for (const { job_id, index } of await submit(service, tenant, items)) labels.set(job_id, items[index]!.label);
      });
    }
  }
  const results: Played['results'][number][] = [];
  const readers = tenants.map((tenant) => feedReader(service, tenant));
  async function readFeeds() {
    for (const read of readers)
      for (const result of await read()) results.push({ ...result, label: labels.get(result.job_id)! });
  }
  function plan(act: StoryAct): void {
    world.actAt(act.atS, act.what, async () => {
      if (await act.run(act.atS, note)) plan({ ...act, atS: act.atS + repeatAfterS });
    });
  }
  for (const act of acts) plan(act);
  try {
    for (const [path, body] of Object.entries(definitions)) await service.send(null, 'PUT', `/admin/${path}`, body);
    let comesAgain = false;
    for (let visits = 0; visits < maxVisits; visits += 1) {
      const known = results.length;
      await world.run(untilS);
      await readFeeds();
      if (!comesAgain && !results.slice(known).some(({ state }) => state === 'held' || state === 'failed')) break;
      world.actAt(world.nowS + personComesAfterS, 'a person comes', async () => {
        comesAgain = await visit(world.nowS, note);
      });
    }
    return { results, trace: world.trace };
  } catch (error) {
    return { results, trace: world.trace, error: String(error) };
  }
}

async function openWorld(store: Claims, { seed, lostLeases = [] }: Story, api: SimulatedApi): Promise<ServiceWorld> {
  let requests = 0;
  const receive: SimulatedApi['receive'] = (request, ...times) => {
    requests += 1;
    const loss = lostLeases.find((each) => each.request === requests);
    if (loss !== undefined) world.loseLease(loss.frozenS);
    if (requests === maxRequests)
      world.actAt(world.nowS, 'the story ends', () =>
        Promise.reject(new Error(`the jobs have made ${requests} requests`)),
      );
    const { result, tookMs } = api.receive(request, ...times);
    const seen = result.kind === 'answered' ? `${result.answer.status} ${result.answer.excerpt}` : result.kind;
    const key = request.headers['idempotency-key']?.slice(-6);
    world.note(`${request.method} ${request.url} ${key ? `key …${key} ` : ''}${request.body ?? ''} -> ${seen}`);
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
