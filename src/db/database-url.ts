/**
 * Reads a database URL as libpq does, PostgreSQL's own client library: several hosts, parameters after `?`, and `PG…` variables
 * for what the URL leaves out. A parameter that would be ignored is an error, since a misspelt `sslmode` would switch off TLS.
 */

/** A function returns the URL for the next connection, because its password can change. */
export type DatabaseUrl = string | (() => string);

export function currentUrl(url: DatabaseUrl): string {
  return typeof url === 'string' ? url : url();
}

export interface DatabaseHost {
  /** A name, an address, or a folder with a socket; undefined: the usual socket of this machine. */
  readonly name: string | undefined;
  readonly port: number;
}

export interface DatabaseTarget {
  /** In the order in which they are tried. */
  readonly hosts: readonly DatabaseHost[];
  /** By the names that libpq uses. */
  readonly parameters: Readonly<Partial<Record<Parameter | 'schema', string>>>;
}

/** The supported parameters, each with its environment variable. */
const variables = {
  host: 'PGHOST',
  port: 'PGPORT',
  dbname: 'PGDATABASE',
  user: 'PGUSER',
  password: 'PGPASSWORD',
  application_name: 'PGAPPNAME',
  options: 'PGOPTIONS',
  channel_binding: 'PGCHANNELBINDING',
  sslmode: 'PGSSLMODE',
  sslnegotiation: 'PGSSLNEGOTIATION',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslpassword: undefined,
  sslcrl: 'PGSSLCRL',
  ssl_min_protocol_version: 'PGSSLMINPROTOCOLVERSION',
  ssl_max_protocol_version: 'PGSSLMAXPROTOCOLVERSION',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
  load_balance_hosts: 'PGLOADBALANCEHOSTS',
} as const;
type Parameter = keyof typeof variables;

/** Accepted but ignored. Sluice sets its own time limits and keepalives. */
const ignored = new Set(
  `client_encoding connect_timeout fallback_application_name gssdelegation gssencmode gsslib keepalives
  keepalives_count keepalives_idle keepalives_interval krbsrvname max_protocol_version min_protocol_version sslcompression sslsni
  tcp_user_timeout`.split(/\s+/),
);

/** Parameters of node-postgres and Prisma, which URLs that are shared with other programs have. They are ignored too. */
const ofOtherClients = new Set(
  `binary connection_limit idle_in_transaction_session_timeout lock_timeout pgbouncer pool_timeout query_timeout schema
  statement_timeout uselibpqcompat`.split(/\s+/),
);

/** How node-postgres spells values of `sslmode`. */
const sslSpellings = new Map([
  ['ssl=true', 'require'],
  ['ssl=1', 'require'],
  ['ssl=no-verify', 'require'],
  ['sslmode=no-verify', 'require'],
  ['ssl=0', 'disable'],
  ['ssl=false', 'disable'],
]);

const choices: Readonly<Partial<Record<Parameter, readonly string[]>>> = {
  channel_binding: ['disable', 'prefer', 'require'],
  sslmode: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'],
  sslnegotiation: ['postgres', 'direct'],
  target_session_attrs: ['any', 'read-write', 'read-only', 'primary', 'standby', 'prefer-standby'],
  load_balance_hosts: ['disable', 'random'],
};

const form = /^postgres(?:ql)?:\/\/(?:([^:@/]*)(?::([^@/]*))?@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s;
const hostForm = /^(\[[^\]]*\]|[^:]*)(?::(.*))?$/s;
const defaultPort = '5432';

export const encodingRule = 'must have @ in the user name or password as %40, / as %2F, and ? as %3F';

/** Throws an Error whose message says what is wrong, without any value that may be secret. */
export function readDatabaseUrl(url: string): DatabaseTarget {
  const match = form.exec(url);
  if (match === null) {
    throw new Error(
      'must be a URL like postgresql://user:password@host:5432/database, special characters in the password percent-encoded',
    );
  }
  const [, user, password, netloc = '', dbname, query = ''] = match;
  // Only the folder of a socket can have an @.
  if (netloc.split(',').some((host) => host.includes('@') && !/^%2F/i.test(host))) throw new Error(encodingRule);
  const named = netloc.split(',').map((each) => hostForm.exec(each)!);
  const found = new Map<string, string>();
  const set = (name: string, value: string | undefined) => {
    if (value !== undefined && value !== '') found.set(name, decode(value));
  };
  set('user', user);
  set('password', password);
  set('dbname', dbname);
  if (netloc !== '') {
    set('host', named.map(([, name = '']) => name.replace(/^\[(.*)\]$/, '$1')).join(','));
    set('port', named.map(([, , port = '']) => port).join(','));
  }
  for (const pair of query.split('&').filter((each) => each !== '')) {
    const [name = '', value = ''] = pair.split(/=(.*)/s).map(decode);
    const sslmode = sslSpellings.get(`${name}=${value}`);
    if (sslmode === undefined) found.set(name, value);
    // `ssl` never weakens what `sslmode` asks for.
    else if (name === 'sslmode' || !found.has('sslmode')) found.set('sslmode', sslmode);
  }
  const unsupported = [...found.keys()].find((name) => !isSupported(name));
  if (unsupported === undefined) return toTarget(found);
  throw new Error(
    mayHaveSplitPassword(url) ? encodingRule : `has the parameter ${unsupported}, which Sluice does not support`,
  );
}

/**
 * Whether a plain @ follows the host. That is valid in the name of a database, and in a parameter. But it is also the end of
 * a password like `a@b/c`, whose parts were then read as the host and the database. So errors must not quote these.
 */
export function mayHaveSplitPassword(url: string): boolean {
  const [, , , , dbname = '', query = ''] = form.exec(url) ?? [];
  return dbname.includes('@') || query.includes('@');
}

/** Whether the URL names a schema as if Sluice would keep its tables there. */
export function asksForOtherSchema(url: string): boolean {
  const { schema = '', options = '' } = readDatabaseUrl(url).parameters;
  const [, searchPath = ''] = /search[_-]path=((?:\\.|\S)*)/i.exec(options) ?? [];
  return `${schema},${searchPath}`.split(/[\s,"'\\]/).some((name) => !/^(?:public|sluice|\$user|pg_\w+)?$/i.test(name));
}

/** Adds missing parameters to the URL from the `PG…` variables. */
export function completeDatabaseUrl(url: string, environment: Readonly<Record<string, string | undefined>>): string {
  const { parameters } = readDatabaseUrl(url);
  const unsupported = ['PGSERVICE', 'PGHOSTADDR'].find((variable) => environment[variable]);
  if (unsupported !== undefined)
    throw new Error(`would ignore ${unsupported}; unset it, and write its values into the URL`);
  const added = Object.entries(variables).flatMap(([name, variable]) => {
    const value = variable === undefined ? undefined : environment[variable];
    if (value === undefined || value === '' || parameters[name as Parameter] !== undefined) return [];
    return [`${name}=${encodeURIComponent(value)}`];
  });
  if (added.length === 0) return url;
  const completed = `${url}${url.includes('?') ? '&' : '?'}${added.join('&')}`;
  readDatabaseUrl(completed);
  return completed;
}

/**
 * Follows a URL that changes. Keeps the last one while the new one is invalid, or names another database: the open connections
 * would stay with the old database, and only a start checks and migrates a new one.
 */
export function followDatabaseUrl(first: string, read: () => string): DatabaseUrl {
  let last = first;
  return () => {
    try {
      const url = read();
      if (describeDatabase(url) === describeDatabase(first)) last = url;
    } catch {
      // The file may be half written.
    }
    return last;
  };
}

function describeDatabase(url: string): string {
  const { hosts, parameters } = readDatabaseUrl(url);
  return JSON.stringify([hosts, parameters.dbname ?? parameters.user]);
}

function isSupported(name: string): boolean {
  return Object.hasOwn(variables, name) || ignored.has(name) || ofOtherClients.has(name);
}

function toTarget(found: ReadonlyMap<string, string>): DatabaseTarget {
  for (const [name, value] of found) {
    const allowed = choices[name as Parameter];
    if (allowed !== undefined && !allowed.includes(value)) {
      throw new Error(`has the parameter ${name}, which must be one of ${allowed.join(', ')}`);
    }
  }
  const list = (name: Parameter) => found.get(name)?.split(',') ?? [];
  const [names, ports] = [list('host'), list('port')];
  const count = Math.max(1, names.length);
  if (ports.length > 1 && ports.length !== count) throw new Error('must have one port, or as many ports as hosts');
  const hosts = Array.from({ length: count }, (_, n) => {
    const port = Number((ports.length > 1 ? ports[n] : ports[0]) || defaultPort);
    if (!(Number.isInteger(port) && port >= 1 && port <= 65_535))
      throw new Error('must have ports from 1 to 65535, and / in the password as %2F');
    return { name: names[n] || undefined, port };
  });
  // TLS is chosen once for all hosts, and sockets have none.
  const kinds = new Set(hosts.map(({ name }) => name?.startsWith('/') ?? true));
  if (kinds.size > 1 && found.get('sslmode') !== 'disable') {
    throw new Error('must not mix sockets with other hosts, unless it has sslmode=disable');
  }
  return { hosts, parameters: Object.fromEntries(found) };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new Error('must have % in the password as %25');
  }
}
