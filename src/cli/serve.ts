/**
 * `sluice serve`: runs the service until a signal stops it. Owns the life of the process: the ready line, signals, exit codes.
 * The first SIGTERM, SIGINT or SIGHUP drains the process. A further SIGTERM or SIGINT ends it at once.
 */
import { once } from 'node:events';
import { constants } from 'node:os';
import { Command } from 'commander';
import { type Config, inheritedEnvironment, loadConfig } from '../config.ts';
import { systemClock } from '../system/clock.ts';
import { integerOption } from '../system/integer-option.ts';
import { hangUpAdvice, stopOnSignals } from '../system/interrupt.ts';
import { createLogger, type Logger } from '../system/logger.ts';
import { isTerminal, printLog } from '../system/terminal.ts';
import { version } from '../system/version.ts';

const parentPollMs = 500;
/** npm forwards the Ctrl-C that the terminal has already sent to this process. */
const npmEchoMs = 1_000;

const environmentHelp = `
Environment:
  DATABASE_URL               URL of your PostgreSQL, version 14 or newer (an embedded one)
  SLUICE_DIRECT_URL          the same database without the connection pooler, for migrations and notifications
  SLUICE_DATA_DIR            data directory of the embedded PostgreSQL (./.sluice)
  HOST                       address to listen on (127.0.0.1)
  PORT                       port to listen on; 0 picks a free port and logs it (3000)
  SLUICE_CONFIG              file of upstreams, rate limits and queues (./sluice.json or ./sluice.yaml if present)
  SLUICE_SECRETS             environment variables that headers and credentials may use, separated by commas
  SLUICE_ENCRYPTION_KEYS     keys for stored credentials, each 32 bytes in base64, separated by commas; the first
                             one encrypts (with the embedded PostgreSQL: a key in the data directory)
  SLUICE_ROLES               the parts that this process runs: api, worker or both (api,worker)
  SLUICE_ADMIN_KEY           API key with all scopes; required unless HOST is a loopback address
  SLUICE_CALLBACK_SECRET     signs the callbacks of batches, which need it: whsec_ and 16 to 64 random bytes in base64
  SLUICE_CONCURRENCY         worker slots: the most calls of jobs that this process makes at once (32)
  SLUICE_LIVE_CALLS          live calls in this process, waiting or in flight; one tenant gets half of them (2048)
  SLUICE_LIVE_BODY_MIB       largest request body of a live call, in MiB (32)
  SLUICE_LEASE_SECONDS       how long the jobs of a crashed worker wait before another worker takes them (30)
  SLUICE_SHUTDOWN_SECONDS    how long SIGTERM waits for calls in flight (25)
  SLUICE_POOL_MAX            the most PostgreSQL connections for queries; a process can open two more (10)
  SLUICE_RETENTION_DAYS      how long a batch is kept after its last job ended or one of its keys was submitted again (30)
  SLUICE_KEY_RETENTION_DAYS  the same for idempotency keys and receipts (as SLUICE_RETENTION_DAYS, but at least 7)
  SLUICE_ERASE_AFTER_DAYS    erase a job's request and answers this long after it ended or was dismissed; 0: at once (never)
  SLUICE_INTAKE_PER_MINUTE   most submissions per minute from one key or address, for each process (no limit)
  SLUICE_SHED_DELAY_MS       delay of the event loop above which expensive requests are refused; 0: never (2000)
  SLUICE_RESTORED            1: the database was restored, so make no calls until POST /admin/resume (0)
  SLUICE_CELL                number of this database cell, which ends the ids of its batches and jobs (0)
  LOG_LEVEL                  fatal, error, warn, info, debug, trace or silent (info)
  OTEL_EXPORTER_OTLP_ENDPOINT  URL of the OpenTelemetry collector that receives traces
  HTTPS_PROXY, HTTP_PROXY    proxy for calls to https and http upstreams; NO_PROXY lists the exceptions

To read a value from a file, set DATABASE_URL_FILE, SLUICE_DIRECT_URL_FILE, SLUICE_ADMIN_KEY_FILE, SLUICE_ENCRYPTION_KEYS_FILE
or SLUICE_CALLBACK_SECRET_FILE to its path. NAME_FILE also works for each name in SLUICE_SECRETS.`;

export function serveCommand(): Command {
  return new Command('serve')
    .option('--host <address>', 'address to listen on; overrides HOST')
    .option('--port <number>', 'port to listen on; overrides PORT', integerOption(0, 65_535))
    .addHelpText('after', environmentHelp)
    .action(async ({ host, port }: { host?: string; port?: number }) => {
      const env = inheritedEnvironment();
      const config = loadConfig({ ...env, HOST: host ?? env.HOST, PORT: port?.toString() ?? env.PORT });
      const logger = createLogger(config.logLevel);
      logger.info({ version, node: process.versions.node, roles: [...config.roles] }, 'starting');
      for (const warning of config.warnings) logger.warn(warning);
      if (config.adminKey === undefined && config.roles.has('api')) {
        logger.warn(
          'this service has no API key, so everyone who reaches it has all scopes; set SLUICE_ADMIN_KEY before you add a proxy',
        );
      }
      await serve(config, logger);
    });
}

async function serve(config: Config, logger: Logger): Promise<void> {
  const stop = new AbortController();
  listenForSignals(stop, logger, config.startedByNpm ? npmEchoMs : 0);
  if (config.startedByNpm) void stopWithParent(stop, logger);
  endOnUncaughtErrors(logger);
  const { startService } = await import('../compose.ts');
  const service = await startService(config, logger, stop.signal);
  if (service === undefined) {
    logger.info('stopped before it was ready');
    return;
  }
  logger.info({ address: service.address, worker_id: service.workerId }, 'ready');
  if (isTerminal('stderr')) printLog(`${readyLine(service.address, config.roles.has('api'))}\n`, 'stderr');
  if (!stop.signal.aborted) await once(stop.signal, 'abort');
  await service.stop();
  logger.info('stopped');
}

/** For a person at a terminal. A browser cannot open an address that stands for all addresses. */
export function readyLine(address: string, hasDashboard: boolean): string {
  const local = address.replace(/\/\/(0\.0\.0\.0|\[::\]):/, '//127.0.0.1:');
  return `Sluice is ready. ${hasDashboard ? `The dashboard is at ${local}/` : 'This process runs only workers'} (Ctrl-C stops it)`;
}

/** Ignores a second signal within `echoMs`, because it is a copy of the first one. */
function listenForSignals(stop: AbortController, logger: Logger, echoMs: number): void {
  let firstMs = 0;
  stopOnSignals(stop, {
    onFirst(signal) {
      firstMs = systemClock.monotonicMs();
      logger.info({ signal, ...(signal === 'SIGHUP' && { advice: hangUpAdvice }) }, 'shutting down');
    },
    onRepeat(signal) {
      if (systemClock.monotonicMs() - firstMs < echoMs) return;
      logger.warn({ signal }, 'received a second signal: ending at once');
      // The exit code that a shell gives to a process that this signal has killed.
      process.exit(128 + constants.signals[signal]);
    },
  });
}

/** If npx is stopped, its shell ends without passing on the signal. This process then gets a new parent. */
async function stopWithParent(stop: AbortController, logger: Logger): Promise<void> {
  const parent = process.ppid;
  while (!stop.signal.aborted && process.ppid === parent) await systemClock.sleep(parentPollMs, stop.signal);
  if (stop.signal.aborted) return;
  logger.info('npm, which started this process, is gone: shutting down');
  stop.abort();
}

/** After an unexpected error, the process must not continue. Its lease expires, and another worker takes over its jobs. */
function endOnUncaughtErrors(logger: Logger): void {
  process.on('uncaughtException', (err) => {
    logger.fatal({ err }, 'unexpected error; the process ends');
    process.exit(1);
  });
}
