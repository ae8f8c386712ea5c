/**
 * Replicas on one database, for the tests that kill, stop and replace them while an application goes on. A replica may be the
 * build of an earlier release. Each test brings its own API, its own faults and its own judge.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import pg from 'pg';
import type { Exit, Replica, ReplicaOptions } from '../../src/cli/demo/replica.ts';
import { wantsLongDeadlines } from '../../src/config.ts';
import { TestClient } from './client.ts';
import { hangMs } from './eventually.ts';
import { serviceUrl } from './given-server.ts';
import { checkLogLine } from './log.ts';
import { inherited, shortLifeFlags } from './program.ts';
import { programFile } from './quick-program.ts';
import type { Scope } from './scope.ts';

/** The default of tests: a busy machine must not cost a service its lease, and its calls with it. */
export const longLease = { SLUICE_LEASE_SECONDS: wantsLongDeadlines() ? '3600' : '60' } as const;

/** By default, a replica is this build, and an error in its log fails the test. */
export interface StartOptions extends Partial<Pick<ReplicaOptions, 'onLine' | 'nodeFlags' | 'ownGroup'>> {
  readonly dist?: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
}

export interface Member extends Replica {
  readonly client: TestClient;
  readonly env: StartOptions['env'];
}

export class Stage {
  /** The replicas that take requests, with the newest last. */
  replicas: readonly Member[] = [];
  readonly #env: StartOptions['env'];
  readonly #pool: pg.Pool;
  readonly #cwd = mkdtempSync(join(tmpdir(), 'sluice-stage-'));
  readonly #starts: Promise<Replica>[] = [];
  #turn = 0;

  /** @param env of all replicas */
  constructor(scope: Scope, { connectionString }: { connectionString?: string }, env: StartOptions['env'] = {}) {
    const address = { DATABASE_URL: connectionString && serviceUrl(connectionString), HOST: '127.0.0.1', PORT: '0' };
    // A stall of the machine looks like an overload, and would be answered with 503.
    this.#env = { ...inherited(), ...address, ...longLease, SLUICE_SHED_DELAY_MS: '0', ...env };
    this.#pool = new pg.Pool({ connectionString, max: 1 }).on('error', () => undefined);
    scope.teardown(async () => {
      await Promise.allSettled([this.#pool.end(), ...this.#starts.map(async (start) => (await start).stop())]);
      rmSync(this.#cwd, { recursive: true, force: true });
    });
  }

  /** Of the newest replica. */
  get client(): TestClient {
    return this.replicas.at(-1)!.client;
  }

  async add({ dist = dirname(programFile()), env, ...options }: StartOptions = {}): Promise<Member> {
    const environment = { ...this.#env, ...env };
    const defaults = { cwd: this.#cwd, nodeFlags: shortLifeFlags, readyWithinMs: hangMs, onLine: checkLogLine };
    const starter = import(pathToFileURL(join(dist, 'cli/demo/replica.js')).href);
    const start = starter.then(({ startReplica }) => startReplica({ ...defaults, environment, ...options }));
    this.#starts.push(start);
    const replica = await start;
    const member = { ...replica, env, client: new TestClient(replica.url, environment.SLUICE_ADMIN_KEY) };
    this.replicas = [...this.replicas, member];
    return member;
  }

  /** Starts the missing replicas all at once, as a deployment would. */
  async scaleTo(count: number): Promise<this> {
    await Promise.all(Array.from({ length: count - this.replicas.length }, () => this.add()));
    return this;
  }

  kill(replica: Member): Promise<Exit> {
    replica.kill('SIGKILL');
    return this.stop(replica);
  }

  /** Sends SIGTERM, and waits until the replica is gone. */
  stop(replica: Member, graceMs = hangMs): Promise<Exit> {
    this.replicas = this.replicas.filter((each) => each !== replica);
    return replica.stop(graceMs);
  }

  /** The replicas take turns. A caller that must reach each of them counts its own turns. */
  next(turn = this.#turn++): Member {
    return this.replicas[turn % this.replicas.length]!;
  }

  /** Repeats a failed request only if the test has killed or stopped its replica. */
  async ask<T>(request: (client: TestClient, replica: Member) => Promise<T>, turn?: number): Promise<T> {
    for (;;) {
      const replica = this.next(turn);
      try {
        return await request(replica.client, replica);
      } catch (error) {
        if (replica === undefined || this.replicas.includes(replica)) throw error;
      }
    }
  }

  /** Asks the database directly, past the replicas and any proxy. */
  async query(text: string, values?: unknown[]) {
    return (await this.#pool.query(text, values)).rows;
  }

  /** The idempotency key of the oldest job that has not ended. */
  async firstOpenJob(): Promise<string | undefined> {
    const [job] = await this.query(`select idempotency_key from sluice.jobs j
      where not exists (select from sluice.done_jobs d where d.job_id = j.id) order by seq limit 1`);
    return job?.idempotency_key;
  }
}
