/**
 * Cleans up after earlier runs, when `sluice run` works without a service and reuses their database. They may have been
 * killed with calls in flight, or have left jobs unsent. Only one run can use the database at a time, so all earlier
 * processes have ended.
 */
import { eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';
import { inSeconds, orm } from '../../../db/orm.ts';
import { batches, batchStreams, workers } from '../../../db/schema.ts';
import { reap } from '../../../engine/worker/maintenance.ts';
import type { DefinitionDependencies } from '../../../features/definitions/manage-definitions.ts';

const jobsAtOnce = 10_000;

/**
 * Expires the leases of killed runs on their jobs and uploads, without the usual wait. A call that was in flight is
 * then sent again, or held for the user to decide, as the settings of its run say.
 */
export async function takeOver({ database, clock }: DefinitionDependencies): Promise<void> {
  await orm(database)
    .update(workers)
    .set({ leaseExpiresAt: inSeconds(-1) });
  await orm(database)
    .update(batchStreams)
    .set({ heldUntil: inSeconds(-1) });
  while ((await reap({ database, clock, mayIgnoreKeys: true })) > 0);
}

/** Forgets the connection errors of earlier runs, because this process may have other certificates or proxies. */
export async function forgetConnectionErrors(database: Database): Promise<void> {
  await database.query(`select ${fn}.forget_connection_errors()`, []);
}

/**
 * Makes the worker send only the jobs of this batch. It postpones all other jobs, and then brings back the earlier jobs
 * that this batch has submitted again. See sql/actions/other-runs.sql.
 */
export async function keepOnlyJobsOf(database: Database, batchId: string): Promise<void> {
  const postpone = `select ${fn}.postpone_other_jobs($1, $2) as jobs`;
  while ((await database.query<{ jobs: number }>(postpone, [batchId, jobsAtOnce]))[0]!.jobs > 0);
  const [batch] = await orm(database).select({ total: batches.total }).from(batches).where(eq(batches.id, batchId));
  for (let from = 0; from < batch!.total; from += jobsAtOnce) {
    await database.query(`select ${fn}.bring_back_jobs($1, $2, $3)`, [batchId, from, from + jobsAtOnce]);
  }
}
