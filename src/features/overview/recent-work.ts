/** Calls and ended jobs of the last minute, of all tenants. Indexes used: attempts_started, done_jobs_ended. */

import { and, count, gt, isNull, type SQL } from 'drizzle-orm';
import type { PgColumn } from 'drizzle-orm/pg-core';
import type { Database } from '../../db/database.ts';
import { inSeconds, orm } from '../../db/orm.ts';
import { attempts, doneJobs } from '../../db/schema.ts';
import type { EndedState } from '../../engine/model/jobs/job.ts';
import type { OutcomeClass } from '../../engine/model/jobs/outcome.ts';

export interface RecentWork {
  readonly seconds: number;
  /** Calls that started in this time and have ended, by outcome. A pack has the outcome of its leader. */
  readonly attempts: Readonly<Partial<Record<OutcomeClass, number>>>;
  /** Jobs that have ended. */
  readonly ended: Readonly<Partial<Record<EndedState, number>>>;
}

const seconds = 60;

export async function readRecentWork(database: Database): Promise<RecentWork> {
  const countBy = async (name: PgColumn, at: PgColumn, only?: SQL) => {
    const rows = await orm(database)
      .select({ name, n: count() })
      .from(name.table)
      .where(and(gt(at, inSeconds(-seconds)), only))
      .groupBy(name);
    return Object.fromEntries(rows.map((row) => [row.name, row.n]));
  };
  return {
    seconds,
    attempts: await countBy(attempts.outcome, attempts.startedAt, isNull(attempts.rides)),
    ended: await countBy(doneJobs.state, doneJobs.endedAt),
  };
}
