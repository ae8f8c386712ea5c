/** Deals with what earlier runs have left in the database. This process has it to itself, so all their processes have ended. */
import { eq } from 'drizzle-orm';
import type { Database } from '../../../../db/database.ts';
import { fn } from '../../../../db/functions.ts';
import { inSeconds, orm } from '../../../../db/orm.ts';
import { batches, batchStreams, workers } from '../../../../db/schema.ts';
import { reap } from '../../../../engine/worker/maintenance.ts';
import type { DefinitionDependencies } from '../../../../features/definitions/manage-definitions.ts';

const jobsAtOnce = 10_000;

/** Ends the leases of killed runs at once. Their calls in flight are held or repeated, as those runs have defined it. */
export async function takeOver({ database, clock }: DefinitionDependencies): Promise<void> {
  await orm(database)
    .update(workers)
    .set({ leaseExpiresAt: inSeconds(-1) });
  await orm(database)
    .update(batchStreams)
    .set({ heldUntil: inSeconds(-1) });
  while ((await reap({ database, clock, mayIgnoreKeys: true })) > 0);
}

/** This process may have other certificates or proxies, so the errors of earlier ones are no reason why its calls wait. */
export async function forgetConnectionErrors(database: Database): Promise<void> {
  await database.query(`select ${fn}.forget_connection_errors()`, []);
}

/** Leaves only the jobs of this batch, including the jobs of its duplicates, to the worker. See sql/actions/other-runs.sql. */
export async function keepOnlyJobsOf(database: Database, batchId: string): Promise<void> {
  const postpone = `select ${fn}.postpone_other_jobs($1, $2) as jobs`;
  while ((await database.query<{ jobs: number }>(postpone, [batchId, jobsAtOnce]))[0]!.jobs > 0);
  const [batch] = await orm(database).select({ total: batches.total }).from(batches).where(eq(batches.id, batchId));
  for (let from = 0; from < batch!.total; from += jobsAtOnce) {
    await database.query(`select ${fn}.bring_back_jobs($1, $2, $3)`, [batchId, from, from + jobsAtOnce]);
  }
}
