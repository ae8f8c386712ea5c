/**
 * The step for the jobs of a group that need not wait for another job's search by hand. Only reads.
 *
 * Invariant: its request selects only jobs that have a proof and stay in order. If no filter of a batch does that, it takes one job.
 */
import type { Database } from '../../db/database.ts';
import { holdsAlone } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { proveRepeats } from '../../engine/io/jobs/repeats.ts';
import { nextStep } from './next-step.ts';
import { findFreeInOrder, type Group, type Kind, readFacts } from './read-facts.ts';
import { item, say, type Words, words } from './say.ts';
import { describeStep } from './words.ts';

/** null: the group has no such job. @param batchId null: they are dead letters */
export async function adviseOnSafePart(
  database: Database,
  batchId: string | null,
  group: Group,
): Promise<Words | null> {
  for (const kind of await findProvenKinds(database, group.kinds ?? [])) {
    const ordered = kind.ordered ?? [];
    const free = await findFreeInOrder(database, ordered);
    const jobId = ordered.includes(kind.id) ? free[0] : kind.id;
    if (jobId === undefined) continue;
    const isAllWithoutDoubt = kind.hadNoEffect && kind.jobs === group.jobs - group.inDoubt;
    const jobs = isAllWithoutDoubt && free.length === ordered.length ? kind.jobs : 1;
    const job = (await readFacts(database, batchId, [jobId], [], await proveRepeats(database, [jobId]))).get(jobId)!;
    const step = nextStep(job, jobs);
    if (step === null || !('proof' in step)) continue;
    return say(
      words`Not every job with this cause needs a search. For ${jobs === 1 ? item(job.key) : `${jobs} of them`}:`,
      describeStep(step, job, { batchId, jobs, inDoubt: 0 }),
    );
  }
  return null;
}

/** The largest first. */
async function findProvenKinds(database: Database, kinds: readonly Kind[]): Promise<Kind[]> {
  if (kinds.length === 0) return [];
  const proofs = await proveRepeats(
    database,
    kinds.map(({ id }) => id),
  );
  return kinds.filter(({ id }) => holdsAlone(proofs.get(id))).toSorted((a, b) => b.jobs - a.jobs);
}
