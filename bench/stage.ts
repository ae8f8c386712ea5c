/**
 * What every bench stands on: a folder of its own, a durable PostgreSQL, the simulated upstream, and the built service as a
 * user would start it (`node dist/main.js serve`). All on loopback. Whatever was set up is taken down in reverse order: at
 * the end, after a failure, on Ctrl-C, and at a deadline, so that no bench is left running.
 */
import { chmod, mkdtemp, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Replica } from '../src/cli/demo/replica.ts';
import { type Database, openDatabase } from '../src/db/database.ts';
import { startEmbedded } from '../src/db/embedded/embedded.ts';
import { createLogger } from '../src/system/logger.ts';
import type { UpstreamOptions } from '../src/testing/practice-api/upstream.ts';
import { startUpstreamProcess, type UpstreamProcess } from '../src/testing/practice-api/upstream-process.ts';

export interface BenchDatabase {
  readonly name: string;
  readonly connectionString: string;
  /** For the bench's own questions; the services have pools of their own. */
  readonly database: Database;
}

export interface ServiceOptions {
  /** The `dist` folder of the build to start. Default: the stage's. */
  readonly dist?: string | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /** Its warnings are expected, and not shown. */
  readonly warns?: boolean;
}

export interface StageOptions {
  /** Libraries that PostgreSQL loads at its start, such as pg_stat_statements. */
  readonly preload?: string;
}

const logger = createLogger('error');
/** The machine may be busy. */
const readyWithinMs = 120_000;
/** Filling a table with a million rows takes minutes on a busy machine. */
const fillingLimits = { statementMs: 600_000, queryMs: 610_000 };

export class Stage {
  readonly folder: string;
  /** The `dist` folder of the build whose services are started from now on. Default: this checkout's. */
  dist = fileURLToPath(new URL('../dist', import.meta.url));
  readonly #server: string;
  readonly #open = new Set<Database>();
  readonly #tearDowns: Array<() => Promise<unknown>> = [];
  #closing = Promise.resolve();

  private constructor(folder: string, server: string) {
    this.folder = folder;
    this.#server = server;
  }

  static async open({ preload }: StageOptions = {}): Promise<Stage> {
    const folder = await mkdtemp(join(tmpdir(), 'sluice-bench-'));
    // As root the server runs as another user, who must get through to its data.
    await chmod(folder, 0o755);
    const dataDir = join(folder, 'data');
    const server = await startEmbeddedWith(preload, dataDir);
    const stage = new Stage(folder, server.connectionString);
    stage.onClose(() => rm(folder, { recursive: true, force: true }));
    stage.onClose(async () => {
      const place = await realpath(join(dataDir, 'postgres'));
      await server.stop();
      await rm(place, { recursive: true, force: true });
    });
    return stage;
  }

  async createEmptyDatabase(name: string, server: string = this.#server): Promise<BenchDatabase> {
    const admin = openDatabase({ connectionString: server, max: 1, logger });
    await admin.query(`create database ${name}`).finally(() => admin.close());
    const url = new URL(server);
    url.pathname = `/${name}`;
    const connectionString = url.href;
    const database = openDatabase({
      connectionString,
      max: 4,
      logger,
      applicationName: 'bench',
      limits: fillingLimits,
    });
    this.#open.add(database);
    this.onClose(() => this.#closeOnce(database));
    return { name, connectionString, database };
  }

  /** A long bench need not keep all that it has filled; nothing may use this one any more. */
  async dropDatabase({ name, database }: BenchDatabase, server: string = this.#server): Promise<void> {
    await this.#closeOnce(database);
    const admin = openDatabase({ connectionString: server, max: 1, logger });
    await admin.query(`drop database ${name} with (force)`).finally(() => admin.close());
  }

  async #closeOnce(database: Database): Promise<void> {
    if (this.#open.delete(database)) await database.close();
  }

  async startUpstream(options: UpstreamOptions = {}): Promise<UpstreamProcess> {
    const upstream = await startUpstreamProcess({ lean: true, ...options });
    this.onClose(() => upstream.close());
    return upstream;
  }

  async startService(
    { connectionString }: BenchDatabase,
    { dist = this.dist, env = {}, warns = false }: ServiceOptions = {},
  ) {
    const startReplica = await startReplicaOf(dist);
    const replica: Replica = await startReplica({
      environment: {
        PATH: process.env.PATH,
        DATABASE_URL: connectionString,
        HOST: '127.0.0.1',
        PORT: '0',
        LOG_LEVEL: 'info',
        SLUICE_SHUTDOWN_SECONDS: '3',
        // A service that npm started ends when its parent is gone, also where we are killed.
        npm_lifecycle_event: 'bench',
        ...env,
      },
      cwd: this.folder,
      ownGroup: true,
      readyWithinMs,
      onLine: (line) => {
        if (line.includes('this service has no API key')) return;
        if ((warns ? /"level":(50|60)/ : /"level":(40|50|60)/).test(line)) console.error(line);
      },
    });
    this.onClose(() => replica.stop());
    return replica;
  }

  onClose(tearDown: () => Promise<unknown>): void {
    this.#tearDowns.push(tearDown);
  }

  /** Also waits for an earlier call, and takes down what was set up since. */
  close(): Promise<void> {
    this.#closing = this.#closing.then(async () => {
      for (let tearDown = this.#tearDowns.pop(); tearDown !== undefined; tearDown = this.#tearDowns.pop()) {
        await tearDown().catch((error: unknown) => console.error('while taking down:', error));
      }
    });
    return this.#closing;
  }
}

/** Runs a bench on a stage and takes the stage down, whatever happens; after `longestMinutes` it gives up. */
export async function onStage(
  longestMinutes: number,
  work: (stage: Stage) => Promise<void>,
  options: StageOptions = {},
): Promise<void> {
  const opening = Stage.open(options);
  const giveUp = (why: string, code: number) => {
    console.error(why);
    void opening.then((stage) => stage.close()).finally(() => process.exit(code));
  };
  process.on('SIGINT', () => giveUp('interrupted', 130));
  process.once('SIGTERM', () => giveUp('terminated', 143));
  const stage = await opening;
  const deadline = setTimeout(() => giveUp(`not done within ${longestMinutes} minutes`, 1), longestMinutes * 60_000);
  try {
    await work(stage);
  } finally {
    clearTimeout(deadline);
    await stage.close();
  }
}

/** A setting of this kind counts from the next start on. */
async function startEmbeddedWith(preload: string | undefined, dataDir: string) {
  const server = await startEmbedded({ dataDir, logger });
  if (preload === undefined) return server;
  const admin = openDatabase({ connectionString: server.connectionString, max: 1, logger });
  await admin.query(`alter system set shared_preload_libraries = '${preload}'`).finally(() => admin.close());
  await server.stop();
  return startEmbedded({ dataDir, logger });
}

/** Each build's own function starts that build's program. */
async function startReplicaOf(dist: string): Promise<typeof import('../src/cli/demo/replica.ts').startReplica> {
  const built = pathToFileURL(join(dist, 'cli/demo/replica.js')).href;
  const module = (await import(built)) as typeof import('../src/cli/demo/replica.ts');
  return module.startReplica;
}
