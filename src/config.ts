/**
 * Reads and checks the environment at the start, and is the only file that does. Reports all errors at once, each with the
 * variable's name and the allowed values. A variable that is set but empty is an error, because its meaning would be unclear.
 * Variables that other programs read too, and that an earlier release ignored, cause a warning where Sluice can do without them.
 * Messages never repeat values that may be secret.
 */

import { existsSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { z } from 'zod';
import { completeDatabaseUrl, type DatabaseUrl, followDatabaseUrl } from './db/database-url.ts';
import { skipsExpectedCheck } from './db/tls.ts';
import { isWebhookSecret } from './engine/decisions/credentials/types/standard-webhooks.ts';
import { keysVariable } from './engine/decisions/credentials/vault.ts';
import { parseKeys } from './engine/io/credentials/keys.ts';
import { type Proxies, readProxies } from './engine/io/outbound/proxies.ts';
import { callbackSecretName } from './engine/model/jobs/callback.ts';
import { type FaultPlan, parseFaultPlan } from './system/fault-points.ts';
import { maxSlots } from './system/max-slots.ts';
import { nearName } from './system/near-name.ts';
import { SecretFile } from './system/secret-file.ts';
import { readTracing } from './system/tracing-variables.ts';

export type Environment = Readonly<Record<string, string | undefined>>;
export type Role = 'api' | 'worker';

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

/** The environment is invalid. Each issue is one line of the message. */
export class ConfigError extends Error {
  readonly issues: readonly string[];

  constructor(issues: readonly string[]) {
    super(issues.join('\n'));
    this.name = 'ConfigError';
    this.issues = issues;
  }
}

const roles = ['api', 'worker'] as const;
const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent'] as const;
/** Without SLUICE_CONFIG, the first of these that exists is the config file. */
const defaultConfigFiles = ['sluice.json', 'sluice.jsonc', 'sluice.yaml', 'sluice.yml'];

/** Accepts only digits, because `Number` would also accept "", " ", "0x10" and "1e3". */
const integer = (min: number, max: number) =>
  z
    .string()
    .refine((text) => /^\d{1,9}$/.test(text) && Number(text) >= min && Number(text) <= max, {
      error: `must be an integer from ${min} to ${max}`,
    })
    .transform(Number);

const text = (check: (value: string) => boolean, error: string) => z.string().refine(check, { error });

const list = (isItem: (item: string) => boolean, error: string) =>
  z
    .string()
    .transform((value) => value.split(',').map((item) => item.trim()))
    .refine((items) => items.every(isItem), { error });

/** @param parse returns the value, or a text that says what is wrong */
const parsedBy = <T extends object>(parse: (value: string) => T | string) =>
  z.string().transform((value, context): T => {
    const parsed = parse(value);
    if (typeof parsed !== 'string') return parsed;
    context.addIssue({ code: 'custom', message: parsed });
    return z.NEVER;
  });

const secretNames = z.preprocess(
  // The only variable that may be empty, which means an empty list.
  (value) => (typeof value === 'string' && value.trim() === '' ? undefined : value),
  list(
    (name) => /^[A-Za-z_][A-Za-z0-9_]*$/.test(name),
    'must be a comma list of names of environment variables',
  ).default([]),
);

/** Any text: `completeUrl` checks it. */
const databaseUrl = text(
  (value) => value !== '',
  'must be a URL like postgresql://user:password@host:5432/database',
).optional();

const schema = z.object({
  DATABASE_URL: databaseUrl,
  SLUICE_DIRECT_URL: databaseUrl,
  SLUICE_DATA_DIR: text((value) => value.trim() !== '', 'must be the path of a folder').default('./.sluice'),
  HOST: text(isHost, 'must be an IP address or a host name').default('127.0.0.1'),
  PORT: integer(0, 65_535).default(3000),
  SLUICE_CONFIG: text((path) => path !== '' && existsSync(path), 'must be the path of a file that exists').optional(),
  SLUICE_SECRETS: secretNames,
  SLUICE_ROLES: list((item) => roles.some((role) => role === item), `must be a comma list of ${roles.join(', ')}`)
    .transform((items) => items as Role[])
    .default([...roles]),
  SLUICE_ADMIN_KEY: text(
    (value) => /^[\x21-\x7e]+$/.test(value),
    'must be one or more visible ASCII characters without spaces; leave it out to run open on a loopback HOST',
  ).optional(),
  SLUICE_CONCURRENCY: integer(1, maxSlots).default(32),
  SLUICE_LIVE_CALLS: integer(1, 100_000).default(2048),
  // A body may be searched as text, and a string of V8 ends below 512 MiB.
  SLUICE_LIVE_BODY_MIB: integer(1, 256).default(32),
  SLUICE_LEASE_SECONDS: integer(1, 86_400).default(30),
  SLUICE_SHUTDOWN_SECONDS: integer(0, 86_400).default(25),
  SLUICE_POOL_MAX: integer(1, 1_000).default(10),
  SLUICE_RETENTION_DAYS: integer(0, 36_500).default(30),
  SLUICE_KEY_RETENTION_DAYS: integer(0, 36_500).default(7),
  SLUICE_INTAKE_PER_MINUTE: integer(1, 1_000_000).optional(),
  SLUICE_SHED_DELAY_MS: integer(0, 600_000).default(2000),
  SLUICE_RESTORED: integer(0, 1).default(0),
  SLUICE_CELL: integer(0, 255).default(0),
  [callbackSecretName]: text(
    isWebhookSecret,
    'must be whsec_ and 16 to 64 random bytes in base64, as `echo whsec_$(openssl rand -base64 32)` prints',
  ).optional(),
  [keysVariable]: parsedBy(parseKeys).default([]),
  LOG_LEVEL: text(
    (value) => logLevels.some((level) => level === value),
    `must be one of ${logLevels.join(', ')}`,
  ).default('info'),
  SLUICE_FAULT_POINTS: parsedBy(parseFaultPlan).optional(),
});

const visible = /^[\x21-\x7e]+$/;

/** Variables of the commands that call a running service. */
const clientSchema = z.object({
  SLUICE_URL: text(
    (value) => /^https?:\/\//i.test(value) && URL.canParse(value),
    'must be a URL like http://127.0.0.1:3000',
  ).optional(),
  SLUICE_API_KEY: text((value) => visible.test(value), 'must be visible ASCII characters without spaces').optional(),
});
const clientVariables = Object.keys(clientSchema.shape);
/** Their values may come from files: DATABASE_URL_FILE is the path of a file with the value of DATABASE_URL. */
const fromFiles = ['DATABASE_URL', 'SLUICE_DIRECT_URL', 'SLUICE_ADMIN_KEY', keysVariable, callbackSecretName];
const mayBeSecret = new Set([...fromFiles, 'SLUICE_API_KEY', 'SLUICE_URL']);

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
    keyRetentionDays: found.SLUICE_KEY_RETENTION_DAYS,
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

/** The whole environment, for child processes. */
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

/** Returns the environment with each of `fromFiles` read from its `NAME_FILE`, if that is set. */
function withFiles(env: Environment, issues: string[], warnings: string[]): Environment {
  const values = fromFiles.flatMap((name) => {
    const value = openSecretFile(name, env, { unreadable: issues, warnings })?.read();
    return value === undefined ? [] : [[name, value]];
  });
  return { ...env, ...Object.fromEntries(values) };
}

/** The file that `NAME_FILE` names; undefined: that variable is not set, or `NAME` itself has a value. */
function openSecretFile(
  name: string,
  env: Environment,
  { unreadable, warnings }: { readonly unreadable: string[]; readonly warnings: string[] },
): SecretFile | undefined {
  const path = env[`${name}_FILE`];
  if (path === undefined) return undefined;
  if (env[name]) {
    warnings.push(`${name}_FILE: is ignored, because ${name} is set too; remove one of them`);
    return undefined;
  }
  const file = new SecretFile(path);
  if (file.read() === undefined) unreadable.push(`${name}_FILE: must be the path of a file that has a value`);
  return file;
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
    return completed;
  } catch (error) {
    issues.push(`${name}: ${(error as Error).message}`);
    return undefined;
  }
}

/** A URL in a file is read again for each connection, so that its password can be rotated. */
function followFile(name: string, url: string | undefined, env: Environment): DatabaseUrl | undefined {
  // `withFiles` has reported the problems of this file.
  const file = openSecretFile(name, env, { unreadable: [], warnings: [] });
  if (url === undefined || file === undefined) return url;
  return followDatabaseUrl(url, () => completeDatabaseUrl(file.read() ?? url, env));
}

/** Secrets are read when they are used, so a file can appear or change while the process runs. */
function secretReader(
  secrets: ReadonlySet<string>,
  env: Environment,
  warnings: string[],
): Pick<Config, 'readSecret' | 'filesWrittenMs'> {
  const open = (name: string) => openSecretFile(name, env, { unreadable: warnings, warnings });
  const files = new Map([...secrets, callbackSecretName].map((name) => [name, open(name)]));
  return {
    readSecret: (name) => (files.has(name) ? (files.get(name)?.read() ?? env[name]) : undefined),
    filesWrittenMs: new Map(
      [...files].flatMap(([name, file]) => (file && secrets.has(name) ? [[name, file.writtenMs]] : [])),
    ),
  };
}

function variableReader(env: Environment): Config['readVariable'] {
  return (name) => (Object.hasOwn(env, name) ? env[name] : undefined);
}

function describe(issue: z.core.$ZodIssue, env: Environment): string {
  const name = String(issue.path[0]);
  const value = env[name] ?? '';
  if (value === '') return `${name}: ${issue.message}; it is set, but empty`;
  return `${name}: ${issue.message}${mayBeSecret.has(name) ? '' : `, not ${JSON.stringify(value.slice(0, 100))}`}`;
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

function isHost(host: string): boolean {
  return isIP(host) !== 0 || /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i.test(host);
}

export function isLoopback(host: string): boolean {
  return /^localhost$/i.test(host) || host === '::1' || (isIP(host) === 4 && host.startsWith('127.'));
}

const prefix = 'SLUICE_';
/** Kubernetes sets these variables in every container if a Service is named `sluice`. */
const ofKubernetes = /^SLUICE_(SERVICE|PORT)(_|$)/;

/** The first release started with names that resemble these, such as SLUICE_SHELL. */
const addedLater = /^(CALLBACK_SECRET|CELL|DIRECT_URL|ENCRYPTION_KEYS|LIVE_\w+|RESTORED|\w+_FILE)$/;

/** Finds unknown `SLUICE_` variables. Misspelt names are errors; other names cause a warning. */
function strangers(env: Environment): { misspelt: string[]; unknown: string[] } {
  const known = [...Object.keys(schema.shape), ...clientVariables, ...fromFiles.map((name) => `${name}_FILE`)].filter(
    (name) => name.startsWith(prefix),
  );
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
    else {
      const lines = addedLater.test(near) ? unknown : misspelt;
      lines.push(`${name}: there is no such variable (did you mean ${prefix}${near}?)`);
    }
  }
  return { misspelt, unknown };
}
