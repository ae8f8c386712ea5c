/** Compares the claims with the obstacles that Sluice reports (sql/reports/obstacles.sql). Throws a Violation where the two disagree. */
import type { Database } from '../../../src/db/database.ts';
import { fn } from '../../../src/db/functions.ts';
import type { Obstacle } from '../../../src/engine/decisions/reports/obstacle.ts';
import { traitsOf } from '../../../src/engine/decisions/reports/traits.ts';
import type { Claim } from '../../../src/engine/io/claim/claim-jobs.ts';
import { Violation } from './invariants.ts';

export interface WaitingLane {
  readonly id: number;
  /** Its first due job; null: a claim has not made one ready yet. */
  readonly jobId: string | null;
  /** The bucket of such a limit is in the memory of each worker, so the database cannot know that it is empty. */
  readonly hasProcessLimit: boolean;
  readonly hasParkedDue: boolean;
  readonly obstacles: readonly Obstacle[];
}

/** Without the lanes of live calls, which only their own worker can claim. */
export function readWaitingLanes(database: Database): Promise<WaitingLane[]> {
  return database.query<WaitingLane>(
    `select l.id, (select r.job_id from sluice.ready_jobs r where r.lane_id = l.id order by r.rank, r.seq limit 1) as "jobId",
            g.process_limits <> '{}' as "hasProcessLimit",
            exists (select from sluice.parked_jobs p
                     where p.lane_id = l.id and least(p.due_at, p.expires_at) <= ${fn}.at_us(${fn}.clock_us())) as "hasParkedDue",
            ${fn}.obstacles(${fn}.lane_refs(array[l.id]), null, ${fn}.at_us(${fn}.clock_us())) as obstacles
       from sluice.lanes l join sluice.lane_groups g on g.id = l.group_id
      where not ${fn}.is_live(l.tenant)
        and l.id in (select lane_id from sluice.ready_jobs
                     union select lane_id from sluice.parked_jobs where due_at <= ${fn}.at_us(${fn}.clock_us()))`,
    [],
    'simulation-obstacles',
  );
}

/** The lanes as the gates of the next claim find them. A claim first moves due and expired jobs, which can end an obstacle. */
export async function readLanesBeforeClaim(database: Database): Promise<WaitingLane[]> {
  const lanes = await readWaitingLanes(database);
  if (!lanes.some(({ hasParkedDue }) => hasParkedDue)) return lanes;
  await database.query('begin');
  try {
    await database.query(`select ${fn}.move_due_jobs(${fn}.at_us(${fn}.clock_us()))`);
    return await readWaitingLanes(database);
  } finally {
    await database.query('rollback');
  }
}

/** @param before the lanes just before the claim */
export function checkTaken(before: readonly WaitingLane[], { jobs }: Claim, nameOf: (jobId: string) => string): void {
  for (const { jobId, laneId, startsAtMs } of jobs) {
    const endsInTime = (each: Obstacle): boolean =>
      each.is === 'full' && startsAtMs !== null && new Date(each.until!).getTime() <= Math.ceil(startsAtMs);
    const blocking = before
      .find(({ id }) => id === laneId)
      ?.obstacles.find((each) => traitsOf(each).blocks && !endsInTime(each));
    if (blocking !== undefined) throw new Violation('obstacles block', `${nameOf(jobId)}, ${JSON.stringify(blocking)}`);
  }
}

/** The lanes with a due job for which no obstacle gives a reason. */
export function unexplained(lanes: readonly WaitingLane[]): WaitingLane[] {
  return lanes.filter(
    ({ jobId, hasProcessLimit, obstacles }) => jobId !== null && !hasProcessLimit && !obstacles.some(explainsWait),
  );
}

/** A pace and saved room let some jobs through, and keep others back. A first probe is kept for the lane that suits it best. */
function explainsWait(obstacle: Obstacle): boolean {
  const isFirstProbe =
    obstacle.is === 'outage' || (obstacle.is === 'probing' && obstacle.after_cooldown && !obstacle.is_answered);
  return traitsOf(obstacle).blocks || obstacle.is === 'pace' || obstacle.is === 'saved' || isFirstProbe;
}
