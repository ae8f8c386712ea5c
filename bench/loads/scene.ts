/**
 * What the loads share: services of the build under test on a fresh database of a durable PostgreSQL, near or far away,
 * and the list of criteria with what was measured.
 */

import { setPriority } from 'node:os';
import type { Replica } from '../../src/cli/demo/replica.ts';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { UpstreamOptions } from '../../src/testing/practice-api/upstream.ts';
import type { UpstreamProcess } from '../../src/testing/practice-api/upstream-process.ts';
import { TestClient } from '../../test/support/client.ts';
import type { Scope } from '../../test/support/scope.ts';
import { startTcpProxy } from '../../test/support/tcp-proxy.ts';
import type { BenchDatabase, ServiceOptions, Stage } from '../stage.ts';

/** Flags of the command line. */
export interface Options {
  /** Gives the root of a checkout of the previous version, built. */
  readonly previous: () => string;
  readonly keys: number;
  readonly runs: number | undefined;
  readonly beside: string | undefined;
  readonly rows: string | undefined;
  readonly seconds: number | undefined;
  readonly slots: number | undefined;
  readonly size: number | undefined;
  readonly jobs: number;
}

export interface FleetOptions extends ServiceOptions {
  readonly replicas?: number;
  /** How long everything takes between the services and PostgreSQL, each way. Default: they are directly connected. */
  readonly distanceMs?: () => number;
}

export interface Fleet {
  readonly target: BenchDatabase;
  readonly replicas: readonly Replica[];
  /** Speaks with the first replica. */
  readonly client: TestClient;
  stop(): Promise<void>;
}

/** Of all services that `startFleet` starts. */
export const adminKey = 'admin-key-of-the-loads';
const pollMs = 50;

export class Scene implements Scope {
  readonly stage: Stage;
  failed = false;
  #databases = 0;

  constructor(stage: Stage) {
    this.stage = stage;
  }

  teardown(work: () => unknown): void {
    this.stage.onClose(async () => work());
  }

  check(ok: boolean, criterion: string, measured: string): void {
    if (!ok) this.failed = true;
    console.log(`${ok ? 'ok    ' : 'FAILED'}  ${criterion}: ${measured}`);
  }

  note(text: string): void {
    console.log(`        ${text}`);
  }

  async startFleet({ replicas = 1, env = {}, distanceMs, ...service }: FleetOptions = {}): Promise<Fleet> {
    this.#databases += 1;
    const target = await this.stage.createEmptyDatabase(`load_${this.#databases}`);
    const near = target.connectionString;
    const way = distanceMs && (await startTcpProxy(this, near, { delayMs: distanceMs }));
    const seen = { ...target, connectionString: way?.connectionString ?? near };
    const start = () => this.stage.startService(seen, { ...service, env: { SLUICE_ADMIN_KEY: adminKey, ...env } });
    const services = [await start()];
    services.push(...(await Promise.all(Array.from({ length: replicas - 1 }, start))));
    return {
      target,
      replicas: services,
      client: new TestClient(services[0]!.url, adminKey),
      async stop() {
        await Promise.all(services.map((service) => service.stop()));
      },
    };
  }

  /** A simulated upstream of its own, declared under this name. Its clock judges, so it goes first on a busy machine. */
  async startUpstream(
    client: TestClient,
    name: string,
    definition: object = {},
    options: UpstreamOptions = {},
  ): Promise<UpstreamProcess> {
    const upstream = await this.stage.startUpstream(options);
    favour(upstream.pid);
    await client.putUpstream(name, upstream.url, definition);
    return upstream;
  }
}

/** A process whose clock judges must not wait for a processor. Only root may raise its priority. */
function favour(pid: number): void {
  try {
    setPriority(pid, -10);
  } catch {
    console.error('the upstream has no priority, so it sees calls late on a busy machine');
  }
}

/** Waits until so many calls have arrived, or for so long. Gives how many have. */
export async function waitForCalls(upstream: UpstreamProcess, calls: number, longestMs: number): Promise<number> {
  const endMs = clock.monotonicMs() + longestMs;
  for (;;) {
    const arrived = await upstream.count();
    if (arrived >= calls || clock.monotonicMs() > endMs) return arrived;
    await clock.sleep(pollMs);
  }
}

/** In seconds, to the tenth. */
export function inSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
