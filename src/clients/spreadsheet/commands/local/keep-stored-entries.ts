/**
 * An upgrade can change a preset's entries of `packs`. A changed entry breaks the seals of its packs, and a new one can reject rows
 * that were accepted. So a run keeps the stored entries of the preset until all jobs for its origin have ended.
 */
import { isDeepStrictEqual } from 'node:util';
import { and, eq, isNull } from 'drizzle-orm';
import type { Database } from '../../../../db/database.ts';
import { orm } from '../../../../db/orm.ts';
import { doneJobs, jobs } from '../../../../db/schema.ts';
import type { Upstream } from '../../../../engine/model/definitions/definitions.ts';
import type { PackEntry } from '../../../../engine/model/definitions/pack-entry.ts';
import type { LocalPlan } from './plan.ts';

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
