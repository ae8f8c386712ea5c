/** Estimates when stored batches and dry runs will end. Reads the facts for `src/features/batches/eta.ts`. */

import type { Database } from '../../db/database.ts';
import type { RequestedJob } from '../../engine/items/submission.ts';
import type { Obstacle } from '../../engine/reports/obstacle.ts';
import { readPlannedObstacles } from '../../engine/reports/read-obstacles.ts';
import { LongWork } from '../../system/clock.ts';
import { type CostFactors, type EtaFacts, projectEnd } from './eta.ts';
import { groupBy, type Work } from './eta-turns.ts';
import { type AddedWork, readEtaFacts } from './read-eta.ts';

export interface Eta {
  readonly at: Date;
  /** The rate limit, or the cooling or paced upstream, that determines the end. null: neither does. */
  readonly limitedBy: string | null;
}

/** Returns null if the end is unknown. @param items the number of items in the batch */
export async function estimateBatch(
  database: Database,
  { tenant, ...jobs }: { readonly tenant: string; readonly batchId: string; readonly items: number },
  obstacles: readonly Obstacle[],
): Promise<Eta | null> {
  return etaOf({ ...(await readEtaFacts(database, { tenant, jobs, added: [], totals: [] })), obstacles });
}

/** A batch that is not stored. */
export interface PlannedBatch {
  readonly tenant: string;
  readonly jobs: readonly RequestedJob[];
  /** Existing jobs that would belong to the batch. */
  readonly jobIds: readonly string[];
  /** The names of the rate limits that cover the jobs. Costs under other names do not count. */
  readonly limits: ReadonlySet<string>;
  readonly nowUs: number;
}

export async function estimateSubmission(database: Database, batch: PlannedBatch): Promise<Eta | null> {
  const facts = await readEtaFacts(database, {
    tenant: batch.tenant,
    jobs: { ids: batch.jobIds },
    added: likelyLast(await byLane(batch, (job) => job.partitionKey ?? '')),
    totals: likelyLast(await byLane(batch, () => '')),
  });
  const { obstacles } = await readPlannedObstacles(database, batch.tenant, facts.lanes);
  return etaOf({ ...facts, obstacles });
}

/** The estimate compares each lane with all others, so 10,000 lanes would block the event loop for seconds. */
const maxOfEachKind = 50;

/** The lanes with the most work, the lanes with the latest jobs, and lanes of different queues and upstreams. */
function likelyLast(lanes: readonly AddedWork[]): AddedWork[] {
  const weights = new Map(lanes.map((lane) => [lane, lane.cost * Math.max(1, ...Object.values(lane.costFactors))]));
  const lightestFirst = lanes.toSorted((a, b) => weights.get(a)! - weights.get(b)!);
  const kinds = [
    lightestFirst,
    lanes.toSorted((a, b) => (a.scheduled?.lastUs ?? 0) - (b.scheduled?.lastUs ?? 0)),
    [...new Map(lightestFirst.map((lane) => [`${lane.queue}/${lane.upstream}`, lane])).values()],
  ];
  return [...new Set(kinds.flatMap((kind) => kind.slice(-maxOfEachKind)))];
}

function etaOf(facts: EtaFacts): Eta | null {
  const end = projectEnd(facts);
  return end === null ? null : { at: new Date(Math.ceil(end.atUs / 1_000)), limitedBy: end.limitedBy };
}

async function byLane(
  { jobs, limits, nowUs }: PlannedBatch,
  partitionOf: (job: RequestedJob) => string,
): Promise<AddedWork[]> {
  const lanes = groupBy(jobs, (job) => JSON.stringify([job.queue, job.upstream, partitionOf(job)]));
  return new LongWork().map([...lanes.values()], (inLane) => {
    const { queue, upstream } = inLane[0]!;
    const later = inLane.filter((job) => dueUs(job) > nowUs);
    // A batch has at most 10,000 items, so this is safe as arguments.
    const times = later.map(dueUs);
    const scheduled = { ...workOf(later), firstUs: Math.min(...times), lastUs: Math.max(...times) };
    return {
      ...workOf(inLane),
      queue,
      upstream,
      partitionKey: partitionOf(inLane[0]!),
      costFactors: costFactorsOf(inLane, limits),
      scheduled: later.length === 0 ? null : scheduled,
    };
  });
}

function dueUs({ runAt }: RequestedJob): number {
  return runAt === null ? 0 : Date.parse(runAt) * 1_000;
}

function workOf(jobs: readonly RequestedJob[]): Work {
  return { count: jobs.length, cost: jobs.reduce((sum, { cost }) => sum + cost, 0) };
}

function costFactorsOf(jobs: readonly RequestedJob[], limits: ReadonlySet<string>): CostFactors {
  const { cost: total } = workOf(jobs);
  const sums = new Map<string, number>();
  for (const { cost, costs } of jobs) {
    for (const name of Object.keys(costs ?? {})) {
      if (limits.has(name)) sums.set(name, (sums.get(name) ?? total) + costs![name]! - cost);
    }
  }
  return Object.fromEntries([...sums].map(([name, sum]) => [name, sum / total]));
}
