/**
 * Reads and writes definitions by name, because there may be tens of thousands. Rate limits are stored in columns, for the
 * claim.
 */

import { and, type Column, eq, gt, isNull, max, type SQL, sql } from 'drizzle-orm';
import { alias, unionAll } from 'drizzle-orm/pg-core';
import type { Database, Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { anyOf, clockTime, orm } from '../../../db/orm.ts';
import { queues, rateLimits, upstreams } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { codeOf } from '../../../system/error-code.ts';
import { ProblemError } from '../../../system/errors.ts';
import { jobLimitName, parentLimit } from '../../../system/job-limit.ts';
import { schemas } from '../../decisions/definitions/check-definitions.ts';
import {
  algorithmOfLimit,
  type DefinitionKind,
  definitionNamePattern,
  type Queue,
  type RateLimit,
  rateLimitSchema,
  type Upstream,
} from '../../model/definitions/definitions.ts';
import { fromStoredForm, toStoredForm } from '../../model/definitions/stored-form.ts';
import { completeRule } from '../../model/windows/rate-window.ts';
import { allowNewFeatures } from './new-features.ts';

export interface DefinitionOf {
  upstreams: Upstream;
  rate_limits: RateLimit;
  queues: Queue;
}

export interface Stored<K extends DefinitionKind = DefinitionKind> {
  readonly name: string;
  readonly definition: DefinitionOf[K];
  /** A config file with a revision overwrites the definition only if that revision is higher. */
  readonly revision: number;
  readonly updatedAt: Date;
}

/**
 * The definition of the rate limit `r`. Its columns have the names of the fields; a field that is not set is left out.
 */
export const rateLimitJson = `jsonb_strip_nulls(to_jsonb(r)) ||
  jsonb_build_object('limit', r."limit", 'per', r.per_seconds, 'max_in_flight', r.max_in_flight, 'cost_from', r.cost_from,
                     'settle_from', r.settle_from)`;

const tables = { upstreams, queues, rate_limits: rateLimits };

/** Changes of definitions take place one at a time. Only changes wait for this lock. */
export async function lockChanges(client: TransactionClient): Promise<void> {
  await client.query(`select ${fn}.lock_changes()`);
}

/** The definitions that matter to a job. */
export interface JobDefinitions {
  readonly upstream: Upstream | undefined;
  readonly queue: Queue | undefined;
  /** Those that cover it, by name. */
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

/** As `readAllStored`, but it also finds job limits, which are no definitions. */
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

/** As `readAllStored`, by name. */
export async function readDefinitions<K extends DefinitionKind>(
  database: Queryable,
  kind: K,
  names: readonly string[],
): Promise<Map<string, DefinitionOf[K]>> {
  return new Map((await readAllStored(database, kind, names)).map(({ name, definition }) => [name, definition]));
}

/** How many names before and after each name are read for suggestions. */
const neighbours = 25;

/** These names if they exist, and their neighbours in the alphabet, for suggestions. */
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

/**
 * The highest revision of any definition. A change by an operator gets it, so that no file with this revision undoes the
 * change.
 */
export async function highestRevision(client: TransactionClient): Promise<number> {
  const highest = (kind: DefinitionKind) =>
    orm(client)
      .select({ revision: max(tables[kind].revision) })
      .from(tables[kind]);
  const rows = await unionAll(highest('upstreams'), highest('rate_limits'), highest('queues'));
  return Math.max(0, ...rows.map(({ revision }) => revision ?? 0));
}

/** Creates or overwrites a definition. A deleted rate limit returns with its windows. */
export async function writeStored<K extends DefinitionKind>(
  client: TransactionClient,
  kind: K,
  name: string,
  parsed: DefinitionOf[K],
  revision: number,
): Promise<Stored<K>> {
  const definition = kind === 'rate_limits' ? (asStored(parsed as RateLimit) as DefinitionOf[K]) : parsed;
  await allowNewFeatures(client, kind, definition);
  const set = { definition: toStoredForm(definition), revision, updatedAt: clockTime };
  const table = kind === 'queues' ? queues : upstreams;
  const [row] =
    kind === 'rate_limits'
      ? await writeRateLimit(client, name, definition as RateLimit, revision)
      : await orm(client)
          .insert(table)
          .values({ name, ...set })
          .onConflictDoUpdate({ target: table.name, set })
          .returning({ updated_at: table.updatedAt });
  if (kind === 'rate_limits') await writeJobLimit(client, name, definition as RateLimit);
  return { name, definition, revision, updatedAt: row!.updated_at };
}

/** A definition as a read would return it after it was stored, so that the two can be compared. */
export function asRead<K extends DefinitionKind>(kind: K, definition: unknown): DefinitionOf[K] {
  const parsed = parse(kind, definition);
  return kind === 'rate_limits' ? (asStored(parsed as RateLimit) as DefinitionOf[K]) : parsed;
}

function asStored(limit: RateLimit): RateLimit {
  return completeRule({ ...limit, algorithm: algorithmOfLimit(limit) });
}

async function writeRateLimit(
  client: TransactionClient,
  name: string,
  limit: RateLimit,
  revision: number,
): Promise<{ updated_at: Date }[]> {
  const fields = Object.keys(rateLimitSchema.shape) as Array<keyof RateLimit>;
  const columns = [...fields.map((field) => (field === 'per' ? 'per_seconds' : `"${field}"`)), 'revision'];
  try {
    // The empty window is a test: if the database cannot count under this rule, this change must fail, and not every claim.
    return await client.query(
      `insert into sluice.rate_limits (name, ${columns.join(', ')}) values ($1, ${columns.map((_, i) => `$${i + 2}`).join(', ')})
       on conflict (name) do update
          set ${columns.map((column) => `${column} = excluded.${column}`).join(', ')},
              deleted_at = null, updated_at = clock_timestamp()
       returning updated_at, (${fn}.window_empty(rate_limits, '', ${fn}.clock_us())).used`,
      [name, ...fields.map((field) => limit[field] ?? null), revision],
    );
  } catch (error) {
    // invalid_parameter_value: the time zone is newer than the server's list.
    if (!(error instanceof Error) || codeOf(error) !== '22023') throw error;
    throw new ProblemError('invalid_definition', `PostgreSQL refuses the rate limit ${name}: ${error.message}`);
  }
}

/** Derives the limit that keeps `live_reserve` free (sql/windows/job-limits.sql). Only its parent reads responses. */
export async function writeJobLimit(
  client: TransactionClient,
  parent: string,
  limit: RateLimit | undefined,
): Promise<void> {
  const name = jobLimitName(parent);
  if (limit?.scope !== 'fleet' || limit.live_reserve === 0) return removeLimits(client, [name]);
  await writeRateLimit(client, name, { ...limit, settle_from: null, shares_cooldown: false }, 0);
  await client.query(
    `update sluice.rate_limits r
        set "limit" = ${fn}.share_of(r, r."limit"), burst = ${fn}.share_of(r, r.burst), max_in_flight = ${fn}.share_of(r, r.max_in_flight)
      where r.name = $1`,
    [name],
  );
}

export async function removeStored(client: TransactionClient, kind: DefinitionKind, name: string): Promise<void> {
  if (kind === 'rate_limits') await removeLimits(client, [name, jobLimitName(name)]);
  else await orm(client).delete(tables[kind]).where(eq(tables[kind].name, name));
}

/** The row of a rate limit stays, because its windows count until they are empty. */
async function removeLimits(client: TransactionClient, names: readonly string[]): Promise<void> {
  const named = and(anyOf(rateLimits.name, names), isNull(rateLimits.deletedAt));
  await orm(client).update(rateLimits).set({ deletedAt: clockTime, updatedAt: clockTime }).where(named);
}

/** The upstreams and queues that a change affects. */
export interface Reach {
  readonly upstreams: readonly string[];
  readonly queues: readonly string[];
}

/**
 * Updates the lane groups, as the last statement of a change. Returns the upstreams at which claims may still use the old
 * definitions.
 */
export async function publishChange(client: TransactionClient, reach: Reach): Promise<string[]> {
  const [row] = await client.query<{ upstreams: string[] }>(`select ${fn}.publish_change($1, $2) as upstreams`, [
    reach.upstreams,
    reach.queues,
  ]);
  return row!.upstreams;
}

/**
 * Waits for the claims that began before a change, and opens what they have closed under the old definitions. Returns for how
 * many milliseconds their calls may still start.
 * @param upstreams the result of `publishChange`
 */
export async function outlastClaims(database: Database, reach: Reach, upstreams: readonly string[]): Promise<number> {
  const [row] = await database.query<{ permit_ms: number }>(`select ${fn}.outlast_claims($1) as permit_ms`, [
    upstreams,
  ]);
  if (upstreams.length > 0) await database.query(`select ${fn}.wake_changed($1, $2)`, [reach.upstreams, reach.queues]);
  return row!.permit_ms;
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
  return rows.map((row) => ({ ...row, definition: parse(kind, row.definition) }));
}

/** Adds fields that are newer than the stored row, and removes fields of a newer version of the service. */
function parse<K extends DefinitionKind>(kind: K, stored: unknown): DefinitionOf[K] {
  return schemas[kind].strip().parse(fromStoredForm(stored)) as DefinitionOf[K];
}
