/**
 * Applies an action to all jobs that a filter selects, in transactions of some hundred jobs. A changed job is no longer selected,
 * so after an interruption, the same request does the rest. The routes of jobs, batches and dead letters all run here.
 */

import { v7 as newId } from 'uuid';
import { z } from 'zod';
import type { Database } from '../../db/database.ts';
import { readClock } from '../../db/read-clock.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import type { JobFilter } from '../jobs/job-filter.ts';
import type { JobDependencies } from '../jobs/jobs.ts';
import type { Order } from '../jobs/leads.ts';
import { type SelectedJob, selectJobs } from '../jobs/lists.ts';

export interface ActionRequest {
  readonly tenant: string;
  readonly filter: JobFilter;
  /** Only counts. */
  readonly dryRun: boolean;
  /** For a condition that the filter cannot state. Returns the jobs that meet it. */
  readonly narrow?: (jobs: readonly SelectedJob[]) => Promise<readonly SelectedJob[]>;
}

/** Where an action goes on. */
export const positionSchema = z.object({
  id: z.uuid(),
  beganUs: z.number(),
  isPreparing: z.boolean(),
  before: z.string().nullable(),
});
type Position = Readonly<z.output<typeof positionSchema>>;

export interface Run extends ActionRequest, Pick<Position, 'id' | 'beganUs'> {
  readonly database: Database;
}

export interface JobAction {
  readonly order: Order;
  /** What it selects where the filter does not say. */
  usualFilter(beganUs: number): JobFilter;
  /** Also in a dry run, in which it must change nothing. */
  step(run: Run, jobs: readonly SelectedJob[]): Promise<StepResult>;
  /** Sees all selected jobs before the first step. A dry run leaves this and the next two out. */
  prepare?(run: Run, jobs: readonly SelectedJob[]): Promise<void>;
  beforeEachStep?(run: Run): Promise<void>;
  finish?(run: Run): Promise<void>;
}

/** Texts by their kind. A response has the first text of each kind. */
export type Warnings = Record<string, string>;

interface StepResult {
  /** All other jobs of the step count as skipped. */
  readonly changed: readonly SelectedJob[];
  readonly overtaken?: number;
  readonly inDoubt?: number;
  readonly warnings?: Warnings;
  readonly partialPacks?: readonly string[];
}

export interface ActionResult {
  changed: number;
  skipped: number;
  /** The changed jobs, by the state that they had. */
  readonly byState: Partial<Record<JobState, number>>;
  overtaken: number;
  inDoubt: number;
  readonly warnings: Warnings;
  readonly partialPacks: Set<string>;
  /** null: the action is complete. */
  next: Position | null;
}

interface ActionOptions {
  readonly from?: Position | undefined;
  readonly maxPages?: number;
  /** Gets the counts after each transaction, so that the caller knows them even if a later one fails. */
  readonly onStep?: (soFar: ActionResult) => void;
}

const pageSize = 2_000;
const stepSize = 250;

/** Goes on from this position, or begins. Without `maxPages`, it goes to the end. */
export async function actOnJobs(
  { database, notifyWorkers }: JobDependencies,
  action: JobAction,
  request: ActionRequest,
  { from, maxPages = Infinity, onStep }: ActionOptions = {},
): Promise<ActionResult> {
  const { tenant, dryRun, narrow } = request;
  const hooks: Partial<JobAction> = dryRun ? {} : action;
  const next = from ?? { id: newId(), beganUs: await readClock(database), isPreparing: !!hooks.prepare, before: null };
  const given = Object.entries(request.filter).filter(([, value]) => value != null);
  const filter = { ...action.usualFilter(next.beganUs), ...Object.fromEntries(given) };
  const run = { ...request, filter, database, id: next.id, beganUs: next.beganUs };
  const result: ActionResult = {
    changed: 0,
    skipped: 0,
    byState: {},
    overtaken: 0,
    inDoubt: 0,
    warnings: {},
    partialPacks: new Set(),
    next,
  };
  for (let pages = 0; result.next !== null && pages < maxPages; pages++) {
    const { isPreparing, before }: Position = result.next;
    await hooks.beforeEachStep?.(run);
    const page = await selectJobs(database, { tenant, filter, order: action.order, before, limit: pageSize });
    const selected = (await narrow?.(page.items)) ?? page.items;
    if (isPreparing) await hooks.prepare?.(run, selected);
    for (let at = 0; !isPreparing && at < selected.length; at += stepSize) {
      const jobs = selected.slice(at, at + stepSize);
      if (at > 0) await hooks.beforeEachStep?.(run);
      addUp(result, jobs.length, await action.step(run, jobs));
      onStep?.(result);
      if (!dryRun) notifyWorkers?.();
    }
    const isLast = page.next === null;
    result.next = isLast && !isPreparing ? null : { ...next, isPreparing: isPreparing && !isLast, before: page.next };
  }
  if (result.next === null) await hooks.finish?.(run);
  return result;
}

function addUp(result: ActionResult, jobs: number, step: StepResult): void {
  const { changed, overtaken = 0, inDoubt = 0, warnings = {}, partialPacks = [] } = step;
  result.changed += changed.length;
  result.skipped += jobs - changed.length;
  result.overtaken += overtaken;
  result.inDoubt += inDoubt;
  for (const [kind, text] of Object.entries(warnings)) result.warnings[kind] ??= text;
  for (const { state } of changed) result.byState[state] = (result.byState[state] ?? 0) + 1;
  for (const pack of partialPacks) result.partialPacks.add(pack);
}

/** The members that the responses of all retries share. */
export function showCounts({ skipped, byState, overtaken, inDoubt, warnings }: ActionResult) {
  return {
    skipped,
    by_state: byState,
    ...(overtaken > 0 && { overtaken }),
    ...(inDoubt > 0 && { in_doubt: inDoubt }),
    ...(Object.keys(warnings).length > 0 && { warnings: Object.values(warnings) }),
  };
}

export function idsOf(jobs: readonly { readonly id: string }[]): string[] {
  return jobs.map(({ id }) => id);
}

export function withIds(jobs: readonly SelectedJob[], ids: readonly string[]): SelectedJob[] {
  const wanted = new Set(ids);
  return jobs.filter(({ id }) => wanted.has(id));
}
