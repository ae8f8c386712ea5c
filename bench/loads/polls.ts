/**
 * Clients with an API key poll their batches, which wait behind a backlog. One replica has the README's definitions, at 600
 * calls a minute. A poll's cost is the processor time of the polled replica's sessions, less their time without polls.
 * Calls make that difference noisy, so the rows that only ask for the cost poll a second replica, which has no worker.
 */
import { randomUUID } from 'node:crypto';
import { systemClock as clock } from '../../src/system/clock.ts';
import { numberedItems, TestClient } from '../../test/support/client.ts';
import { cpuSeconds } from '../cpu-time.ts';
import { percentile } from '../figures.ts';
import { limitToPartOfCore } from '../part-of-core.ts';
import { type Poll, startPolling } from './polling-clients.ts';
import { adminKey, type Options, type Scene, waitForCalls } from './scene.ts';
import { type Row, type Sample, type Side, sideBySide } from './side-by-side.ts';

interface Case {
  readonly clients: number;
  readonly items: number;
  readonly pauseMs: number;
  readonly waitsFor: 'pace' | 'window' | 'retry-after' | 'nothing';
  /** The replica that makes the calls also serves the polls. */
  readonly pollsWorker?: boolean;
  /** Each batch has a partition key, so the batches take turns with the backlog. */
  readonly isPartitioned?: boolean;
  readonly roundTripMs?: number;
  readonly coreShare?: number;
  /** The upstream's quota. Default: 600. */
  readonly perMinute?: number;
}

const usual: Case = { clients: 20, items: 20, pauseMs: 1000, waitsFor: 'pace' };
/** With so few clients, each batch gets a call between two polls. */
const moving: Case = { ...usual, clients: 8, isPartitioned: true };
const cases: Readonly<Record<string, Case>> = {
  'clients-20': { ...usual, pollsWorker: true },
  'clients-300': { ...usual, pollsWorker: true, clients: 300 },
  'clients-1000': { ...usual, pollsWorker: true, clients: 1000 },
  'busy-1000': { ...usual, pollsWorker: true, clients: 1000, perMinute: 3600 },
  'partitions-300': { ...usual, pollsWorker: true, clients: 300, isPartitioned: true, perMinute: 3600 },
  'partitions-1000': { ...usual, pollsWorker: true, clients: 1000, isPartitioned: true, perMinute: 3600 },
  distant: { ...usual, pollsWorker: true, clients: 100, roundTripMs: 10 },
  'quarter-core': { ...usual, pollsWorker: true, clients: 100, coreShare: 0.25 },
  'items-1': { ...usual, items: 1 },
  'items-20': usual,
  'items-200': { ...usual, items: 200 },
  'items-5000': { ...usual, items: 5000, clients: 8 },
  partitions: { ...usual, isPartitioned: true },
  'partitions-still': { ...usual, isPartitioned: true, waitsFor: 'window' },
  'full-window': { ...usual, waitsFor: 'window' },
  'retry-after': { ...usual, waitsFor: 'retry-after' },
  'moving-20': moving,
  'moving-200': { ...moving, items: 200 },
  'moving-5000': { ...moving, items: 5000 },
  'no-reuse': { ...usual, clients: 100, pauseMs: 5500 },
  completed: { ...usual, waitsFor: 'nothing' },
};

const usualPerMinute = 600;
const backlogMinutes = 5;
const submittedAtOnce = 4;
/** The pool opens its sessions meanwhile, and each batch gets its first poll, which can reuse nothing. */
const warmUpMs = { least: 15_000, perClient: 30 };
/** PostgreSQL plans a statement anew for its first five runs in a session. */
const warmUpBatches = 10;

export function polls(scene: Scene, options: Options): Promise<void> {
  // A multiple of the 5 s for which a poll may reuse a read.
  const lengthMs = (options.seconds ?? 10) * 1000;
  const rows = Object.entries(cases).map(
    ([name, each]): Row => ({
      name,
      runs: 1,
      isSimultaneous: !each.pollsWorker || each.clients === usual.clients,
      roundTripMs: each.roundTripMs,
      isAlone: each.pollsWorker,
      measure: (side, id) => measure(scene, side, id, each, lengthMs),
    }),
  );
  const env = { SLUICE_ADMIN_KEY: adminKey, PGAPPNAME: 'worker' };
  return sideBySide(scene, { ...options, replicas: 1, env }, rows);
}

async function measure({ stage }: Scene, side: Side, id: string, each: Case, lengthMs: number): Promise<Sample> {
  const env = { SLUICE_ADMIN_KEY: adminKey, SLUICE_ROLES: 'api', PGAPPNAME: id };
  const [{ apiKey, submit, batchIds, warmUpIds }, second] = await Promise.all([
    prepare(side, id, each),
    each.pollsWorker ? undefined : stage.startService(side.target, { dist: side.dist, env, warns: true }),
  ]);
  const { url } = second ?? side.replicas[0]!;
  const application = each.pollsWorker ? 'worker' : id;
  for (const batchId of warmUpIds) await new TestClient(url, apiKey).batch(batchId);

  const endLimit = each.coreShare ? await limitToPartOfCore(stage, side.target, each.coreShare) : undefined;
  const stop = startPolling(batchIds, {
    url,
    apiKey,
    pauseMs: each.pauseMs,
    ...(each.isPartitioned && { submitNext: submit }),
  });
  await clock.sleep(Math.max(warmUpMs.least, warmUpMs.perClient * each.clients));
  const polled = await measureSpan(side, application, lengthMs);
  endLimit?.();
  const ended = (await stop()).filter(({ endedMs }) => endedMs >= polled.fromMs && endedMs < polled.fromMs + polled.ms);
  const unpolled = await measureSpan(side, application, lengthMs * (each.pollsWorker ? 0.5 : 0.1));

  await side.client.call('POST', `/admin/upstreams/${id}/pause`);
  await second?.stop();
  return summarize(each, ended, polled, unpolled);
}

interface Prepared {
  readonly apiKey: string;
  readonly batchIds: readonly string[];
  readonly warmUpIds: readonly string[];
  submit(client: number): Promise<string>;
}

async function prepare({ client: admin, upstream }: Side, id: string, each: Case): Promise<Prepared> {
  const { waitsFor, perMinute = usualPerMinute } = each;
  await upstream.setFaults(waitsFor === 'retry-after' ? { throttled: 1, retryAfterSeconds: 600 } : {});
  await admin.admin.upstreams.put(id, {
    tenants: [id],
    base_url: `${upstream.url}/${id}`,
    idempotency_header: 'Idempotency-Key',
    key_ttl_s: 86_400,
    allow_private_addresses: true,
    retry: { for_s: 86_400 },
    ...((waitsFor === 'pace' || waitsFor === 'retry-after') && { pace: 'even' }),
  });
  await admin.putRateLimit(id, { limit: perMinute, per: 60, upstreams: [id] });
  const { key: apiKey } = await admin.admin.apiKeys.create({ name: id, tenant: id, scopes: ['submit', 'read'] });
  const client = new TestClient(admin.baseUrl, apiKey);
  const submitItems = async (count: number, partition_key?: string): Promise<string> => {
    const defaults = { upstream: id, path: '/charges', partition_key };
    return (await client.submit(id, numberedItems(randomUUID(), count), { defaults })).batch_id;
  };
  const submit = (nth: number) => submitItems(each.items, each.isPartitioned ? `account-${nth}` : undefined);

  if (waitsFor !== 'nothing') {
    const callsBefore = await upstream.count();
    for (let minute = 0; minute < backlogMinutes; minute += 1) await submitItems(perMinute);
    await waitForCalls(upstream, callsBefore + (waitsFor === 'window' ? perMinute : 1), 30_000);
  }
  const warmUpIds: string[] = [];
  while (warmUpIds.length < warmUpBatches) warmUpIds.push(await submitItems(1));
  const batchIds: string[] = [];
  while (batchIds.length < each.clients) {
    const length = Math.min(submittedAtOnce, each.clients - batchIds.length);
    batchIds.push(...(await Promise.all(Array.from({ length }, (_, nth) => submit(batchIds.length + nth)))));
  }
  if (waitsFor === 'nothing') for (const batchId of batchIds) await client.waitForBatch(batchId);
  return { apiKey, batchIds, warmUpIds, submit };
}

interface Span {
  readonly fromMs: number;
  readonly ms: number;
  readonly postgresMs: number;
  readonly calls: number;
}

/** Reads the sessions each second, because a session that has closed no longer shows its time. */
async function measureSpan({ target, upstream }: Side, application: string, lengthMs: number): Promise<Span> {
  const seconds = new Map<number, number>();
  const readPostgresMs = async (): Promise<number> => {
    const sessions = await target.database.query<{ pid: number }>(
      'select pid from pg_stat_activity where datname = current_database() and application_name = $1',
      [application],
    );
    await Promise.all(
      sessions.map(async ({ pid }) => seconds.set(pid, Math.max(await cpuSeconds(pid), seconds.get(pid) ?? 0))),
    );
    return 1000 * [...seconds.values()].reduce((sum, used) => sum + used, 0);
  };
  const beforeMs = await readPostgresMs();
  const callsBefore = await upstream.count();
  const fromMs = clock.monotonicMs();
  let postgresMs = 0;
  let ms = 0;
  while (ms < lengthMs) {
    await clock.sleep(Math.min(1000, lengthMs - ms));
    postgresMs = (await readPostgresMs()) - beforeMs;
    ms = clock.monotonicMs() - fromMs;
  }
  return { fromMs, ms, postgresMs, calls: (await upstream.count()) - callsBefore };
}

function summarize(each: Case, ended: readonly Poll[], polled: Span, unpolled: Span): Sample {
  const { pollsWorker, waitsFor, perMinute = usualPerMinute } = each;
  const served = ended.filter(({ outcome }) => outcome !== 'failed');
  const moved = ended.filter(({ outcome }) => outcome === 'moved');
  const latencies = ended.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  const otherWorkMs = unpolled.postgresMs * (pollsWorker ? polled.calls / unpolled.calls : polled.ms / unpolled.ms);
  return {
    'PostgreSQL, ms per poll': (polled.postgresMs - otherWorkMs) / served.length,
    ...(pollsWorker && { 'PostgreSQL, ms per call': unpolled.postgresMs / unpolled.calls }),
    // A new session can escape the limit for a moment.
    'PostgreSQL, cores': polled.postgresMs / polled.ms,
    'polls per second': (1000 * served.length) / polled.ms,
    'median latency, ms': percentile(latencies, 50) ?? Number.NaN,
    'p95 latency, ms': percentile(latencies, 95) ?? Number.NaN,
    'failed polls, %': 100 * (1 - served.length / ended.length),
    'polls whose jobs moved, %': (100 * moved.length) / served.length,
    ...(waitsFor === 'pace' && { 'quota used, %': (100 * polled.calls) / ((perMinute / 60_000) * polled.ms) }),
  };
}
