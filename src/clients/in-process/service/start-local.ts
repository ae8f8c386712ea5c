/**
 * Starts a private Sluice service inside the process of `sluice run`, for a user who has no service. `LocalPlan` has
 * its upstream and rate limits, made from the options. It listens on loopback, and its API key exists only in memory.
 * It never deletes old jobs, so a run that is repeated months later still sends nothing twice.
 */
import { randomBytes } from 'node:crypto';
import { setFlagsFromString } from 'node:v8';
import { eq } from 'drizzle-orm';
import { Agent } from 'undici';
import { type Embedding, startService } from '../../../compose.ts';
import { type Config, ConfigError, loadConfig } from '../../../config.ts';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { inSeconds, orm } from '../../../db/orm.ts';
import { batches, batchStreams, workers } from '../../../db/schema.ts';
import { noticeRestore } from '../../../engine/io/definitions/restored.ts';
import { readWindows, type StoredWindow } from '../../../engine/io/windows/read-rate-windows.ts';
import { type Chores, reap } from '../../../engine/worker/maintenance.ts';
import { droppedOutcomes } from '../../../engine/worker/settler.ts';
import type { DefinitionDependencies } from '../../../features/definitions/manage-definitions.ts';
import { resumeService } from '../../../features/definitions/resume.ts';
import { type Judged, judgeJobs } from '../../../features/failures/judge-jobs.ts';
import { defaultTenant } from '../../../system/access.ts';
import { systemClock } from '../../../system/clock.ts';
import { createLogger, type Logger } from '../../../system/logger.ts';
import { UsageError } from '../../commands/run-client-command.ts';
import { SluiceClient } from '../../library/index.ts';
import type { LocalPlan } from '../plan/plan.ts';
import { applyPlan } from './apply-plan.ts';
import { type EarlierSecrets, readEarlierSecrets } from './earlier-secrets.ts';
import { FirstCalls } from './first-calls.ts';
import { hasLocalDatabase, openLocalDatabase, openToRead } from './local-database.ts';

export interface LocalOptions {
  /** Continue even if the first calls all fail. */
  readonly keepGoing?: boolean | undefined;
  /** Leave the definitions of the last run, and the version of the data, as they are. Do not call `send` then. */
  readonly onlyReads?: boolean;
  /** Receives warnings for people. */
  readonly say: (line: string) => void;
}

export interface Local {
  readonly client: SluiceClient;
  readonly upstream: string;
  /** Applies this run's `--rule` and `--expect` to the stored answers of these jobs. */
  judge(jobIds: AsyncIterable<readonly string[]>): Promise<Judged>;
  readonly secrets: EarlierSecrets;
  /** What earlier runs have used of the plan's limits. Empty without `onlyReads`. */
  readonly windows: readonly StoredWindow[];
  /** Starts the calls of this batch, and no others. Call it once, after the batch has all its lines. */
  send(batchId: string): Promise<void>;
  /** Aborts when the first calls have all failed, and no more leave. The reason is a FirstFailures. */
  readonly gaveUp: AbortSignal;
  /** Starts no more calls, and waits until those in flight are stored. The client still works. */
  halt(): Promise<void>;
  /** Waits for the calls in flight, and stops the database. */
  stop(): Promise<void>;
}

/** The variables that apply without a service. The others may be meant for a service or another application. */
const applies = /^(SLUICE_DATA_DIR|PG[A-Z_]+|(https?|no)_proxy)$/i;

const noChores: Chores = () => [];

const jobsAtOnce = 10_000;

/** Throws a UsageError or a ConfigError, or the reason of `signal`. */
export async function startLocal(
  plan: LocalPlan,
  { keepGoing = false, onlyReads = false, say }: LocalOptions,
  signal: AbortSignal,
): Promise<Local> {
  // By default, V8 lets the heap of a long run grow to four times its live data before it collects the garbage.
  setFlagsFromString('--heap-growing-percent=50');
  const config = configOf(plan);
  const database = await (onlyReads ? openToRead : openLocalDatabase)(config, plainLogger('warn', say));
  try {
    let deps!: DefinitionDependencies;
    const jobCap = new FirstCalls({ keepGoing, clock: systemClock, notifyWorkers: () => deps.notifyWorkers?.() });
    let secrets!: EarlierSecrets;
    let windows: StoredWindow[] = [];
    const windowNames = [...plan.rateLimits.keys()].map((limit) => ({ limit, partitionKey: '' }));
    const runSettings = new Map([[plan.upstream, plan.runSettings]]);
    const embedding: Embedding = {
      // The worker does no periodic cleanup, and does not assume that the API honours idempotency keys. `jobCap` lets
      // only a few calls go until one succeeds.
      worker: { chores: noChores, mayIgnoreKeys: true, runSettings, jobCap },
      async prepare(given) {
        deps = given;
        // Frees the jobs of killed runs. Then notes which secrets the last run had, before this run's plan replaces it.
        await takeOver(deps);
        secrets = await readEarlierSecrets(deps.database, plan);
        if (onlyReads) {
          windows = await readWindows(deps.database, windowNames);
          return;
        }
        await secrets.store();
        await applyPlan(deps, plan);
        if (await noticeRestore(deps.database, false)) {
          say(
            'the database was restored from a backup, so its unfinished calls count as lost; rows that it lacks are sent again',
          );
          await resumeService(deps, 'check', true);
        }
      },
    };
    const databaseUrl = database.connectionString;
    const service = await startService({ ...config, databaseUrl }, plainLogger('error', say), signal, embedding);
    if (service === undefined) throw signal.reason;
    // Under NODE_USE_ENV_PROXY, a plain `fetch` would send the rows and the admin key through `HTTP_PROXY`.
    // The cast is needed because Node's types have their own copy of undici's.
    const dispatcher = new Agent() as unknown as NonNullable<RequestInit['dispatcher']>;
    const fetchDirectly: typeof fetch = (url, init) => fetch(url, { ...init, dispatcher });
    let stopped: Promise<void> | undefined;
    return {
      client: new SluiceClient({ baseUrl: service.address, apiKey: config.adminKey, fetch: fetchDirectly }),
      upstream: plan.upstream,
      gaveUp: jobCap.gaveUp,
      judge: (jobIds) => judgeJobs(deps, jobIds, { tenant: defaultTenant, dryRun: false, runSettings }),
      secrets,
      windows,
      async send(batchId) {
        await keepOnlyJobsOf(deps.database, batchId);
        await forgetConnectionErrors(deps.database);
        jobCap.begin();
        deps.notifyWorkers?.();
      },
      halt: service.drainWorker,
      stop() {
        jobCap.end();
        stopped ??= service.stop().finally(() => database.stop());
        return stopped;
      },
    };
  } catch (error) {
    await database.stop();
    throw error;
  }
}

/** false: `startLocal` would create the database. */
export function hasData(plan: LocalPlan): boolean {
  return hasLocalDatabase(configOf(plan));
}

function configOf({ environment, database, secrets, concurrency }: LocalPlan): Config {
  const variables = Object.fromEntries(Object.entries(environment).filter(([name]) => applies.test(name)));
  try {
    return {
      ...loadConfig({ ...variables, DATABASE_URL: database }),
      port: 0,
      adminKey: randomBytes(32).toString('hex'),
      secrets: new Set(secrets.keys()),
      readSecret: (name) => secrets.get(name),
      // A worker keeps an eighth of its slots for other upstreams, so it needs more slots than `--concurrency`. A rate
      // limit of the plan enforces the exact number.
      concurrency: Math.ceil((concurrency * 8) / 7) + 1,
      shedDelayMs: undefined,
    };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    throw new UsageError(
      error.issues.map((issue) => issue.replace(/^DATABASE_URL/, '--database')),
      { cause: error },
    );
  }
}

/**
 * Prints each log message once, as plain text. At the level `error`, a message without an exception is about a call,
 * which the command reports itself. So it is skipped, unless it says that outcomes could not be stored.
 */
function plainLogger(level: string, say: LocalOptions['say']): Logger {
  const said = new Set<string>();
  return createLogger(level, {
    write(line) {
      const { msg, err } = JSON.parse(line) as { msg: string; err?: { message: string } };
      if (said.has(msg) || (level === 'error' && err === undefined && msg !== droppedOutcomes)) return;
      say(err === undefined ? msg : `${msg}: ${err.message}`);
      said.add(msg);
    },
  });
}

/**
 * Expires the leases of killed runs on their jobs and uploads, without the usual wait. Only one run can use the
 * database at a time, so all earlier processes have ended. A call that was in flight is then sent again, or held for
 * the user to decide, as the settings of its run say.
 */
async function takeOver({ database, clock }: DefinitionDependencies): Promise<void> {
  await orm(database)
    .update(workers)
    .set({ leaseExpiresAt: inSeconds(-1) });
  await orm(database)
    .update(batchStreams)
    .set({ heldUntil: inSeconds(-1) });
  while ((await reap({ database, clock, mayIgnoreKeys: true })) > 0);
}

/** Forgets the connection errors of earlier runs, because this process may have other certificates or proxies. */
async function forgetConnectionErrors(database: Database): Promise<void> {
  await database.query(`select ${fn}.forget_connection_errors()`, []);
}

/**
 * Makes the worker send only the jobs of this batch. It postpones all other jobs, and then brings back the earlier jobs
 * that this batch has submitted again. See sql/actions/other-runs.sql.
 */
async function keepOnlyJobsOf(database: Database, batchId: string): Promise<void> {
  const postpone = `select ${fn}.postpone_other_jobs($1, $2) as jobs`;
  while ((await database.query<{ jobs: number }>(postpone, [batchId, jobsAtOnce]))[0]!.jobs > 0);
  const [batch] = await orm(database).select({ total: batches.total }).from(batches).where(eq(batches.id, batchId));
  for (let from = 0; from < batch!.total; from += jobsAtOnce) {
    await database.query(`select ${fn}.bring_back_jobs($1, $2, $3)`, [batchId, from, from + jobsAtOnce]);
  }
}
