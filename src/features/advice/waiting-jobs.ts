/** What the waiting jobs of a batch mean for its problems: they count, and must not overtake a failure. Only reads. */
import type { Database } from '../../db/database.ts';
import { maxCounted, numberOfJobs } from '../../engine/decisions/reports/cause.ts';
import type { PolledBatch } from './batch-facts.ts';
import { ownerMustAct, type Problem } from './problem.ts';
import { isCancel, waitFor } from './problem-list.ts';
import { countBehind, findFailureInTheWay, mayReleaseOrder } from './read-outlook.ts';
import { say } from './say.ts';

export async function withWaitingJobs(
  database: Database,
  batch: PolledBatch,
  all: readonly Problem[],
): Promise<readonly Problem[]> {
  const waiting = batch.jobs.scheduled + batch.jobs.ready;
  if (waiting === 0) return all;
  const blockers = all.filter(({ is, orderedIds }) => is === 'stop' || (is === 'held' && orderedIds));
  const hasPause = batch.condition.state === 'paused';
  const keepsAll =
    blockers.length === 1 && batch.waitsForPerson && !hasPause && !all.some(({ is }) => is === 'behind_held');
  // The jobs that no stop and no held job of this batch keeps waiting. NaN: that is not known.
  let others = hasPause ? Number.NaN : waiting;
  const counted = await Array.fromAsync(all, async (each) => {
    const found = await keepOrder(database, batch.batchId, each, all);
    if (!blockers.includes(each)) return found;
    const stopped = each.is === 'stop' ? each.upstream : null;
    const max = Math.ceil(maxCounted / blockers.length);
    const read = await countBehind(database, batch.batchId, each.orderedIds ?? null, stopped ?? null, max, !keepsAll);
    // If it alone keeps all jobs back, the poll has already counted them.
    const { jobs, isCut } = keepsAll && (read.isCut || stopped) ? { jobs: waiting, isCut: false } : read;
    others -= isCut ? Number.NaN : jobs;
    return withBehind(found, jobs, isCut);
  });
  return counted.map((each) => (each.is === 'behind_held' && others > 0 ? withBehind(each, others, false) : each));
}

function withBehind(found: Problem, jobs: number, isCut: boolean): Problem {
  const behind = `${isCut ? 'at least ' : ''}${numberOfJobs(jobs)} ${jobs === 1 ? 'waits' : 'wait'}`;
  return jobs === 0 ? found : { ...found, jobs: (found.jobs ?? 0) + jobs, behind };
}

/** A resume or a cancel starts the later jobs of an order, so it waits for the earlier failures. A held job keeps them back anyway. */
async function keepOrder(
  database: Database,
  batchId: string,
  found: Problem,
  all: readonly Problem[],
): Promise<Problem> {
  const release = found.step.requests.find(({ path }) => /^\/v1\/jobs\/.*\/cancel$|\/resume$/.test(path));
  const failures = all.filter((each) => each.is !== 'held' && ownerMustAct(each) && each.waits_for !== found.id);
  const ids = failures.flatMap(({ orderedIds }) => orderedIds ?? []);
  if (release === undefined || ids.length === 0) return found;
  const cancelled = isCancel(release) ? release.path.split('/')[3]! : null;
  const why = isCancel(release) ? 'A cancel' : 'A resume covers the whole batch, so it';
  // Any failure outside a sample may be the one in the way.
  const sample = failures.find(({ is_sample, orderedIds }) => is_sample && orderedIds);
  if (sample !== undefined) {
    const lead = `Retry, replace or dismiss the failures. ${why} may let later jobs overtake one. After that:`;
    return (await mayReleaseOrder(database, batchId, cancelled))
      ? waitFor(found, sample, say(lead, found.step))
      : found;
  }
  const id = await findFailureInTheWay(database, batchId, ids, cancelled);
  const first = failures.find(({ orderedIds }) => orderedIds?.includes(id));
  const step = say(
    `Retry, replace or dismiss it. ${why} would let later jobs overtake that failure. After that:`,
    found.step,
  );
  return first === undefined ? found : waitFor(found, first, step);
}
