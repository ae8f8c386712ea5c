/**
 * Settings of a server, a database or a role that would change what a statement does or returns, or how long it takes. Sluice sets them on its own
 * connections: when a session starts, or in each transaction where a pooler changes the session behind it.
 * `default_transaction_read_only` is not among them: providers set it to protect a server whose disk is full.
 */

/** PgBouncer takes these at the start too, and keeps them for each client. Other proxies drop them without an error. */
export const everywhereSettings = {
  DateStyle: 'ISO, MDY',
  TimeZone: 'UTC',
  standard_conforming_strings: 'on',
} as const;

/** Defaults for transactions. */
const transactionSettings = {
  default_transaction_isolation: 'read committed',
  default_transaction_deferrable: 'off',
} as const;

const otherSettings = {
  search_path: 'public',
  // An accepted job must survive a crash of the server.
  synchronous_commit: 'on',
  // A commit that did not wait for its standby is reported by a warning (connections.ts).
  client_min_messages: 'notice',
  lock_timeout: '0',
  idle_session_timeout: '0',
  IntervalStyle: 'postgres',
  extra_float_digits: '1',
  bytea_output: 'hex',
  array_nulls: 'on',
  transform_null_equals: 'off',
  gin_fuzzy_search_limit: '0',
  // Statements are short. To compile them, or to start a parallel worker for them, takes longer than to run them.
  jit: 'off',
  max_parallel_workers_per_gather: '0',
  // A session keeps its plans, and a table that was small when they were made can have a million rows a minute later.
  enable_seqscan: 'off',
} as const;

export interface TimeLimits {
  /** The server cancels a statement after this time. */
  readonly statementMs: number;
  /** The server ends a session that does nothing in a transaction for this time. */
  readonly idleInTransactionMs: number;
}

/** For a session that is ours from its start to its end. */
export function sessionSettings(limits: TimeLimits): Readonly<Record<string, string>> {
  return { ...transactionSettings, ...otherSettings, ...timeSettings(limits) };
}

/**
 * One statement that makes the same settings until its transaction ends, for a connection through a pooler. It returns only the
 * process id of the session. The time limit holds from the next statement on.
 */
export function selectSettings(limits: TimeLimits): string {
  const settings = Object.entries({ ...everywhereSettings, ...otherSettings, ...timeSettings(limits) });
  const calls = settings.map(([name, value]) => `set_config('${name}', '${value}', true)`);
  return `SELECT pg_backend_pid() AS pid WHERE concat(${calls.join(', ')}, ${liftTransactionTimeout('transaction')}) <> ''`;
}

/** An expression, because servers before version 17 refuse a session or a SET that names this setting. */
export function liftTransactionTimeout(scope: 'session' | 'transaction'): string {
  return `CASE WHEN current_setting('transaction_timeout', true) <> '0'
               THEN set_config('transaction_timeout', '0', ${scope === 'transaction'}) END`;
}

function timeSettings({ statementMs, idleInTransactionMs }: TimeLimits) {
  return {
    statement_timeout: String(statementMs),
    idle_in_transaction_session_timeout: String(idleInTransactionMs),
  };
}
