/**
 * A whole deployment for one end-to-end test: a fresh database, service processes, and an upstream in a process of its own
 * (so that what the test does cannot delay the arrival times in its books), with the upstream `api` declared.
 */
import type { Test } from 'tap';
import type { RequestLog } from '../../src/testing/practice-api/request-log.ts';
import { type TestClient, waitFor } from './client.ts';
import { createTestDatabase, type TestDatabase } from './database.ts';
import { hangMs } from './eventually.ts';
import { type Service, startReplicas } from './service.ts';
import { type UpstreamOptions, type UpstreamProcess, useUpstreamProcess } from './upstream.ts';

export interface FleetUpstreamOptions {
  readonly upstream?: UpstreamOptions;
  /** Goes over the test's defaults of the definition. */
  readonly definition?: object;
  /** Starts per second of a sliding window over the upstream; absent: no rate limit. */
  readonly perSecond?: number;
  /** Jitter between start and arrival that the window absorbs; default: what a busy test machine may need. */
  readonly slackMs?: number;
}

export interface FleetOptions extends FleetUpstreamOptions {
  /** Default 1. */
  readonly replicas?: number;
  readonly env?: Readonly<Record<string, string>>;
}

/** On two busy cores the upstream may see a call this much later than it was sent. */
const busyMachineMs = 250;

export interface Fleet {
  readonly database: TestDatabase;
  /** Declared as `api`. */
  readonly upstream: UpstreamProcess;
  readonly services: readonly Service[];
  /** Speaks with the first service. */
  readonly client: TestClient;
}

export async function startFleet(t: Test, options: FleetOptions = {}): Promise<Fleet> {
  const { replicas = 1, env = {} } = options;
  const database = await createTestDatabase(t);
  const services = await startReplicas(t, replicas, { databaseUrl: database.connectionString, env });
  const { client } = services[0]!;
  return { database, services, client, upstream: await addUpstream(t, client, 'api', options) };
}

/** An upstream with books of its own, declared under this name together with its rate limit. */
export async function addUpstream(
  t: Test,
  client: TestClient,
  name: string,
  { upstream: behaviour, definition, perSecond, slackMs = busyMachineMs }: FleetUpstreamOptions = {},
): Promise<UpstreamProcess> {
  const upstream = await useUpstreamProcess(t, behaviour);
  await client.putUpstream(name, upstream.url, definition);
  if (perSecond !== undefined) {
    await client.putRateLimit(name, { limit: perSecond, per: 1, slack_ms: slackMs, upstreams: [name] });
  }
  return upstream;
}

/** Polls the upstream's log until it fulfils the condition. */
export function waitForLog(
  upstream: UpstreamProcess,
  until: (log: RequestLog) => boolean,
  timeoutMs = hangMs,
): Promise<RequestLog> {
  return waitFor(() => upstream.log(), until, timeoutMs);
}

/** Every key took effect exactly once, and nothing else did. */
export function assertOneEffectEach(t: Test, log: RequestLog, keys: readonly string[]): void {
  const effects = log.effectsByKey();
  t.same(
    keys.filter((key) => effects.get(key) !== 1),
    [],
    'keys without exactly one effect',
  );
  t.same(
    [...effects.keys()].filter((key) => !keys.includes(key)),
    [],
    'keys that nobody submitted',
  );
  t.same(log.doubles(), [], 'keys or jobs with two effects');
}
