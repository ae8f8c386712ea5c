/** The first step of the start: reaches and migrates the database, opens the pool, and applies the definitions. */
import { type Config, secretsOfWorker } from '../config.ts';
import { checkPrivileges, UnfitDatabaseError } from '../db/check-server.ts';
import { type Database, DatabaseUnavailableError, openDatabase } from '../db/database.ts';
import { isDatabaseOfRuns } from '../db/database-of-runs.ts';
import type { DatabaseUrl } from '../db/database-url.ts';
import { type EmbeddedPostgres, startEmbedded } from '../db/embedded/embedded.ts';
import { ignoreInGit } from '../db/embedded/ignore-in-git.ts';
import { migrate, readNamesBeforeLockout } from '../db/migrate.ts';
import { Notices } from '../db/notices.ts';
import { findRoute } from '../db/route.ts';
import { type WaitOptions, waitUntilReachable } from '../db/wait-until-reachable.ts';
import { Vault } from '../engine/decisions/credentials/vault.ts';
import { withKeyFile } from '../engine/io/credentials/keys.ts';
import { initialQueue } from '../engine/io/definitions/initial-queue.ts';
import { noticeRestore } from '../engine/io/definitions/restored.ts';
import { DutyLoop } from '../engine/io/duties/duty-loop.ts';
import { WorkJournal } from '../engine/io/journal/work-journal.ts';
import type { Clock } from '../system/clock.ts';
import { deadlines } from '../system/deadlines.ts';
import { armFaultPoints, type FaultPoints, noFaultPoints } from '../system/fault-points.ts';
import type { Logger } from '../system/logger.ts';
import { Metrics } from '../system/metrics.ts';
import { StartError } from '../system/start-error.ts';
import { applyDefinitionsFile, type CheckedFile } from './definitions-file.ts';
import type { StartContext } from './start-context.ts';

/** The duration of a failover with the default settings of Patroni. */
const failoverSeconds = 30;
/** How long to wait for borrowed connections when the pool closes. */
const poolCloseMs = 5_000;

export interface PreparedDatabase {
  readonly connectionString: DatabaseUrl;
  /** Whether `connectionString` leads to a pooler or a proxy, so that each transaction must bring its settings. */
  readonly pooled: boolean;
  /** Gives each connection its own session; undefined: only the pooler is known. */
  readonly directUrl: DatabaseUrl | undefined;
  readonly embedded: EmbeddedPostgres | undefined;
  /** For the steps of the start that wait while the database is unavailable. */
  readonly reachable: WaitOptions;
}

/** The open database, and the other parts that the worker and HTTP share. */
export interface Store {
  readonly database: Database;
  readonly notices: Notices;
  readonly duties: DutyLoop;
  readonly vault: Vault;
  readonly journal: WorkJournal;
  readonly metrics: Metrics;
  readonly faultPoints: FaultPoints;
}

/** Starts or connects to the database, and migrates it unless the config file would then refuse the start. */
export async function prepareDatabase(
  { config, logger, clock, signal, parts }: StartContext,
  file: CheckedFile | undefined,
): Promise<PreparedDatabase> {
  const embedded =
    config.databaseUrl === undefined ? await startEmbedded({ dataDir: config.dataDir, logger, clock }) : undefined;
  if (embedded !== undefined) {
    parts.add('embedded PostgreSQL', () => embedded.stop());
    await ignoreInGit(config.dataDir, logger);
  }
  const connectionString = embedded?.connectionString ?? config.databaseUrl ?? '';
  const reachable: WaitOptions = { connectionString, logger, clock, withinMs: deadlines.startMs, signal };
  const route = await reach('DATABASE_URL', () => waitUntilReachable(reachable, () => findRoute(connectionString)));
  const directUrl = config.directUrl ?? (route === 'pooler' ? undefined : connectionString);
  if (directUrl === undefined) {
    logger.info('DATABASE_URL leads to a connection pooler: other processes notice new jobs by polling');
  }
  const forMigration = { ...reachable, connectionString: directUrl ?? connectionString };
  if (config.directUrl !== undefined) await reach('SLUICE_DIRECT_URL', () => waitUntilReachable(forMigration));
  await waitUntilReachable(forMigration, async () => {
    const storedNames = file && (await readNamesBeforeLockout(forMigration.connectionString));
    if (storedNames !== undefined) file!.checkInFull(storedNames);
    await migrate(forMigration.connectionString, initialQueue, logger, signal);
  }).catch(refuseIfUnfit);
  return { connectionString, pooled: route !== 'direct', directUrl, embedded, reachable };
}

export async function openStore(
  context: StartContext,
  { connectionString, pooled, directUrl }: PreparedDatabase,
): Promise<Store> {
  const { config, logger, clock, parts, embedding } = context;
  const vault = await openVault(config);
  const faultPoints =
    config.faultPlan === undefined ? noFaultPoints : armFaultPoints(config.faultPlan, { clock, logger });
  const metrics = new Metrics();
  // These observers cannot be stopped, and `sluice/testing` starts many services in one process.
  if (embedding === undefined) metrics.watchProcess();
  const journal = new WorkJournal({ metrics, logger, clock });
  const database = openDatabase({
    connectionString,
    pooled,
    leaseSeconds: config.leaseSeconds,
    max: config.poolMax,
    logger,
    faultPoints,
    onEndedJobs: (ended) => journal.jobsEnded(ended),
    onHeldJobs: (held) => journal.jobsHeld(held),
  });
  journal.readFrom(database);
  parts.add('pool', () => closePool(database, logger, clock));
  const notices = new Notices({ database, connectionString: directUrl, logger, clock });
  parts.add('notices', () => notices.stop());
  const duties = new DutyLoop({ database, clock, logger });
  return { database, notices, duties, vault, journal, metrics, faultPoints };
}

/** Refuses a database that the service cannot use, and warns of a risky one. */
export async function checkDatabase(
  { config, logger, embedding }: StartContext,
  { database }: Store,
  reachable: WaitOptions,
): Promise<void> {
  await waitUntilReachable(reachable, () => checkPrivileges(database)).catch(refuseIfUnfit);
  if (embedding === undefined && (await waitUntilReachable(reachable, () => isDatabaseOfRuns(database)))) {
    throw new StartError([
      'DATABASE_URL: `sluice run --database` keeps its calls there; give the service another database',
    ]);
  }
  if (await waitUntilReachable(reachable, () => noticeRestore(database, config.restored))) {
    logger.warn('the database was restored from a backup: no calls are made until you send POST /admin/resume');
  }
  if (config.leaseSeconds <= failoverSeconds && (await waitUntilReachable(reachable, () => hasStandby(database)))) {
    logger.warn('SLUICE_LEASE_SECONDS is no longer than a failover of PostgreSQL, so calls may be repeated after one');
  }
}

export async function applyDefinitions(
  context: StartContext,
  { database, vault, notices }: Store,
  reachable: WaitOptions,
  file: CheckedFile | undefined,
): Promise<void> {
  const { config, logger, clock, embedding } = context;
  const { secrets } = config;
  const [readSecret, notifyWorkers] = [secretsOfWorker(config), notices.notifyWorkers];
  const deps = { database, clock, secrets, readSecret, vault, notifyWorkers, logger };
  if (embedding !== undefined) await embedding.prepare(deps);
  else await waitUntilReachable(reachable, () => applyDefinitionsFile(file, deps));
}

/** The data directory of the embedded database must exist. */
export async function openVault({ encryptionKeys, databaseUrl, dataDir }: Config): Promise<Vault> {
  const keys = databaseUrl === undefined ? await withKeyFile(encryptionKeys, dataDir) : encryptionKeys;
  if (typeof keys === 'string') throw new StartError([keys]);
  return new Vault(keys);
}

/** Makes the first connection to the URL in this variable. */
async function reach<T>(variable: string, connect: () => Promise<T>): Promise<T> {
  try {
    return await connect();
  } catch (cause) {
    if (cause instanceof DatabaseUnavailableError || !(cause instanceof Error)) throw cause;
    // Waiting cannot fix these errors: a wrong password, a database that does not exist, a certificate that is not
    // trusted.
    const code = 'code' in cause ? ` (${cause.code})` : '';
    throw new StartError([`${variable}: ${cause.message}${code}`], { cause });
  }
}

function refuseIfUnfit(cause: unknown): never {
  throw cause instanceof UnfitDatabaseError ? new StartError([cause.message], { cause }) : cause;
}

async function closePool(database: Database, logger: Logger, clock: Clock): Promise<void> {
  const done = new AbortController();
  const closed = database.close().finally(() => done.abort());
  await Promise.race([closed, clock.sleep(poolCloseMs, done.signal)]);
  if (!done.signal.aborted) logger.warn('PostgreSQL connections did not close in time; abandoning them');
}

/** A standby matters for rate limits after a failover (sql/actions/failover.sql). */
async function hasStandby(database: Database): Promise<boolean> {
  const [row] = await database.query<{ found: boolean }>('select exists (select 1 from pg_stat_replication) as found');
  return row!.found;
}
