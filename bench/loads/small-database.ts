/**
 * The memory and processor time that Sluice needs, with the README's definitions. Each side of a row gets a new PostgreSQL
 * server and new replicas. All sides run at the same time, so that the machine is equally fast for them.
 */
import { randomUUID } from 'node:crypto';
import { once, setMaxListeners } from 'node:events';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems, TestClient } from '../../test/support/client.ts';
import { startPgBouncer } from '../../test/system/real/pgbouncer.ts';
import { items } from '../calls-to-make.ts';
import { inWords } from '../figures.ts';
import { limitToPartOfCore } from '../part-of-core.ts';
import { startPeer } from '../peer-process.ts';
import { missingPackages } from '../peers.ts';
import { Stage } from '../stage.ts';
import { startPolling } from './polling-clients.ts';
import { adminKey, type Options, Scene, waitForCalls } from './scene.ts';
import { type Metered, measureServer } from './server-meter.ts';
import { findRow, printCells, printHeader, type Sample } from './side-by-side.ts';

interface Case {
  readonly name: string;
  readonly seconds: number;
  readonly replicas: number;
  /** The limit of each upstream. Default: no limit, and no even pace. */
  readonly perMinute?: number;
  /** Each client polls a batch, and submits another after its conclusion. */
  readonly batches?: { readonly clients: number; readonly items: number };
  /** One batch outlasts the row, and its first calls are a warm-up. */
  readonly hasBacklog?: boolean;
  /** Adds bursts of events for a second upstream, failing calls, and an admin who reads the overview. */
  readonly burstEveryMs?: number;
  readonly isPooled?: boolean;
  readonly coreShare?: number;
  readonly hasPeer?: boolean;
}

interface Site extends Metered {
  readonly stage: Stage;
}

interface Side {
  readonly pids: readonly number[];
  submitWork(): Promise<void>;
  /** Resolves with the clients' figures after the signal. */
  runClients?(signal: AbortSignal): Promise<Sample>;
}

const ordinary = { seconds: 300, replicas: 2, perMinute: 600, batches: { clients: 1, items: 200 }, burstEveryMs: 5000 };
const healthy = { seconds: 60, replicas: 1, perMinute: 600, hasBacklog: true };
const cases: readonly Case[] = [
  { name: 'ordinary', ...ordinary },
  { name: 'pgbouncer', ...ordinary, isPooled: true },
  { name: 'rare-bursts', ...ordinary, burstEveryMs: 15_000 },
  { name: 'healthy-600', ...healthy, hasPeer: true },
  { name: 'healthy-100', ...healthy, hasPeer: true, perMinute: 100 },
  { name: 'tenth-core', ...healthy, hasPeer: true, coreShare: 0.1, batches: { clients: 1, items: 20 } },
  { name: 'quarter-core', ...healthy, coreShare: 0.25, batches: { clients: 20, items: 20 } },
  { name: 'idle', seconds: 60, replicas: 1 },
  { name: 'bulk', seconds: 30, replicas: 1, batches: { clients: 3, items: 5000 } },
];

const warmUpCalls = 60;
const eventClients = 16;
const pauseMs = 1000;
const overviewEveryMs = 5000;

export async function smallDatabase(scene: Scene, { rows, beside, seconds }: Options): Promise<void> {
  const chosen = rows?.split(',').map((name) => findRow(cases, name)) ?? cases;
  const missing = missingPackages();
  if (missing !== undefined && chosen.some(({ hasPeer }) => hasPeer)) scene.note(`For the peer, ${missing}.`);
  printHeader(['row', 'figure', 'this build', 'other build', 'ratio', 'pg-boss with Bottleneck', 'ratio']);
  for (const row of chosen) {
    const each = { ...row, seconds: seconds ?? row.seconds };
    const starts = new Map([['own', (site: Site) => startSluice(site, each, scene.stage.dist)]]);
    if (beside !== undefined) starts.set('other', (site) => startSluice(site, each, beside));
    if (each.hasPeer && missing === undefined) starts.set('peer', (site) => startPgBoss(site, each));
    const samples = await measureRow(scene, each, starts);
    for (const [label, own] of Object.entries(samples.own!)) {
      const others = [samples.other?.[label], samples.peer?.[label]];
      const cells = others.flatMap((other) => [
        other === undefined ? '-' : inWords(other),
        other ? inWords(own / other) : '-',
      ]);
      printCells([each.name, label, inWords(own), ...cells]);
    }
  }
}

async function measureRow(
  scene: Scene,
  each: Case,
  starts: ReadonlyMap<string, (site: Site) => Promise<Side>>,
): Promise<Record<string, Sample>> {
  const sides = await Promise.all(
    [...starts].map(async ([name, start]) => {
      const site = await openSite(scene);
      return { name, site, side: await start(site) };
    }),
  );
  await Promise.all(sides.map(({ side }) => side.submitWork()));
  if (each.hasBacklog) await Promise.all(sides.map(({ site }) => waitForCalls(site.upstream, warmUpCalls, 60_000)));
  const samples = await Promise.all(sides.map(async ({ name, site, side }) => [name, await measure(site, side, each)]));
  await Promise.all(sides.map(({ site }) => site.stage.close()));
  return Object.fromEntries(samples);
}

async function openSite(scene: Scene): Promise<Site> {
  const opening = Stage.open();
  scene.teardown(async () => (await opening).close());
  const stage = await opening;
  const [target, observer, upstream] = await Promise.all([
    stage.createEmptyDatabase('measured'),
    stage.createEmptyDatabase('observer'),
    stage.startUpstream(),
  ]);
  return { stage, target, observer, upstream };
}

async function measure(site: Site, side: Side, { coreShare, seconds, perMinute, burstEveryMs }: Case): Promise<Sample> {
  const endLimit = coreShare ? await limitToPartOfCore(site.stage, site.observer, coreShare) : undefined;
  const eventsPerMinute = burstEveryMs ? (eventClients * 60_000) / burstEveryMs : 0;
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  const [ofServer, ofClients] = await Promise.all([
    measureServer(site, side.pids, seconds, perMinute && perMinute + eventsPerMinute).finally(() => stopping.abort()),
    side.runClients?.(stopping.signal),
  ]);
  endLimit?.();
  return { ...ofServer, ...ofClients };
}

function backlogItems({ perMinute = 0, seconds }: Case): number {
  return Math.ceil(perMinute * (seconds / 60 + 2));
}

/** Each of two loops fetches the jobs of one second. Nobody polls the peer. */
async function startPgBoss({ stage, target, upstream }: Site, each: Case): Promise<Side> {
  const minTime = 60_000 / each.perMinute!;
  const batchSize = Math.ceil(1000 / minTime);
  const peer = await startPeer({
    peer: 'pg-boss-bottleneck',
    settings: { batchSize, loops: 2, notifies: false, minTime },
    slots: batchSize,
    upstreamUrl: upstream.url,
    storeUrl: target.connectionString,
  });
  stage.onClose(() => peer.close());
  await peer.load(items('backlog', backlogItems(each)));
  return { pids: [peer.pid], submitWork: () => peer.insert().then(peer.work) };
}

async function startSluice({ stage, target, upstream }: Site, each: Case, dist: string): Promise<Side> {
  const env: Record<string, string> = { SLUICE_ADMIN_KEY: adminKey };
  if (each.isPooled) {
    env.DATABASE_URL = await startPgBouncer(new Scene(stage), target.connectionString, 'pool_mode = transaction');
    env.SLUICE_DIRECT_URL = target.connectionString;
  }
  const replicas = await Promise.all(
    Array.from({ length: each.replicas }, () => stage.startService(target, { dist, env, warns: true })),
  );
  const admin = new TestClient(replicas[0]!.url, adminKey);
  for (const name of each.burstEveryMs ? ['batches', 'events'] : ['batches']) {
    await admin.admin.upstreams.put(name, {
      tenants: ['shop'],
      base_url: `${upstream.url}/${name}`,
      idempotency_header: 'Idempotency-Key',
      key_ttl_s: 86_400,
      allow_private_addresses: true,
      retry: { for_s: 86_400 },
      ...(each.perMinute !== undefined && { pace: 'even' }),
    });
    if (each.perMinute) await admin.putRateLimit(name, { limit: each.perMinute, per: 60, upstreams: [name] });
  }
  if (each.burstEveryMs) await upstream.setFaults({ failed: 0.02, throttled: 0.01, retryAfterSeconds: 1 });
  const { key: apiKey } = await admin.admin.apiKeys.create({
    name: 'shop',
    tenant: 'shop',
    scopes: ['submit', 'read'],
  });
  const clients = replicas.map(({ url }) => new TestClient(url, apiKey));
  const submit = async (count: number) =>
    (await clients[0]!.submit('batches', numberedItems(randomUUID(), count))).batch_id;
  const submitNext = () => submit(each.batches!.items);
  const batchIds: string[] = [];
  return {
    pids: replicas.map(({ pid }) => pid),
    async submitWork() {
      if (each.hasBacklog) await submit(backlogItems(each));
      while (batchIds.length < (each.batches?.clients ?? 0)) batchIds.push(await submitNext());
    },
    async runClients(signal): Promise<Sample> {
      if (each.batches === undefined) return {};
      const stop = startPolling(batchIds, { url: admin.baseUrl, apiKey, pauseMs, submitNext });
      const [polls, failedEventPolls] = await Promise.all([
        once(signal, 'abort').then(stop),
        each.burstEveryMs ? sendBursts(clients, each.burstEveryMs, signal) : 0,
        each.burstEveryMs && repeat(overviewEveryMs, signal, () => admin.admin.overview()),
      ]);
      return { 'failed polls': failedEventPolls + polls.filter(({ outcome }) => outcome === 'failed').length };
    },
  };
}

/** Each client polls its event until it has ended, or until the next burst. @returns the number of failed polls */
async function sendBursts(clients: readonly TestClient[], everyMs: number, signal: AbortSignal): Promise<number> {
  let failedPolls = 0;
  const send = async (nth: number, nextMs: number): Promise<void> => {
    const client = clients[nth % clients.length]!;
    const event = { idempotency_key: randomUUID(), ordering_key: `record-${nth}`, body: { number: nth } };
    const { batch_id } = await client.submit('events', [event]);
    while (!signal.aborted && clock.monotonicMs() + pauseMs < nextMs) {
      await clock.sleep(pauseMs, signal);
      const batch = await client.batch(batch_id).catch(() => undefined);
      if (batch === undefined) failedPolls += 1;
      else if (batch.status === 'completed') return;
    }
  };
  await Promise.all(
    Array.from({ length: eventClients }, (_, nth) => repeat(everyMs, signal, (nextMs) => send(nth, nextMs))),
  );
  return failedPolls;
}

/** A late turn does not delay the later ones. */
async function repeat(everyMs: number, signal: AbortSignal, work: (nextMs: number) => Promise<unknown>): Promise<void> {
  for (let nextMs = clock.monotonicMs() + everyMs; !signal.aborted; nextMs += everyMs) {
    await work(nextMs);
    await clock.sleep(Math.max(0, nextMs - clock.monotonicMs()), signal);
  }
}
