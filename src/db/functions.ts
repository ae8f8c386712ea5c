/**
 * The functions that run in the database: the files under `sql/`, which write them as `fn.name`.
 *
 * Each version of these texts has a schema of its own, named after their hash. A process calls only the functions that it
 * was written with, so old and new replicas can work side by side on the same tables.
 */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Clock } from '../system/clock.ts';
import type { Logger } from '../system/logger.ts';
import type { Database, Queryable } from './database.ts';
import { expandPlans } from './plans.ts';

/** The relative path is the same in `src` and in `dist`. */
const folder = fileURLToPath(new URL('../../sql', import.meta.url));

/** Types come first; function bodies are not checked before all functions exist. */
const sources = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .map((name) => name.replaceAll('\\', '/'))
  .filter((name) => name.endsWith('.sql'))
  .sort((a, b) => Number(b === 'basics/types.sql') - Number(a === 'basics/types.sql') || (a < b ? -1 : 1))
  .map((name) => expandPlans(readFileSync(`${folder}/${name}`, 'utf8')))
  .join('\n');

/** The schema of this version's functions. */
export const fn = `sluice_fn_${createHash('sha256').update(sources).digest('hex').slice(0, 12)}`;

/** Creates the schema and everything in it. A comment may have characters that the encoding of the database lacks. */
export const createFunctions = `
set local check_function_bodies = off;
create schema ${fn};
${sources.replace(/\bfn\./g, `${fn}.`).replace(/--.*/g, (comment) => comment.replace(/\P{ASCII}/gu, '?'))}`;

/** The columns of the composite type `fn.<type>`, in the order of its declaration. */
export function columnsOfType(type: string): string[] {
  const declaration = new RegExp(`create type fn\\.${type} as \\(([^;]*)\\);`).exec(sources.replace(/--.*/g, ''));
  if (declaration === null) throw new Error(`sql/ declares no type fn.${type}`);
  // A comma in parentheses belongs to a type, as in numeric(9, 3).
  return declaration[1]!.split(/,(?![^(]*\))/).map((column) => /\w+/.exec(column)![0]);
}

/** Records that a process of this version is running, so that other versions do not drop its functions. */
export const markFunctionsUsed = `
insert into sluice.function_schemas (name) values ('${fn}') on conflict (name) do update set used_at = clock_timestamp()`;

/** Far below the days after which a newer version drops unused functions (migrate.ts). */
const markEveryMs = 3_600_000;

/** Repeats the record at intervals, for processes that run for weeks, until `signal` aborts. */
export async function keepFunctions(
  { database, clock, logger }: { readonly database: Database; readonly clock: Clock; readonly logger: Logger },
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await clock.sleep(markEveryMs, signal);
    if (signal.aborted) return;
    await database
      .query(markFunctionsUsed)
      .catch((err: unknown) => logger.warn({ err }, 'the functions in use could not be recorded; retrying in an hour'));
  }
}

/** The value of one SQL expression, such as the call of a function. With a `name`, each connection prepares it once. */
export async function selectValue<T>(
  client: Queryable,
  expression: string,
  values?: readonly unknown[],
  name?: string,
): Promise<T> {
  const [row] = await client.query<{ value: T }>(`select ${expression} as value`, values, name);
  return row!.value;
}
