/** The HTTP side on a database, without workers or a process of its own; its log lines are there to look at. */
import { randomBytes } from 'node:crypto';
import type { Test } from 'tap';
import { type AppDependencies, buildApp } from '../../src/app.ts';
import { readOpenApi } from '../../src/compose/openapi/read-document.ts';
import { type Database, openDatabase } from '../../src/db/database.ts';
import { Vault } from '../../src/engine/decisions/credentials/vault.ts';
import { WorkJournal } from '../../src/engine/io/journal/work-journal.ts';
import { Snapshots } from '../../src/features/overview/snapshots.ts';
import { type Clock, systemClock } from '../../src/system/clock.ts';
import { MemoryBudget } from '../../src/system/memory-budget.ts';
import { Metrics } from '../../src/system/metrics.ts';
import { processClock } from './counted-clock.ts';
import './built-threads.ts';
import { testLogger } from './log.ts';

export interface TestApp {
  readonly app: ReturnType<typeof buildApp>;
  /** Log lines so far, parsed; the text is in `logText`. */
  logLines(): Record<string, unknown>[];
  logText(): string;
}

/** In the slow tests, the overview gives up on the database after 2 s, which a busy machine can exceed. This clock waits a minute. */
const patientClock: Clock = { ...systemClock, sleep: (_ms, signal) => systemClock.sleep(60_000, signal) };

/** Not listening yet: use `inject`, or `listen({ port: 0 })` for real sockets. Closed when `t` ends. */
export async function createTestApp(
  t: Test,
  database: Database,
  overrides: Partial<AppDependencies> = {},
): Promise<TestApp> {
  let text = '';
  const logger = testLogger('debug', {
    write: (line) => {
      text += line;
    },
  });
  const { metrics = new Metrics() } = overrides;
  const app = buildApp({
    logger,
    clock: processClock,
    database,
    snapshots: new Snapshots({ database, clock: patientClock }),
    metrics,
    journal: new WorkJournal({ metrics, logger, clock: systemClock }),
    processLevels: () => ({ slots: 0, slotsUsed: 0, unwritten: 0 }),
    memory: new MemoryBudget(256 * 1_048_576, systemClock),
    secrets: new Set(['API_KEY']),
    vault: new Vault([randomBytes(32)]),
    keyRetentionDays: 7,
    adminKey: undefined,
    readiness: () => [],
    readOpenApi,
    ...overrides,
  });
  t.teardown(() => app.close());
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
