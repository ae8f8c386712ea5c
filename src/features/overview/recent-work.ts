/** Calls and ended jobs of the last minute, of all tenants. Indexes used: attempts_started, done_jobs_ended. */

import { and, count, gt, isNull, type SQL, sql } from 'drizzle-orm';
import type { PgColumn } from 'drizzle-orm/pg-core';
import type { Database } from '../../db/database.ts';
import { orm } from '../../db/orm.ts';
import { selectPlan } from '../../db/plans.ts';
import { attempts, doneJobs } from '../../db/schema.ts';
import { inTransaction } from '../../db/transaction.ts';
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

/** An index cannot be searched for `clock_timestamp()`, because that changes during the statement. */
const since = sql`now() - make_interval(secs => ${seconds}::float8)`;

export function readRecentWork(database: Database): Promise<RecentWork> {
  return inTransaction(database, async (client) => {
    // Once retention has freed pages for new rows, the planner expects too little of these indexes.
    await client.query(selectPlan('indexes'));
    const countBy = async (name: PgColumn, at: PgColumn, only?: SQL) => {
      const rows = await orm(client)
        .select({ name, n: count() })
        .from(name.table)
        .where(and(gt(at, since), only))
        .groupBy(name);
      return Object.fromEntries(rows.map((row) => [row.name, row.n]));
    };
    return {
      seconds,
      attempts: await countBy(attempts.outcome, attempts.startedAt, isNull(attempts.rides)),
      ended: await countBy(doneJobs.state, doneJobs.endedAt),
    };
  });
}
