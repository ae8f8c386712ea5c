/** The options of each connection. Instants are returned as Date ('infinity' as the number Infinity), and int8 as number. */

import pg from 'pg';
import { type Deadlines, deadlines } from '../system/deadlines.ts';
import type { ClientConfig } from './client.ts';
import type { DatabaseUrl } from './database-url.ts';
import { sessionSettings } from './settings.ts';

/** The system checks a connection that is idle for this time. Without an answer, the connection is lost 10 s later. */
const keepAliveMs = 5_000;

/** @param pooled without settings of the session, which a pooler refuses */
export function clientConfig(
  connectionString: DatabaseUrl,
  applicationName: string,
  { limits = deadlines, pooled = false }: { readonly limits?: Deadlines; readonly pooled?: boolean } = {},
): ClientConfig {
  return {
    connectionString,
    application_name: applicationName,
    connectionTimeoutMillis: limits.connectMs,
    query_timeout: limits.queryMs,
    keepAlive: true,
    keepAliveInitialDelayMillis: keepAliveMs,
    types: { getTypeParser },
    settings: pooled ? {} : sessionSettings(limits),
  };
}

const int8 = 20;
const int8Array = 1016;

/**
 * Like the driver's own parser, but int8 and its arrays become numbers. An int8 that is not a safe integer is an error.
 */
function getTypeParser(oid: number, format?: string): (text: string) => unknown {
  if (format !== 'binary') {
    if (oid === int8) return parseInt8;
    if (oid === int8Array) return parseInt8Array;
  }
  return pg.types.getTypeParser(oid, format as 'text');
}

function parseInt8(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value)) throw new RangeError(`the int8 ${text} is too large for a JavaScript number`);
  return value;
}

/** The driver's parser returns the elements of int8[] as text. */
const parseTextArray = pg.types.getTypeParser(int8Array as number, 'text') as (text: string) => (string | null)[];

function parseInt8Array(text: string): (number | null)[] {
  return parseTextArray(text).map((each) => (each === null ? null : parseInt8(each)));
}
