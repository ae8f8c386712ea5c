/**
 * Starts and stops everything that the demo needs: a folder, a database, the simulated upstream, and the service's processes. It
 * stops them in reverse order, also after a failure or Ctrl-C.
 */
import { createWriteStream } from 'node:fs';
import { chmod, mkdir, mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { destination, pino } from 'pino';
import type { Environment } from '../../config/variables.ts';
import { startEmbedded } from '../../db/embedded/embedded.ts';
import { systemClock } from '../../system/clock.ts';
import type { UpstreamOptions } from '../../testing/practice-api/upstream.ts';
import { startUpstreamProcess, type UpstreamProcess } from '../../testing/practice-api/upstream-process.ts';
import { type Freeze, watchFreezes } from './freezes.ts';
import { type Replica, startReplica } from './replica.ts';

/** Only a bound for a hanging replica. Its start creates all tables, which can take half a minute on a busy machine. */
const readyWithinMs = 120_000;

export class Stage {
  /** The logs of the processes. They stay if the demo fails. */
  readonly logFolder: string;
  readonly #folder: string;
  readonly #replicas: Replica[] = [];
  readonly #tearDowns: Array<() => Promise<unknown>> = [];

  private constructor(folder: string) {
    this.#folder = folder;
    this.logFolder = join(folder, 'logs');
  }

  static async open(): Promise<Stage> {
    const folder = await mkdtemp(join(tmpdir(), 'sluice-demo-'));
    // The embedded PostgreSQL may run as another user, who must be able to reach its data.
    await chmod(folder, 0o755);
    const stage = new Stage(folder);
    await mkdir(stage.logFolder);
    return stage;
  }

  /** Returns a connection string. */
  async startDatabase(): Promise<string> {
    const logger = pino({ level: 'info' }, destination({ dest: join(this.logFolder, 'postgres.log'), sync: true }));
    const home = join(this.#folder, 'data');
    const database = await startEmbedded({ dataDir: home, logger });
    this.#tearDowns.push(async () => {
      await database.stop();
      // This may be a link to another folder, if the user of PostgreSQL cannot enter this one.
      await rm(await realpath(join(home, 'postgres')), { recursive: true, force: true, maxRetries: 10 });
    });
    return database.connectionString;
  }

  async startUpstream(options: UpstreamOptions): Promise<UpstreamProcess> {
    const upstream = await startUpstreamProcess({ ...options, watchesBacklog: true });
    this.#tearDowns.push(() => upstream.close());
    return upstream;
  }

  /**
   * Starts all replicas at once, as a deployment would. Rejects with the first error after each of them is ready or has ended.
   * @param inherited the environment for the processes. Sluice's own variables are removed.
   */
  async startReplicas(count: number, databaseUrl: string, inherited: Environment): Promise<readonly Replica[]> {
    const environment = { ...withoutOurs(inherited), ...settings(databaseUrl) };
    const starts = Array.from({ length: count }, (_, i) => this.#startReplica(i + 1, environment));
    const failure = (await Promise.allSettled(starts)).find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
    return this.#replicas;
  }

  async #startReplica(number: number, environment: Environment): Promise<void> {
    const log = createWriteStream(join(this.logFolder, `replica-${number}.log`));
    const replica = await startReplica({
      environment,
      // This folder has no sluice.json, because the demo creates its own definitions.
      cwd: this.#folder,
      readyWithinMs,
      // Ctrl-C would otherwise stop the replicas before the demo can react.
      ownGroup: true,
      onLine: (line) => log.write(`${line}\n`),
    });
    void replica.exited.then(() => log.end());
    this.#replicas.push(replica);
  }

  /** Returns a function that ends the watch, and gives the freezes of all replicas on the upstream's clock. */
  watchReplicas({ clockAheadMs }: UpstreamProcess): () => Promise<Freeze[]> {
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() - clockAheadMs };
    const watches = this.#replicas.map(({ url }) => {
      const over = new AbortController();
      const probe = async () => (await fetch(`${url}/livez`)).text();
      return { over, freezes: watchFreezes(probe, clock, over.signal) };
    });
    const end = async () => {
      for (const { over } of watches) over.abort();
      return (await Promise.all(watches.map(({ freezes }) => freezes))).flat();
    };
    this.#tearDowns.push(end);
    return end;
  }

  /** Stops every process and removes the folder. `keepLogs` keeps the logs. Never rejects; after an error, it continues. */
  async close(keepLogs: boolean): Promise<void> {
    await Promise.all(this.#replicas.map((replica) => replica.stop()));
    for (const tearDown of this.#tearDowns.reverse()) await tearDown().catch(() => {});
    const leftovers = keepLogs ? join(this.#folder, 'data') : this.#folder;
    await rm(leftovers, { recursive: true, force: true }).catch(() => {});
  }
}

/** Small and quick to stop, so that Ctrl-C takes effect at once. */
function settings(databaseUrl: string): Record<string, string> {
  // The calls stay on this machine, so they must not go to its proxy.
  return {
    DATABASE_URL: databaseUrl,
    HOST: '127.0.0.1',
    PORT: '0',
    SLUICE_SHUTDOWN_SECONDS: '3',
    LOG_LEVEL: 'info',
    no_proxy: '*',
  };
}

function withoutOurs(environment: Environment): Environment {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith('SLUICE_')));
}
