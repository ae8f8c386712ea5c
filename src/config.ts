/**
 * Turns the environment into a `Config`, and is the only file that reads it. Reports all errors at once, each with the
 * variable's name and the allowed values. A variable that is set but empty is an error, because its meaning would be unclear.
 * Variables that other programs read too cause a warning where Sluice can do without them.
 * Messages never repeat values that may be secret.
 */
import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { followFile, secretReader, withFiles } from './config/secret-files.ts';
import { clientSchema, describe, type Environment, fromFiles, isHost, type Role, schema } from './config/variables.ts';
import { asksForOtherSchema, completeDatabaseUrl, type DatabaseUrl } from './db/database-url.ts';
import { skipsExpectedCheck } from './db/tls.ts';
import { keysVariable } from './engine/decisions/credentials/vault.ts';
import { type Proxies, readProxies } from './engine/io/outbound/proxies.ts';
import { callbackSecretName } from './engine/model/jobs/callback.ts';
import type { FaultPlan } from './system/fault-points.ts';
import { nearName } from './system/near-name.ts';
import { readTracing } from './system/tracing-variables.ts';

export interface Config {
  /** undefined: the embedded PostgreSQL. */
  readonly databaseUrl: DatabaseUrl | undefined;
  /** A direct connection, for when `databaseUrl` points to a connection pooler; undefined: not set. */
  readonly directUrl: DatabaseUrl | undefined;
  readonly dataDir: string;
  readonly host: string;
  /** 0: a free one. */
  readonly port: number;
  /** Path of the file with definitions; undefined: there is none. */
  readonly configFile: string | undefined;
  /** Names of environment variables that headers and credentials may use. */
  readonly secrets: ReadonlySet<string>;
  /** The value of one of `secrets`, read now; undefined: not allowed or not set. */
  readonly readSecret: (name: string) => string | undefined;
  /** For `${env:NAME}` in the config file; undefined: not set. */
  readonly readVariable: (name: string) => string | undefined;
  /** For each of `secrets` that comes from a file: when it was last written, in milliseconds since 1970. */
  readonly filesWrittenMs: ReadonlyMap<string, number>;
  /** For stored credentials. The first one encrypts. */
  readonly encryptionKeys: readonly Buffer[];
  readonly proxies: Proxies;
  /** Whether the secret that callbacks are signed with is set. */
  readonly signsCallbacks: boolean;
  readonly roles: ReadonlySet<Role>;
  /** undefined: everything is open, on a loopback address only. */
  readonly adminKey: string | undefined;
  readonly concurrency: number;
  /** Live calls that are open at once, waiting or in flight. */
  readonly liveCalls: number;
  readonly liveBodyBytes: number;
  readonly leaseSeconds: number;
  readonly shutdownSeconds: number;
  readonly poolMax: number;
  readonly retentionDays: number;
  readonly keyRetentionDays: number;
  readonly eraseAfterDays: number | undefined;
  /** Submissions a minute of one key or address; undefined: any number. */
  readonly intakePerMinute: number | undefined;
  /** Mean delay of the event loop, in milliseconds, above which expensive requests are refused. undefined: never. */
  readonly shedDelayMs: number | undefined;
  /** An operator says that the database was restored from a backup: no calls until `POST /admin/resume`. */
  readonly restored: boolean;
  /** Ends the ids of batches and jobs, so that a proxy can route requests by id. */
  readonly cell: number;
  readonly logLevel: string;
  /** Calls are recorded as spans and sent to a collector. */
  readonly tracing: boolean;
  /** For tests: where this process is to break (system/fault-points.ts); undefined: nowhere. */
  readonly faultPlan: FaultPlan | undefined;
  /** npm or npx started this process, through a shell that does not pass signals on. */
  readonly startedByNpm: boolean;
  /** Warnings to log at the start. */
  readonly warnings: readonly string[];
}

const prefix = 'SLUICE_';
/** Kubernetes sets these variables in every container if a Service is named `sluice`. */
const ofKubernetes = /^SLUICE_(SERVICE|PORT)(_|$)/;

/** The environment is invalid. Each issue is one line of the message. */
export class ConfigError extends Error {
  readonly issues: readonly string[];

  constructor(issues: readonly string[]) {
    super(issues.join('\n'));
    this.name = 'ConfigError';
    this.issues = issues;
  }
}

/** A key must outlast a repeated submission, also where jobs are deleted early to save space. */
const leastKeyDays = 7;

/** Without SLUICE_CONFIG, the first of these that exists is the config file. */
const defaultConfigFiles = ['sluice.json', 'sluice.jsonc', 'sluice.yaml', 'sluice.yml'];

/** Checks the environment. Throws a ConfigError with every issue in it. */
export function loadConfig(given: Environment = process.env): Config {
  const issues: string[] = [];
  const warnings: string[] = [];
  const env = withFiles(given, issues, warnings);
  const proxies = readProxies(env, issues);
  const [databaseUrl, directUrl] = ['DATABASE_URL', 'SLUICE_DIRECT_URL'].map((name) =>
    followFile(name, completeUrl(name, env, issues, warnings), given),
  );
  const parsed = schema.safeParse(env);
  if (!parsed.success) issues.push(...parsed.error.issues.map((issue) => describe(issue, env)));
  const { misspelt, unknown } = strangers(env);
  issues.push(...misspelt);
  const openHost = openHostIssue(env);
  if (openHost !== undefined) issues.push(openHost);
  if (env.SLUICE_FAULT_POINTS !== undefined && env.NODE_ENV !== 'test') {
    issues.push('SLUICE_FAULT_POINTS: breaks the process on purpose, so it is allowed only with NODE_ENV=test');
  }
  if (!parsed.success || issues.length > 0) throw new ConfigError(issues);

  const found = parsed.data;
  const secrets = new Set(found.SLUICE_SECRETS);
  const { readSecret, filesWrittenMs } = secretReader(secrets, given, warnings);
  const { tracing, warnings: tracingWarnings } = readTracing(env);
  warnings.push(...tracingWarnings);
  if (found.SLUICE_ERASE_AFTER_DAYS === 0) {
    warnings.push(
      'SLUICE_ERASE_AFTER_DAYS: 0 erases each job as soon as it has ended; to keep jobs, remove the variable',
    );
  }
  return {
    databaseUrl,
    directUrl,
    dataDir: resolve(found.SLUICE_DATA_DIR),
    host: found.HOST,
    port: found.PORT,
    configFile: found.SLUICE_CONFIG ?? findConfigFile(warnings),
    secrets,
    readSecret,
    readVariable: variableReader(given),
    filesWrittenMs,
    encryptionKeys: found[keysVariable],
    proxies,
    signsCallbacks: found[callbackSecretName] !== undefined,
    roles: new Set(found.SLUICE_ROLES),
    adminKey: found.SLUICE_ADMIN_KEY,
    concurrency: found.SLUICE_CONCURRENCY,
    liveCalls: found.SLUICE_LIVE_CALLS,
    liveBodyBytes: found.SLUICE_LIVE_BODY_MIB * 1_048_576,
    leaseSeconds: found.SLUICE_LEASE_SECONDS,
    shutdownSeconds: found.SLUICE_SHUTDOWN_SECONDS,
    poolMax: found.SLUICE_POOL_MAX,
    retentionDays: found.SLUICE_RETENTION_DAYS,
    keyRetentionDays: found.SLUICE_KEY_RETENTION_DAYS ?? Math.max(found.SLUICE_RETENTION_DAYS, leastKeyDays),
    eraseAfterDays: found.SLUICE_ERASE_AFTER_DAYS,
    intakePerMinute: found.SLUICE_INTAKE_PER_MINUTE,
    shedDelayMs: found.SLUICE_SHED_DELAY_MS === 0 ? undefined : found.SLUICE_SHED_DELAY_MS,
    restored: found.SLUICE_RESTORED === 1,
    cell: found.SLUICE_CELL,
    logLevel: found.LOG_LEVEL,
    tracing,
    faultPlan: found.SLUICE_FAULT_POINTS,
    startedByNpm: env.npm_lifecycle_event !== undefined,
    warnings: [...new Set(warnings), ...unknown, ...shortKeyWarning(found.SLUICE_ADMIN_KEY)],
  };
}

/** Only a worker needs the values of secrets, so another process cannot tell whether one is missing. */
export function secretsOfWorker({ roles, readSecret }: Config): Config['readSecret'] | undefined {
  return roles.has('worker') ? readSecret : undefined;
}

/** The part of the environment that `check` needs, so that it works where the rest is not set up. */
export function loadSecrets(env: Environment = process.env): Pick<Config, 'secrets' | 'readSecret' | 'readVariable'> {
  const parsed = schema.pick({ SLUICE_SECRETS: true }).safeParse(env);
  if (!parsed.success) throw new ConfigError(parsed.error.issues.map((issue) => describe(issue, env)));
  const secrets = new Set(parsed.data.SLUICE_SECRETS);
  return { secrets, readSecret: secretReader(secrets, env, []).readSecret, readVariable: variableReader(env) };
}

/** The part of the environment that the client commands need. */
export function loadClientConfig(env: Environment = process.env): {
  url: string | undefined;
  apiKey: string | undefined;
} {
  const parsed = clientSchema.safeParse(env);
  if (!parsed.success) throw new ConfigError(parsed.error.issues.map((issue) => describe(issue, env)));
  return { url: parsed.data.SLUICE_URL, apiKey: parsed.data.SLUICE_API_KEY };
}

/** Whether a test has started this process, and wants its deadlines lengthened. */
export function wantsLongDeadlines(env: Environment = process.env): boolean {
  return env.TEST_LONG_DEADLINES === '1';
}

/** The size of libuv's pool. Like libuv, it takes a value that is no number for 1. */
export function threadPoolSize({ UV_THREADPOOL_SIZE: size = '4' }: Environment = process.env): number {
  return Math.min(Math.max(Number.parseInt(size, 10) || 1, 1), 1024);
}

/** The whole environment, for child processes and for the variables of libraries. */
export function inheritedEnvironment(): Environment {
  return process.env;
}

function findConfigFile(warnings: string[]): string | undefined {
  const [first, ...others] = defaultConfigFiles.filter((name) => existsSync(name));
  for (const name of others) {
    warnings.push(`${name}: is ignored, because ${first} exists too; remove one of them, or set SLUICE_CONFIG`);
  }
  return first;
}

/** `PG…` variables supply the parameters that the URL omits. */
function completeUrl(name: string, env: Environment, issues: string[], warnings: string[]): string | undefined {
  const url = env[name];
  if (url === undefined || url === '') return undefined;
  try {
    const completed = completeDatabaseUrl(url, env);
    if (skipsExpectedCheck(completed)) {
      warnings.push(
        `${name}: ssl=true accepts any certificate; to check it, use sslmode=verify-full, and set sslrootcert to a file or to system`,
      );
    }
    if (asksForOtherSchema(completed)) {
      issues.push(
        `${name}: Sluice always uses the schema sluice, so give each environment its own database, and remove schema and search_path from the URL and from PGOPTIONS`,
      );
    }
    return completed;
  } catch (error) {
    issues.push(`${name}: ${(error as Error).message}`);
    return undefined;
  }
}

function variableReader(env: Environment): Config['readVariable'] {
  return (name) => (Object.hasOwn(env, name) ? env[name] : undefined);
}

/** A shorter key can be guessed. */
const shortestGoodKey = 16;

/** Only a warning, because any key is good enough on a developer's machine. Never prints the key. */
function shortKeyWarning(key: string | undefined): string[] {
  if (key === undefined || key.length >= shortestGoodKey) return [];
  return [
    `SLUICE_ADMIN_KEY: has fewer than ${shortestGoodKey} characters, so it may be guessed; better: openssl rand -hex 32`,
  ];
}

/** Without keys everybody who reaches the port may do everything, so only this machine may reach it. */
function openHostIssue(env: Environment): string | undefined {
  const host = env.HOST ?? '127.0.0.1';
  if (env.SLUICE_ADMIN_KEY !== undefined || !isHost(host) || isLoopback(host)) return undefined;
  return `SLUICE_ADMIN_KEY: must be set if HOST is not a loopback address (127.0.0.1, ::1, localhost), and HOST is ${JSON.stringify(host)}`;
}

export function isLoopback(host: string): boolean {
  return /^localhost$/i.test(host) || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}

/** Finds unknown `SLUICE_` variables, so that a typo is noticed. Misspelt names are errors; others cause a warning. */
function strangers(env: Environment): { misspelt: string[]; unknown: string[] } {
  const known = [
    ...Object.keys({ ...schema.shape, ...clientSchema.shape }),
    ...fromFiles.map((name) => `${name}_FILE`),
  ].filter((name) => name.startsWith(prefix));
  const ends = known.map((name) => name.slice(prefix.length));
  const named = (env.SLUICE_SECRETS ?? '').split(',').map((name) => name.trim());
  const secrets = new Set(named.flatMap((name) => [name, `${name}_FILE`]));
  const misspelt: string[] = [];
  const unknown: string[] = [];
  for (const name of Object.keys(env)) {
    if (!name.startsWith(prefix) || known.includes(name) || secrets.has(name) || ofKubernetes.test(name)) continue;
    // Compared without the prefix, which would make everything alike.
    const near = nearName(name.slice(prefix.length), ends);
    if (near === undefined) unknown.push(`${name}: there is no such variable, so it does nothing`);
    else misspelt.push(`${name}: there is no such variable (did you mean ${prefix}${near}?)`);
  }
  return { misspelt, unknown };
}
