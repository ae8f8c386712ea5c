/** The HTTP side on a database, without workers or a process of its own; its log lines are there to look at. */
import { randomBytes } from 'node:crypto';
import type { DestinationStream } from 'pino';
import type { Test } from 'tap';
import { type AppDependencies, buildApp } from '../../src/app.ts';
import { type Database, openDatabase } from '../../src/db/database.ts';
import { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import { WorkJournal } from '../../src/engine/io/journal/work-journal.ts';
import { Snapshots } from '../../src/features/overview/snapshots.ts';
import { type Clock, systemClock } from '../../src/system/clock.ts';
import { MemoryBudget } from '../../src/system/memory-budget.ts';
import { Metrics } from '../../src/system/metrics.ts';
import { processClock } from './counted-clock.ts';
import './built-threads.ts';
import { isPlainTestDatabase } from './database.ts';
import { readDocument } from './documents.ts';
import { testLogger } from './log.ts';
import { serverScope } from './test-server.ts';

export interface TestApp {
  readonly app: ReturnType<typeof buildApp>;
  /** Log lines so far, parsed; the text is in `logText`. */
  logLines(): Record<string, unknown>[];
  logText(): string;
}

type Parts = Pick<
  AppDependencies,
  'database' | 'metrics' | 'snapshots' | 'journal' | 'memory' | 'vault' | 'secrets'
> & {
  log: DestinationStream;
};

interface BuiltApp {
  app: TestApp['app'];
  parts: Parts;
  /** Requests without a response. */
  readonly open: Set<unknown>;
  isSpent?: boolean;
}

/** In the slow tests, the overview gives up on the database after 2 s, which a busy machine can exceed. This clock waits a minute. */
const patientClock: Clock = { ...systemClock, sleep: (_ms, signal) => systemClock.sleep(60_000, signal) };

/** To build an app takes longer than most tests, so an app stays with its database for the next test with the same settings. */
const sparesByPool = new WeakMap<Database['pool'], Map<string, BuiltApp>>();

/** An app reads these when it is built, and keeps no state for them. */
const settingNames = ['signsCallbacks'];

/**
 * Not listening yet: use `inject`, or `listen({ port: 0 })` for real sockets. An earlier test may have used the app, unless
 * `overrides` is empty or has more than parts and settings. The parts are new, but the limits on log lines and the key for cursors are not.
 */
export async function createTestApp(
  t: Test,
  database: Database,
  overrides?: Partial<AppDependencies>,
): Promise<TestApp> {
  let text = '';
  const log = {
    write(line: string) {
      text += line;
    },
  };
  const { metrics = new Metrics() } = overrides ?? {};
  const usualParts = {
    database,
    log,
    metrics,
    snapshots: new Snapshots({ database, clock: patientClock }),
    journal: new WorkJournal({ metrics, logger: testLogger('debug', log), clock: systemClock }),
    memory: new MemoryBudget(256 * 1_048_576, systemClock),
    vault: new Vault([randomBytes(32)]),
    secrets: new Set(['API_KEY']),
  };
  const parts = { ...usualParts, ...overrides };
  const names = Object.keys(overrides ?? {});
  const canShare = names.length > 0 && names.every((name) => name in usualParts || settingNames.includes(name));
  const isShared = (overrides === undefined || canShare) && isPlainTestDatabase(database);
  const spares = isShared ? sparesOf(database.pool) : new Map<string, BuiltApp>();
  const settings = JSON.stringify([database.max, ...settingNames.map((name) => parts[name])]);
  const built: BuiltApp =
    spares.get(settings) ?? (isShared ? buildShared(parts) : { app: build(parts), parts, open: new Set() });
  spares.delete(settings);
  built.parts = parts;
  const { app } = built;
  t.teardown(async () => {
    // A request that is still open must not reach the next test.
    const isIdle = built.open.size === 0 && !app.server.listening;
    if (!isShared || !isIdle || built.isSpent || spares.has(settings)) return app.close();
    spares.set(settings, built);
  });
  await app.ready();
  return {
    app,
    logLines: () =>
      text
        .split('\n')
        .filter(Boolean)
        .map((line) => JSON.parse(line) as Record<string, unknown>),
    logText: () => text,
  };
}

function build({ log, ...parts }: Parts & Partial<AppDependencies>): TestApp['app'] {
  return buildApp({
    logger: testLogger('debug', log),
    clock: processClock,
    processLevels: () => ({ slots: 0, slotsUsed: 0, unwritten: 0 }),
    keyRetentionDays: 7,
    adminKey: undefined,
    readiness: () => [],
    // To make the document takes seconds. test/unit/http/openapi.test.ts checks that this file is equal.
    readOpenApi: async () => readDocument('openapi/openapi.json'),
    ...parts,
  });
}

function sparesOf(pool: Database['pool']): Map<string, BuiltApp> {
  const known = sparesByPool.get(pool);
  if (known !== undefined) return known;
  const spares = new Map<string, BuiltApp>();
  sparesByPool.set(pool, spares);
  const closeAll = async () => {
    const closing = [...spares.values()].map(({ app }) => app.close());
    spares.clear();
    await Promise.all(closing);
  };
  // A database that loses a connection gets no further test.
  pool.once('remove', closeAll);
  serverScope.teardown(closeAll);
  return spares;
}

/** An app that uses the parts of whichever test has it now. */
function buildShared(parts: Parts): BuiltApp {
  const current = (name: keyof Parts) =>
    new Proxy(parts[name], {
      get(_, member) {
        const value = built.parts[name][member];
        return typeof value === 'function' ? (...args) => built.parts[name][member](...args) : value;
      },
    });
  const built = { parts, open: new Set() } as BuiltApp;
  const names = Object.keys(parts).filter((name) => !settingNames.includes(name));
  built.app = build({ ...parts, ...Object.fromEntries(names.map((name) => [name, current(name)])) });
  built.app.addHook('onRequest', async (request) => {
    built.open.add(request);
    // The app keeps this advice by the time of its snapshot, and the counted clock gives the next test the same times and ids.
    built.isSpent ||= request.url.startsWith('/admin/overview');
  });
  built.app.addHook('onResponse', async (request) => void built.open.delete(request));
  built.app.addHook('preClose', async () => {
    built.isSpent = true;
  });
  return built;
}

/** A database that nobody can reach; closed when `t` ends. */
export function unreachableDatabase(t: Test): Database {
  // Port 1 (tcpmux) is never listened to on a machine that runs tests.
  const database = openDatabase({
    connectionString: 'postgres://nobody@127.0.0.1:1/none',
    max: 1,
    logger: testLogger(),
  });
  t.teardown(() => database.close());
  return database;
}
