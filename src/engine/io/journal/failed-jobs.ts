/** Details of failed jobs, for the log. Uses only primary keys. */

import { and, eq } from 'drizzle-orm';
import type { Database } from '../../../db/database.ts';
import { anyOf, orm } from '../../../db/orm.ts';
import { doneJobs, jobs } from '../../../db/schema.ts';

export async function readFailedJobs(database: Database, jobIds: readonly string[]) {
  const { id, batchId, correlationId, upstream } = jobs;
  const { reason, status, message } = doneJobs;
  return orm(database)
    .select({ job_id: id, batch_id: batchId, correlation_id: correlationId, upstream, reason, status, message })
    .from(jobs)
    .innerJoin(doneJobs, eq(doneJobs.jobId, id))
    .where(and(anyOf(id, jobIds), anyOf(doneJobs.jobId, jobIds)));
}
