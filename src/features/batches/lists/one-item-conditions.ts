/**
 * The conditions of many one-item batches at once. Their jobs need no count, and jobs that wait for the same things share one
 * reading of the obstacles.
 */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { stuckCondition, unfinishedCondition } from '../../../engine/decisions/reports/condition.ts';
import type { Obstacle } from '../../../engine/decisions/reports/obstacle.ts';
import { heldByOf } from '../../../engine/decisions/reports/states.ts';
import { readBatchObstacles } from '../../../engine/io/reports/read-obstacles.ts';
import type { ListedJob } from '../../jobs/lists.ts';
import { activeStates, noJobs } from '../batch-status.ts';
import { type BatchProgress, noObstacles } from '../get-batch.ts';

type Conditions = Map<string, Pick<BatchProgress, 'condition' | 'heldBy' | 'waitsForPerson'>>;

/** Up to this many are read in full, with an estimate of their end. Each estimate counts the backlog. */
const maxEstimated = 5;

/** By the id of the batch. The caller reads the batches that are left out. */
export async function readOneItemConditions(
  database: Database,
  batches: ReadonlyArray<{ readonly batchId: string; readonly status: string; readonly job: ListedJob | undefined }>,
): Promise<Conditions> {
  const conditions: Conditions = new Map();
  const active = batches.flatMap(({ batchId, status, job }) =>
    status === 'processing' && job && activeStates.has(job.state) ? { batchId, job } : [],
  );
  if (active.length <= maxEstimated) return conditions;
  const keys = await database.query<{ key: string; failing: Obstacle[]; isStuck: boolean; now: Date }>(
    `select ${fn}.obstacle_key(j.id) as key, ${fn}.failing_among(array[j.id], clock.now) as failing, clock.now,
            ${fn}.are_stuck(array[j.id], clock.now) as "isStuck"
       from ${fn}.at_us(${fn}.clock_us()) clock (now), unnest($1::uuid[]) with ordinality j (id, index) order by j.index`,
    [active.map(({ job }) => job.jobId)],
    'obstacle-keys',
  );
  const examples = new Map<string, string>();
  for (const [at, { batchId, job }] of active.entries()) {
    if (job.state !== 'running' && !examples.has(keys[at]!.key)) examples.set(keys[at]!.key, batchId);
  }
  const reads = await readBatchObstacles(database, [...examples.values()], { isBrief: true });
  const shared = new Map([...examples.keys()].map((key, at) => [key, reads[at]!]));
  for (const [at, { batchId, job }] of active.entries()) {
    const { key, failing, isStuck, now } = keys[at]!;
    // The example has started meanwhile, and says nothing about the others.
    if (job.state !== 'running' && shared.get(key)!.sampled === null) continue;
    const ofLane = (job.state === 'running' ? null : shared.get(key)) ?? noObstacles;
    const obstacles = [...ofLane.obstacles.filter(({ is }) => is !== 'failing'), ...failing];
    const jobs = { ...noJobs, [job.state]: 1, following: Number(job.reason === 'following') };
    const waitsForPerson = isStuck && job.state !== 'running';
    const condition = waitsForPerson
      ? stuckCondition(jobs, obstacles, now)
      : unfinishedCondition('processing', jobs, obstacles, now);
    conditions.set(batchId, { condition, waitsForPerson, heldBy: heldByOf(obstacles) });
  }
  return conditions;
}
