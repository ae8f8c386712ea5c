/**
 * Stores the upstream and the rate limits of a run without a service (plan.ts) in the run's database. They replace the
 * definitions of the last run to the same API. If that run had `--rate 100/min` and this one has `--rate 50/min`, the
 * limit changes, but the calls of the current minute still count. The learned pace and a wait for the API's quota
 * continue too.
 */

import { isDeepStrictEqual } from 'node:util';
import { and, eq, isNull } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { orm } from '../../../db/orm.ts';
import { doneJobs, jobs } from '../../../db/schema.ts';
import { listStored, readStored } from '../../../engine/io/definitions/stored-definitions.ts';
import { resumeUpstreamNow } from '../../../engine/io/jobs/stopped-lanes.ts';
import type { Upstream } from '../../../engine/model/definitions/definitions.ts';
import type { PackEntry } from '../../../engine/model/definitions/pack-entry.ts';
import {
  type DefinitionDependencies,
  deleteDefinition,
  putDefinition,
} from '../../../features/definitions/manage-definitions.ts';
import { readUpstreamCooldowns } from '../../../features/definitions/upstream-cooldowns.ts';
import type { LocalPlan } from '../plan/plan.ts';

const maxLimits = 1_000_000;

export async function applyPlan(deps: DefinitionDependencies, plan: LocalPlan): Promise<void> {
  const { database } = deps;
  const { upstream, rateLimits, secretVersions } = plan;
  const before = await readStored(database, 'upstreams', upstream);
  const definition = await keepStoredEntries(database, plan, before?.definition.packs ?? []);
  // A 401 in an earlier run may have stopped the calls. Storing the upstream ends that stop, so each run tries again.
  await putDefinition(deps, 'upstreams', upstream, definition);
  const stored = await listStored(database, 'rate_limits', '', maxLimits);
  for (const { name, definition: limit } of stored) {
    if (limit.upstreams.includes(upstream) && !rateLimits.has(name)) await deleteDefinition(deps, 'rate_limits', name);
  }
  for (const [name, limit] of rateLimits) {
    const isStored = stored.some((each) => each.name === name && isDeepStrictEqual(each.definition, limit));
    if (!isStored) await putDefinition(deps, 'rate_limits', name, limit);
  }
  if (before === undefined) return;
  // An earlier run may have left the API paused. The pause ends if the credentials have changed, because a Retry-After
  // for the old ones says nothing about the new ones. A pause for an outage ends too, because the outage may be over.
  const hasOtherSecrets = !isDeepStrictEqual(secretsOf(before.definition, secretVersions), secretsOf(definition, []));
  const cooldowns = await readUpstreamCooldowns(database, [upstream]);
  if (hasOtherSecrets || cooldowns.some(({ reason }) => reason === 'outage'))
    await resumeUpstreamNow(database, upstream, null);
}

/**
 * The parts of a definition that name its secrets. Each name has a digest of the values, so a comparison of the names
 * shows a changed secret. `renamed` translates the names that earlier releases gave the same values.
 */
function secretsOf(
  { headers, account_secrets }: LocalPlan['definition'],
  renamed: LocalPlan['secretVersions'],
): unknown {
  const stored = JSON.stringify([headers, account_secrets]);
  return JSON.parse(renamed.reduce((text, { name, formerName }) => text.replaceAll(formerName, name), stored));
}

/**
 * Protects an unfinished run with `--preset` and `--packs` from an upgrade of Sluice. Such a run sends many rows in one
 * bulk call, as the preset's entries of `packs` describe. Suppose that it is interrupted, and the next release changes
 * these entries. A bulk call whose response was lost could then not be repeated with the same bytes and key, and a new
 * entry could reject rows that were accepted. So a run keeps the stored entries of the preset until all jobs for its
 * API have ended.
 *
 * Returns the definition to store. The entries of `--pack` always come from this run.
 */
async function keepStoredEntries(
  database: Database,
  { upstream, definition, presetEntries }: LocalPlan,
  stored: readonly PackEntry[],
): Promise<Upstream> {
  if (definition.packs === undefined || presetEntries === 0) return definition;
  const own = definition.packs.slice(0, -presetEntries);
  const ofPreset = definition.packs.slice(-presetEntries);
  // A preset's entries follow the user's, and begin with the same endpoint in each release.
  const { method, path } = ofPreset[0]!;
  const start = stored.findLastIndex((entry) => entry.method === method && entry.path === path);
  if (start < 0) return definition;
  const kept = stored.slice(start);
  if (isDeepStrictEqual(kept, ofPreset) || !(await hasUnfinishedJob(database, upstream))) return definition;
  return { ...definition, packs: [...own, ...kept] };
}

async function hasUnfinishedJob(database: Database, upstream: string): Promise<boolean> {
  const found = await orm(database)
    .select({ id: jobs.id })
    .from(jobs)
    .leftJoin(doneJobs, eq(doneJobs.jobId, jobs.id))
    .where(and(eq(jobs.upstream, upstream), isNull(doneJobs.jobId)))
    .limit(1);
  return found.length > 0;
}
