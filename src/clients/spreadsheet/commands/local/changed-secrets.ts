/**
 * Warns if a secret has another value than in the last run to this origin. It may belong to another account, for which the stored
 * answers do not hold. The run then stores its own versions, so each change gets one warning.
 */
import { and, eq } from 'drizzle-orm';
import type { Database } from '../../../../db/database.ts';
import { orm } from '../../../../db/orm.ts';
import { doneJobs, jobs } from '../../../../db/schema.ts';
import { readStored } from '../../../../engine/io/definitions/stored-definitions.ts';
import type { LocalPlan } from './plan.ts';

/** Call it before the plan is applied. undefined: there is nothing to warn of. */
export async function changedSecretsWarning(
  database: Database,
  { origin, upstream, secretVersions }: LocalPlan,
): Promise<string | undefined> {
  const before = (await readStored(database, 'upstreams', upstream))?.definition;
  const stored = JSON.stringify([before?.headers, before?.account_secrets]);
  const changed = secretVersions.filter(
    ({ name, formerName }) => !stored.includes(name) && !stored.includes(formerName),
  );
  const sources = [...new Set(changed.flatMap((version) => version.sources))];
  if (before === undefined || sources.length === 0 || !(await hasSuccess(database, upstream))) return undefined;
  return (
    `The value of ${sources.join(' or ')} has changed since the last run to ${origin}, so earlier answers may be from ` +
    'another account. Their rows are not sent again. --again would send them, and repeat every POST.'
  );
}

async function hasSuccess(database: Database, upstream: string): Promise<boolean> {
  const found = await orm(database)
    .select({ id: jobs.id })
    .from(jobs)
    .innerJoin(doneJobs, eq(doneJobs.jobId, jobs.id))
    .where(and(eq(jobs.upstream, upstream), eq(doneJobs.state, 'succeeded')))
    .limit(1);
  return found.length > 0;
}
