/**
 * Clients with an API key poll their batches, which wait behind a backlog. One replica has the README's definitions.
 * A poll's cost is the processor time of PostgreSQL, less its time without polls.
 */
import { randomUUID } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { numberedItems, TestClient } from '../../test/support/client.ts';
import { cpuSeconds } from '../cpu-time.ts';
import { percentile } from '../figures.ts';
import { findServer, limitToPartOfCore } from '../part-of-core.ts';
import { type Poll, startPolling } from './polling-clients.ts';
import { type Fleet, type Options, type Scene, waitForCalls } from './scene.ts';
import { type Sample, sideBySide } from './side-by-side.ts';

interface Case {
  readonly clients: number;
  /** Each batch has a partition key, so the batches take turns with the backlog. */
  readonly isPartitioned?: boolean;
  readonly roundTripMs?: number;
  readonly coreShare?: number;
  /** The upstream's quota. */
  readonly perMinute: number;
}

interface Setting extends Fleet {
  readonly upstream: UpstreamProcess;
}

const cases: Readonly<Record<string, Case>> = {
  'clients-20': { clients: 20, perMinute: 600 },
  'clients-300': { clients: 300, perMinute: 600 },
  'clients-1000': { clients: 1000, perMinute: 600 },
  'busy-1000': { clients: 1000, perMinute: 3600 },
  'partitions-300': { clients: 300, perMinute: 3600, isPartitioned: true },
  'partitions-1000': { clients: 1000, perMinute: 3600, isPartitioned: true },
  distant: { clients: 100, perMinute: 600, roundTripMs: 10 },
  'quarter-core': { clients: 100, perMinute: 600, coreShare: 0.25 },
};

const itemsOfBatch = 20;
const pauseMs = 1000;
const backlogMinutes = 5;
const submittedAtOnce = 4;
/** The pool opens its sessions meanwhile, and each batch gets its first poll, which can reuse nothing. */
const warmUpMs = { least: 15_000, perClient: 30 };
/** PostgreSQL plans a statement anew for its first five runs in a session. */
const warmUpBatches = 10;

export function polls(scene: Scene, options: Options): Promise<void> {
  // A multiple of the 5 s for which a poll may reuse a read.
  const lengthMs = (options.seconds ?? 10) * 1000;
  const rows = Object.entries(cases).map(([name, each]) => ({
    name,
    measure: (dist: string) => measure(scene, dist, each, lengthMs),
  }));
  return sideBySide(scene, options, rows);
}

async function measure(scene: Scene, dist: string, each: Case, lengthMs: number): Promise<Sample> {
  const { roundTripMs, coreShare } = each;
  const distance = roundTripMs === undefined ? {} : { distanceMs: () => roundTripMs / 2 };
  const fleet = await scene.startFleet({ dist, warns: true, ...distance });
  const setting = { ...fleet, upstream: await scene.stage.startUpstream() };
  const { apiKey, submit, batchIds } = await prepare(setting, each);

  const endLimit = coreShare ? await limitToPartOfCore(scene.stage, fleet.target, coreShare) : undefined;
  const url = fleet.client.baseUrl;
  const stop = startPolling(batchIds, { url, apiKey, pauseMs, ...(each.isPartitioned && { submitNext: submit }) });
  await clock.sleep(Math.max(warmUpMs.least, warmUpMs.perClient * each.clients));
  const polled = await measureSpan(setting, lengthMs);
  endLimit?.();
  const ended = (await stop()).filter(({ endedMs }) => endedMs >= polled.fromMs && endedMs < polled.fromMs + polled.ms);
  const unpolled = await measureSpan(setting, lengthMs / 2);

  await fleet.stop();
  return summarize(each, ended, polled, unpolled);
}

interface Prepared {
  readonly apiKey: string;
  readonly batchIds: readonly string[];
  submit(client: number): Promise<string>;
}

async function prepare({ client: admin, upstream }: Setting, each: Case): Promise<Prepared> {
  const { perMinute } = each;
  const id = 'api';
  await admin.admin.upstreams.put(id, {
    tenants: [id],
    base_url: upstream.url,
    idempotency_header: 'Idempotency-Key',
    key_ttl_s: 86_400,
    allow_private_addresses: true,
    retry: { for_s: 86_400 },
    pace: 'even',
  });
  await admin.putRateLimit(id, { limit: perMinute, per: 60, upstreams: [id] });
  const { key: apiKey } = await admin.admin.apiKeys.create({ name: id, tenant: id, scopes: ['submit', 'read'] });
  const client = new TestClient(admin.baseUrl, apiKey);
  const submitItems = async (count: number, partition_key?: string): Promise<string> => {
    const defaults = { upstream: id, path: '/charges', partition_key };
    return (await client.submit(id, numberedItems(randomUUID(), count), { defaults })).batch_id;
  };
  const submit = (nth: number) => submitItems(itemsOfBatch, each.isPartitioned ? `account-${nth}` : undefined);

  for (let minute = 0; minute < backlogMinutes; minute += 1) await submitItems(perMinute);
  await waitForCalls(upstream, 1, 30_000);
  for (let nth = 0; nth < warmUpBatches; nth += 1) await client.batch(await submitItems(1));
  const batchIds: string[] = [];
  while (batchIds.length < each.clients) {
    const length = Math.min(submittedAtOnce, each.clients - batchIds.length);
    batchIds.push(...(await Promise.all(Array.from({ length }, (_, nth) => submit(batchIds.length + nth)))));
  }
  return { apiKey, batchIds, submit };
}

interface Span {
  readonly fromMs: number;
  readonly ms: number;
  readonly postgresMs: number;
  readonly calls: number;
}

async function measureSpan({ target, upstream }: Setting, lengthMs: number): Promise<Span> {
  const server = await findServer(target);
  const readPostgresMs = async () => 1000 * (await cpuSeconds(server, { withChildren: true }));
  const beforeMs = await readPostgresMs();
  const callsBefore = await upstream.count();
  const fromMs = clock.monotonicMs();
  await clock.sleep(lengthMs);
  const postgresMs = (await readPostgresMs()) - beforeMs;
  return { fromMs, ms: clock.monotonicMs() - fromMs, postgresMs, calls: (await upstream.count()) - callsBefore };
}

function summarize({ perMinute }: Case, ended: readonly Poll[], polled: Span, unpolled: Span): Sample {
  const served = ended.filter(({ hasFailed }) => !hasFailed);
  const latencies = ended.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const otherWorkMs = unpolled.postgresMs * (polled.calls / unpolled.calls);
  return {
    'PostgreSQL, ms per poll': (polled.postgresMs - otherWorkMs) / served.length,
    'PostgreSQL, ms per call': unpolled.postgresMs / unpolled.calls,
    // A new session can escape the limit for a moment.
    'PostgreSQL, cores': polled.postgresMs / polled.ms,
    'polls per second': (1000 * served.length) / polled.ms,
    'median latency, ms': percentile(latencies, 50) ?? Number.NaN,
    'p95 latency, ms': percentile(latencies, 95) ?? Number.NaN,
    'failed polls, %': 100 * (1 - served.length / ended.length),
    'quota used, %': (100 * polled.calls) / ((perMinute / 60_000) * polled.ms),
  };
}
