/**
 * Protects an unfinished run with `--preset` and `--packs` from an upgrade of Sluice. Such a run sends many rows in one
 * bulk call, as the preset's entries of `packs` describe. Suppose that it is interrupted, and the next release changes
 * these entries. A bulk call whose response was lost could then not be repeated with the same bytes and key, and a new
 * entry could reject rows that were accepted. So a run keeps the stored entries of the preset until all jobs for its
 * API have ended.
 */
import { isDeepStrictEqual } from 'node:util';
import { and, eq, isNull } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { orm } from '../../../db/orm.ts';
import { doneJobs, jobs } from '../../../db/schema.ts';
import type { Upstream } from '../../../engine/model/definitions/definitions.ts';
import type { PackEntry } from '../../../engine/model/definitions/pack-entry.ts';
import type { LocalPlan } from '../plan/plan.ts';

/** Returns the definition to store. The entries of `--pack` always come from this run. */
export async function keepStoredEntries(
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
