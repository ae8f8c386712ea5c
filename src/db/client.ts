/**
 * One connection to PostgreSQL. It finds its server like libpq: it supports several hosts, and uses TLS if the server
 * offers it. Each session starts with the settings that Sluice relies on (settings.ts).
 */

import { existsSync } from 'node:fs';
import { Socket } from 'node:net';
import { userInfo } from 'node:os';
import pg from 'pg';
import { systemClock } from '../system/clock.ts';
import { codeOf } from '../system/error-code.ts';
import { noAnswer, systemResolver } from '../system/names/resolver.ts';
import { socketLookup } from '../system/names/socket-lookup.ts';
import {
  currentUrl,
  type DatabaseHost,
  type DatabaseTarget,
  type DatabaseUrl,
  encodingRule,
  mayHaveSplitPassword,
  readDatabaseUrl,
} from './database-url.ts';
import { meaningOf } from './error-meaning.ts';
import { everywhereSettings, readOnlySettings } from './settings.ts';
import { type Tls, tlsOf } from './tls.ts';

export interface ClientConfig extends Omit<pg.ClientConfig, 'connectionString'> {
  readonly connectionString: DatabaseUrl;
  /** More settings of the session. PgBouncer refuses them. */
  readonly settings?: Readonly<Record<string, string>>;
}

/** How long the server has to close the connection after the goodbye. */
const goodbyeMs = 2_000;

/** The driver's own bound of 100,000 refuses well-hashed passwords. Without any, a server could keep us hashing for minutes. */
export const scramBound = { scramMaxIterations: 10_000_000 };

export class Client extends pg.Client {
  /** The process id of the session on the server. The driver sets it. */
  declare readonly processID: number | null;
  /** No statement awaits its answer. The driver sets it. */
  declare readonly readyForQuery: boolean;
  /** Behind a pooler, the process id of the session that runs the current transaction. `awaited`: it has none yet. */
  pooledPid: number | 'awaited' | undefined;
  /** As of the last statement. Behind a pooler, `begin` sets it, because a pooler reports what it once saw. */
  isServerReadOnly = false;
  readonly #config: ClientConfig;
  readonly #url: string;
  readonly #target: DatabaseTarget;

  constructor(config: ClientConfig) {
    const url = currentUrl(config.connectionString);
    const target = readDatabaseUrl(url);
    const { parameters, hosts } = target;
    const { connectionString: _, settings, ...rest } = config;
    const { user = userInfo().username, dbname = user, password, application_name, options } = parameters;
    const address = addressOf(hosts[0]!);
    const tls = address.host.startsWith('/') ? undefined : tlsOf(target);
    const binding = parameters.channel_binding === 'require' ? new ChannelBinding() : undefined;
    super({
      ...rest,
      ...scramBound,
      ...address,
      user,
      database: dbname,
      password,
      application_name: application_name ?? rest.application_name,
      ssl: tls?.options ?? false,
      sslnegotiation: parameters.sslnegotiation,
      enableChannelBinding: binding !== undefined,
      connection: new Connection(
        { ...rest, ssl: tls?.options ?? false, sslNegotiation: parameters.sslnegotiation },
        { tls, binding, settings: { ...everywhereSettings, ...settings, ...(options !== undefined && { options }) } },
      ),
    } as pg.ClientConfig);
    this.#config = config;
    this.#url = url;
    this.#target = target;
    const reported = new Map<string, boolean>();
    this.connection.on('parameterStatus', ({ parameterName, parameterValue }) => {
      if (!readOnlySettings.includes(parameterName)) return;
      reported.set(parameterName, parameterValue === 'on');
      this.isServerReadOnly = [...reported.values()].includes(true);
    });
  }

  /** Whether a new connection would use another URL, for example with another role. */
  hasOldUrl(): boolean {
    return this.#url !== currentUrl(this.#config.connectionString);
  }

  /** Chooses among the hosts of the URL, and connects. Like the driver, it takes a callback or returns a promise. */
  // biome-ignore lint/suspicious/noExplicitAny: the driver's two signatures.
  override connect(callback?: any): any {
    if (callback === undefined) {
      return new Promise((resolve, reject) => this.connect((error?: Error) => (error ? reject(error) : resolve(this))));
    }
    const end = (error?: Error) =>
      callback(error && withoutPassword(withSilentResolver(error, this.host), this.#config.connectionString));
    const { hosts, parameters } = this.#target;
    if (hosts.length === 1 && (parameters.target_session_attrs ?? 'any') === 'any') return super.connect(end);
    findServer(this.#config, this.#target)
      .then((found) => {
        Object.assign(this, addressOf(found));
        super.connect(end);
      })
      .catch(end);
  }

  /** On a silent connection, the driver would wait for ever. */
  // biome-ignore lint/suspicious/noExplicitAny: the driver's two signatures.
  override end(callback?: any): any {
    const ended = new AbortController();
    void systemClock
      .sleep(goodbyeMs, ended.signal)
      .then(() => ended.signal.aborted || this.connection.stream.destroy());
    const ending = super.end().finally(() => ended.abort());
    if (callback === undefined) return ending;
    ending.then(() => callback(), callback);
  }
}

/** The driver's deadline does not say which step has taken the time. */
function withSilentResolver(error: Error, host: string): Error {
  return error.message === 'timeout expired' && systemResolver.isAwaited(host) ? noAnswer(host) : error;
}

/** A host or a database that does not exist may be a part of the password. */
function withoutPassword(error: Error, url: DatabaseUrl): Error {
  if (!mayHaveSplitPassword(currentUrl(url))) return error;
  const hidden = (what: string, code: string) => Object.assign(new Error(`${what}; the URL ${encodingRule}`), { code });
  if ('hostname' in error) return hidden('the host of the database URL was not found', codeOf(error));
  const quotesDatabase = meaningOf(error) === 'lasting' && /database\b.*@/s.test(error.message);
  // invalid_catalog_name
  return quotesDatabase ? hidden('the server refuses the database of the URL', '3D000') : error;
}

function addressOf({ name, port }: DatabaseHost): { host: string; port: number } {
  const folders = ['/var/run/postgresql', '/tmp'];
  const local = () => folders.find((folder) => existsSync(`${folder}/.s.PGSQL.${port}`)) ?? 'localhost';
  return { host: name ?? local(), port };
}

/** The first host that accepts connections and matches `target_session_attrs`. */
async function findServer(config: ClientConfig, { hosts, parameters }: DatabaseTarget): Promise<DatabaseHost> {
  const { target_session_attrs: wanted = 'any', load_balance_hosts: order } = parameters;
  const tried = order === 'random' ? shuffled(hosts) : hosts;
  let [failure, other]: [unknown, DatabaseHost | undefined] = [undefined, undefined];
  for (const host of tried) {
    try {
      if (isWanted(wanted, await askServer(config, host))) return host;
      other ??= host;
    } catch (error) {
      // A full host may be the wanted one, and the pool must learn that its open connections still work.
      if (meaningOf(failure) !== 'full') failure = error;
    }
  }
  if (other === undefined) throw failure;
  if (wanted === 'prefer-standby') return other;
  if (meaningOf(failure) === 'full') throw failure;
  // cannot_connect_now: a failover may be in progress.
  throw Object.assign(new Error(`no host of the database URL is ${wanted}`), { code: '57P03' });
}

interface ServerState {
  readonly standby: boolean;
  readonly readOnly: boolean;
}

async function askServer(config: ClientConfig, { name = '', port }: DatabaseHost): Promise<ServerState> {
  const only = `host=${encodeURIComponent(name)}&port=${port}&target_session_attrs=any`;
  const connectionString = currentUrl(config.connectionString);
  const client = new Client({
    ...config,
    connectionString: `${connectionString}${connectionString.includes('?') ? '&' : '?'}${only}`,
    // Without settings, because one of them would hide that the server is read-only.
    settings: {},
  });
  client.on('error', () => undefined);
  try {
    await client.connect();
    const { rows } = await client.query<ServerState>(
      `select pg_is_in_recovery() as standby, current_setting('transaction_read_only')::bool as "readOnly"`,
    );
    return rows[0]!;
  } finally {
    await client.end().catch(() => undefined);
  }
}

function isWanted(wanted: string, { standby, readOnly }: ServerState): boolean {
  if (wanted === 'read-write') return !readOnly;
  if (wanted === 'read-only') return readOnly;
  if (wanted === 'primary') return !standby;
  if (wanted === 'standby' || wanted === 'prefer-standby') return standby;
  return true;
}

function shuffled<T>(items: readonly T[]): T[] {
  return items
    .map((item) => ({ item, sortKey: Math.random() }))
    .sort((a, b) => a.sortKey - b.sortKey)
    .map(({ item }) => item);
}

/** The driver has no option for the lookup. It keeps the name, against which TLS checks the certificate. */
class ResolvingSocket extends Socket {
  override connect(portOrPath: unknown, host?: unknown): this {
    if (typeof host !== 'string') return super.connect(portOrPath as string);
    return super.connect({ port: portOrPath as number, host, lookup: socketLookup });
  }
}

/** Members of the driver that its types do not have. */
interface DriverConnection {
  readonly stream: Socket;
  connect(port: number | string, host?: string): void;
  startup(parameters: Readonly<Record<string, string>>): void;
  attachListeners(stream: Socket): void;
  emit(event: string, ...values: unknown[]): boolean;
}
const DriverConnection = pg.Connection as unknown as new (config: object) => DriverConnection;

interface ConnectionOptions {
  readonly tls: Tls | undefined;
  readonly binding: ChannelBinding | undefined;
  readonly settings: Readonly<Record<string, string>>;
}

/**
 * Extends a private class, so package.json pins `pg`. The driver's public API cannot continue without TLS on the same socket
 * (`sslmode=prefer`) or refuse a login without channel binding. It sends these settings only in `options`, which poolers can refuse.
 */
class Connection extends DriverConnection {
  readonly #binding: ChannelBinding | undefined;
  readonly #tlsIsOptional: boolean;
  readonly #settings: Readonly<Record<string, string>>;

  constructor(
    config: pg.ClientConfig & { readonly sslNegotiation?: string | undefined },
    { tls, binding, settings }: ConnectionOptions,
  ) {
    super({ ...config, stream: new ResolvingSocket() });
    this.#tlsIsOptional = tls?.optional === true && config.sslNegotiation !== 'direct';
    this.#settings = settings;
    this.#binding = binding;
  }

  /** The driver gets each message of the server as an event. */
  override emit(event: string, ...values: unknown[]): boolean {
    // The driver's constructor emits events before the fields of this class exist.
    const refusal = #binding in this ? this.#binding?.refusal(event, values[0]) : undefined;
    if (refusal === undefined) return super.emit(event, ...values);
    this.stream.destroy();
    return super.emit('error', refusal);
  }

  override startup(parameters: Readonly<Record<string, string>>): void {
    super.startup({ ...parameters, ...this.#settings });
  }

  override connect(port: number | string, host?: string): void {
    super.connect(port, host);
    if (!this.#tlsIsOptional) return;
    // The driver now waits for the server's answer about TLS. Without TLS, it would close the connection.
    const [onAnswer] = this.stream.listeners('data') as Array<(answer: Buffer) => void>;
    this.stream.removeAllListeners('data');
    this.stream.once('data', (answer: Buffer) => {
      if (answer.toString() !== 'N') return onAnswer!.call(this.stream, answer);
      this.attachListeners(this.stream);
      this.emit('sslconnect');
    });
  }
}

/**
 * `channel_binding=require`, as in libpq: the server must prove that it knows the password and that it is the other end of this
 * TLS connection (SCRAM-SHA-256-PLUS). The driver uses this method if it is offered, but would accept any other. So this class
 * refuses the others, before the driver reveals the password to them.
 */
class ChannelBinding {
  #proved = false;

  /** Sees each message of one connection's server. An error: the driver must not get this message. */
  refusal(name: string, message: unknown): Error | undefined {
    switch (name) {
      case 'authenticationSASL':
        return (message as { mechanisms: string[] }).mechanisms.includes('SCRAM-SHA-256-PLUS')
          ? undefined
          : refused('does not offer it, for example because the connection has no TLS or a proxy ends it');
      case 'authenticationSASLFinal':
        // The driver checks the proof, and fails the connection if it is wrong.
        this.#proved = true;
        return undefined;
      case 'authenticationCleartextPassword':
      case 'authenticationMD5Password':
        return refused('asks for the password without SCRAM');
      case 'readyForQuery':
        return this.#proved ? undefined : refused('accepts the connection without SCRAM');
      default:
        return undefined;
    }
  }
}

function refused(what: string): Error {
  return new Error(`channel binding is required, but the server ${what}`);
}
