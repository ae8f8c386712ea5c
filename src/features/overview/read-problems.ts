/** The problems as this process sees them. The overview and the metric `sluice_problems` both read them here, so they agree. */
import type { Database } from '../../db/database.ts';
import { ofService } from '../../engine/decisions/reports/obstacle.ts';
import { databaseObstacles } from '../../engine/io/reports/read-obstacles.ts';
import type { Problem } from '../advice/problem.ts';
import { databaseProblems, findProblems, withoutIdleOutages } from '../advice/service-problems.ts';
import type { Snapshot } from '../advice/snapshot.ts';
import type { ProcessLevels } from './levels.ts';
import type { Snapshots } from './snapshots.ts';

export interface ProblemDependencies {
  readonly database: Database;
  readonly snapshots: Snapshots;
  readonly processLevels: () => ProcessLevels;
}

interface Findings {
  /** With the obstacles that the database cannot record. undefined: this process has never read one. */
  readonly snapshot: Snapshot | undefined;
  /** Why the snapshot could not be read or renewed; null: it could. */
  readonly error: unknown;
  readonly problems: readonly Problem[];
}

/** Long enough for the person on call to open the dashboard. */
const fullDiskNoticeMs = 15 * 60_000;

export async function readProblems({ database, snapshots, processLevels }: ProblemDependencies): Promise<Findings> {
  const { snapshot: stored, error } = await snapshots.latest();
  const own = databaseObstacles(database, fullDiskNoticeMs);
  if (stored === undefined) return { snapshot: undefined, error, problems: databaseProblems(error) };
  // The stored count may or may not include the unwritten outcomes of this process.
  const outcomes = Math.max(stored.unwritten, processLevels().unwritten);
  if (outcomes > 0) own.push({ ...ofService, is: 'outcomes_unwritten', outcomes });
  const snapshot = { ...stored, obstacles: [...withoutIdleOutages(stored, timeOfRead(stored)), ...own] };
  return { snapshot, error, problems: findProblems(snapshot, timeOfRead(snapshot), error) };
}

/** By the database's clock. */
export function timeOfRead({ takenAt, ageMs }: Snapshot): Date {
  return new Date(takenAt.getTime() + ageMs);
}
