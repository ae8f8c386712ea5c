/**
 * Reads the definitions that operators have stored: upstreams, queues and rate limits. There may be tens of thousands,
 * so each function reads only some names or one page.
 */

import { and, type Column, gt, isNull, type SQL, sql } from 'drizzle-orm';
import { alias } from 'drizzle-orm/pg-core';
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { anyOf, orm } from '../../../db/orm.ts';
import { queues, rateLimits, upstreams } from '../../../db/schema.ts';
import { parentLimit } from '../../../system/job-limit.ts';
import { type Reading, readDefinition } from '../../decisions/definitions/read-stored.ts';
import {
  type DefinitionKind,
  type DefinitionOf,
  type Queue,
  type RateLimit,
  rateLimitSchema,
  type Upstream,
} from '../../model/definitions/definitions.ts';
import { definitionNamePattern } from '../../model/definitions/field-forms.ts';

export interface Stored<K extends DefinitionKind = DefinitionKind> extends Reading<K> {
  readonly name: string;
  /** A config file with a revision overwrites the definition only if that revision is higher. */
  readonly revision: number;
  readonly updatedAt: Date;
}

const limitFields = Object.keys(rateLimitSchema.shape) as Array<keyof RateLimit>;

/** The column of `rate_limits` for each field. */
export const limitColumns = new Map(
  limitFields.map((field) => [field, field === 'per' ? 'per_seconds' : `"${field}"`]),
);

/** The definition of the rate limit `r`. A field that is not set is left out, unless null is one of its values. */
export const rateLimitJson = `jsonb_strip_nulls(jsonb_build_object(
  ${[...limitColumns].map(([field, column]) => `'${field}', r.${column}`).join(', ')})) ||
  jsonb_build_object('limit', r."limit", 'max_in_flight', r.max_in_flight, 'cost_from', r.cost_from, 'settle_from', r.settle_from)`;

/** The definitions that matter to a job. */
export interface JobDefinitions {
  readonly upstream: Upstream | undefined;
  readonly queue: Queue | undefined;
  /** The limits that cover the job, by name. */
  readonly rateLimits: ReadonlyMap<string, RateLimit>;
}

export async function readDefinitionsOfJob(database: Queryable, jobId: string): Promise<JobDefinitions> {
  const [job] = await database.query<{ upstream: string; queue: string; limits: string[] }>(
    `select j.upstream, j.queue, c.shared_limits || c.partition_limits as limits
       from sluice.jobs j cross join lateral ${fn}.coverage_of(j.queue, j.upstream) c where j.id = $1`,
    [jobId],
  );
  const { upstream = '', queue = '', limits = [] } = job ?? {};
  return {
    upstream: (await readStored(database, 'upstreams', upstream))?.definition,
    queue: (await readStored(database, 'queues', queue))?.definition,
    rateLimits: new Map((await readLimits(database, limits)).map(({ name, definition }) => [name, definition])),
  };
}

/**
 * As `readAllStored`, but it also finds job limits. If the limit `api` reserves a part for calls through the gateway
 * (`live_reserve`), Sluice stores the rest as a second row, `api~jobs`, which only jobs obey.
 */
export function readLimits(database: Queryable, names: readonly string[]): Promise<Stored<'rate_limits'>[]> {
  const legal = names.filter((name) => definitionNamePattern.test(parentLimit(name)));
  return selectStored(database, 'rate_limits', (name) => anyOf(name, legal), legal.length);
}

export async function readStored<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  name: string,
): Promise<Stored<K> | undefined> {
  return (await readAllStored(database, kind, [name]))[0];
}

/** The definitions with these names that exist. */
export async function readAllStored<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  names: readonly string[],
): Promise<Stored<K>[]> {
  // PostgreSQL cannot even be asked for some illegal names (NUL).
  const legal = names.filter((name) => definitionNamePattern.test(name));
  return legal.length === 0 ? [] : selectStored(database, kind, (name) => anyOf(name, legal), legal.length);
}

/** As `readAllStored`, but as a map by name, and without the stored definitions that this version cannot parse. */
export async function readDefinitions<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  names: readonly string[],
): Promise<Map<string, DefinitionOf[K]>> {
  const readable = (await readAllStored(database, kind, names)).filter(({ unreadable }) => unreadable === null);
  return new Map(readable.map(({ name, definition }) => [name, definition]));
}

/** How many names before and after each name are read for suggestions. */
const neighbours = 25;

/** These names if they exist, and their neighbours in the alphabet. An error can then suggest a name for a typo. */
export async function readNamesNear(
  database: Queryable,
  kind: 'upstreams' | 'queues',
  names: readonly string[],
): Promise<Set<string>> {
  const legal = names.filter((name) => definitionNamePattern.test(name));
  if (legal.length === 0) return new Set();
  const rows = await database.query<{ name: string }>(
    `select n.name from unnest($1::text[]) k (name) cross join lateral (
       (select x.name from sluice.${kind} x where x.name <= k.name order by x.name desc limit ${neighbours})
       union all
       (select x.name from sluice.${kind} x where x.name > k.name order by x.name limit ${neighbours})) n`,
    [legal],
  );
  return new Set(rows.map(({ name }) => name));
}

/** By name, after `after` (empty: from the first), at most `limit`. */
export async function listStored<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  after: string,
  limit: number,
): Promise<Stored<K>[]> {
  return selectStored(
    database,
    kind,
    (name) => sql`${gt(name, after)} and not ${sql.raw(fn)}.is_job_limit(${name})`,
    limit,
  );
}

async function selectStored<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  named: (name: Column) => SQL,
  limit: number,
): Promise<Stored<K>[]> {
  const table = kind === 'rate_limits' ? alias(rateLimits, 'r') : kind === 'queues' ? queues : upstreams;
  const { name, revision, updatedAt } = table;
  const rows = await orm(database)
    .select({
      name,
      definition: 'definition' in table ? table.definition : sql.raw(rateLimitJson),
      revision,
      updatedAt,
    })
    .from(table)
    .where(and(named(name), 'deletedAt' in table ? isNull(table.deletedAt) : undefined))
    .orderBy(name)
    .limit(limit);
  return rows.map((row) => ({ ...row, ...readDefinition(kind, row.name, row.definition) }));
}
