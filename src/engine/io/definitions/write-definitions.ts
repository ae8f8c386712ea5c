/**
 * Writes and removes the definitions that operators make through the API or the config file: upstreams, queues and rate
 * limits. An upstream or a queue is stored as JSON. A rate limit has a column for each field, because the SQL that
 * claims jobs reads them.
 */

import { and, eq, isNull, max, sql } from 'drizzle-orm';
import { unionAll } from 'drizzle-orm/pg-core';
import { fn } from '../../../db/functions.ts';
import { anyOf, clockTime, orm } from '../../../db/orm.ts';
import { queues, rateLimits, upstreams } from '../../../db/schema.ts';
import type { TransactionClient } from '../../../db/transaction.ts';
import { codeOf } from '../../../system/error-code.ts';
import { ProblemError } from '../../../system/errors.ts';
import { jobLimitName } from '../../../system/job-limit.ts';
import { readDefinition } from '../../decisions/definitions/read-stored.ts';
import { findRetriedErrors, holdsPuts } from '../../decisions/outcome/doubts/rule-facts.ts';
import {
  algorithmOfLimit,
  type DefinitionKind,
  type DefinitionOf,
  type RateLimit,
  type Upstream,
} from '../../model/definitions/definitions.ts';
import {
  allowedAttempts,
  allowedThrottles,
  boundsDoubts,
  retryForSeconds,
} from '../../model/definitions/retry-time.ts';
import { completeRule } from '../../model/windows/rate-window.ts';
import { limitColumns, type Stored } from './stored-definitions.ts';

const tables = { upstreams, queues, rate_limits: rateLimits };

/**
 * The highest revision of any definition. A config file with a revision overwrites only definitions with a lower one.
 * So a change by an operator gets this revision, and the current file cannot undo the change.
 */
export async function highestRevision(client: TransactionClient): Promise<number> {
  const highest = (kind: DefinitionKind) =>
    orm(client)
      .select({ revision: max(tables[kind].revision) })
      .from(tables[kind]);
  const rows = await unionAll(highest('upstreams'), highest('rate_limits'), highest('queues'));
  return Math.max(0, ...rows.map(({ revision }) => revision ?? 0));
}

/**
 * Records when an upstream's `lookups` last changed. They search for the record of a call whose response was lost, and
 * a changed search can have another result.
 */
const lookupsChangedAt = sql`
  case when ${upstreams.definition} -> 'lookups' is distinct from excluded.definition -> 'lookups' then ${clockTime}
       else ${upstreams.lookupsChangedAt} end`;

/** Creates or overwrites a definition. A rate limit that was deleted comes back with the calls that it had counted. */
export async function writeStored<K extends DefinitionKind>(
  client: TransactionClient,
  kind: K,
  name: string,
  parsed: DefinitionOf[K],
  revision: number,
): Promise<Stored<K>> {
  const definition = kind === 'rate_limits' ? (asStored(parsed as RateLimit) as DefinitionOf[K]) : parsed;
  const derived = kind === 'upstreams' && deriveColumns(definition as Upstream);
  const set = { definition, revision, updatedAt: clockTime, ...derived };
  const table = kind === 'queues' ? queues : upstreams;
  const update = kind === 'upstreams' ? { ...set, lookupsChangedAt } : set;
  const [row] =
    kind === 'rate_limits'
      ? await writeRateLimit(client, name, definition as RateLimit, revision)
      : await orm(client)
          .insert(table)
          .values({ name, ...set })
          .onConflictDoUpdate({ target: table.name, set: update })
          .returning({ updated_at: table.updatedAt });
  if (kind === 'rate_limits') await writeJobLimit(client, name, definition as RateLimit);
  return { name, definition, unreadable: null, revision, updatedAt: row!.updated_at };
}

/** What SQL needs to know about `retry` and `rules`. */
export function deriveColumns(upstream: Upstream): Partial<typeof upstreams.$inferInsert> {
  return {
    maxAttempts: allowedAttempts(upstream),
    maxThrottles: allowedThrottles(upstream),
    retryForSeconds: retryForSeconds(upstream),
    boundsDoubts: boundsDoubts(upstream),
    holdsPuts: holdsPuts(upstream.rules),
    retriedErrors: findRetriedErrors(upstream.rules),
  };
}

/** A definition as a read would return it after it was stored, so that the two can be compared. */
export function asRead<K extends DefinitionKind>(kind: K, definition: unknown): DefinitionOf[K] {
  const parsed = readDefinition(kind, '', definition).definition;
  return kind === 'rate_limits' ? (asStored(parsed as RateLimit) as DefinitionOf[K]) : parsed;
}

/** Adds the algorithm and the other fields that follow from the stated ones. */
function asStored(limit: RateLimit): RateLimit {
  return completeRule({ ...limit, algorithm: algorithmOfLimit(limit) });
}

async function writeRateLimit(
  client: TransactionClient,
  name: string,
  limit: RateLimit,
  revision: number,
): Promise<{ updated_at: Date }[]> {
  const fields = [...limitColumns.keys()];
  const columns = [...limitColumns.values(), 'revision'];
  try {
    // The call of `window_empty` only tests the limit, by building an empty counter for it. If the database cannot
    // count under this limit, this change must fail, and not every later claim. Likewise, `now()` tests its time zone.
    return await client.query(
      `insert into sluice.rate_limits (name, ${columns.join(', ')}) values ($1, ${columns.map((_, i) => `$${i + 2}`).join(', ')})
       on conflict (name) do update
          set ${columns.map((column) => `${column} = excluded.${column}`).join(', ')},
              deleted_at = null, updated_at = clock_timestamp()
       returning updated_at, (${fn}.window_empty(rate_limits, '', ${fn}.clock_us())).used, now() at time zone timezone`,
      [name, ...fields.map((field) => limit[field] ?? null), revision],
    );
  } catch (error) {
    // invalid_parameter_value: the time zone is newer than the server's list.
    if (!(error instanceof Error) || codeOf(error) !== '22023') throw error;
    throw new ProblemError('invalid_definition', `PostgreSQL refuses the rate limit ${name}: ${error.message}`);
  }
}

/**
 * Writes or removes the *job limit* of the limit `parent` (sql/definitions/job-limits.sql). Suppose that `api` allows
 * 100 calls, and its `live_reserve` keeps 0.2 of them free for calls through the gateway. Jobs then also obey a second
 * row, `api~jobs`, which allows 80. That row reads no costs from responses, and shares no cooldown.
 */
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

/** Only marks the rows as deleted, because their windows must keep the recent calls until those age out. */
async function removeLimits(client: TransactionClient, names: readonly string[]): Promise<void> {
  const named = and(anyOf(rateLimits.name, names), isNull(rateLimits.deletedAt));
  await orm(client).update(rateLimits).set({ deletedAt: clockTime, updatedAt: clockTime }).where(named);
}
