/** Deals with what earlier runs have left in the database. This process has it to itself, so all their processes have ended. */
import { eq } from 'drizzle-orm';
import type { Database } from '../../db/database.ts';
import { fn } from '../../db/functions.ts';
import { inSeconds, orm } from '../../db/orm.ts';
import { batches, batchStreams, workers } from '../../db/schema.ts';
import { reap } from '../../engine/worker/maintenance.ts';
import type { DefinitionDependencies } from '../../features/definitions/manage-definitions.ts';

const jobsAtOnce = 10_000;
/** Between two looks at a batch whose lines still arrive. */
const pollMs = 50;

/** Ends the leases of killed runs at once. Their calls in flight are held or repeated, as those runs have defined it. */
export async function takeOver({ database, clock }: DefinitionDependencies): Promise<void> {
  await orm(database)
    .update(workers)
    .set({ leaseExpiresAt: inSeconds(-1) });
  await orm(database)
    .update(batchStreams)
    .set({ heldUntil: inSeconds(-1) });
  while ((await reap({ database, clock, mayIgnoreKeys: true }, true)) > 0);
}

/** See sql/other-runs.sql. */
export async function postponeOtherJobs(database: Database, batchId: string): Promise<void> {
  for (;;) {
    const [row] = await database.query<{ jobs: number }>(`select ${fn}.postpone_other_jobs($1, $2) as jobs`, [
      batchId,
      jobsAtOnce,
    ]);
    if (row!.jobs === 0) return;
  }
}

/** Brings back the postponed jobs that the batch has as items. Follows the batch until it has all its lines, or `signal` aborts. */
export async function bringBackJobs(
  { database, clock, notifyWorkers }: DefinitionDependencies,
  batchId: string,
  signal: AbortSignal,
): Promise<void> {
  let from = 0;
  while (!signal.aborted) {
    const [batch] = await orm(database)
      .select({ total: batches.total, stream: batchStreams.batchId })
      .from(batches)
      .leftJoin(batchStreams, eq(batchStreams.batchId, batches.id))
      .where(eq(batches.id, batchId));
    const below = Math.min(batch!.total, from + jobsAtOnce);
    if (below > from) {
      await database.query(`select ${fn}.bring_back_jobs($1, $2, $3)`, [batchId, from, below]);
      notifyWorkers?.();
      from = below;
    } else if (batch!.stream === null) return;
    else await clock.sleep(pollMs, signal);
  }
}
