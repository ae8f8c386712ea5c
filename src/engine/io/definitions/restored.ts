/**
 * Pauses all calls after the database was restored from a backup, and resumes them (sql/actions/restored.sql).
 *
 * A restored database does not know which jobs have succeeded since the backup, so workers would send them again.
 * Workers therefore get no job until an operator resumes, and says whether such calls may exist.
 */
import type { Database } from '../../../db/database.ts';
import { fn, selectValue } from '../../../db/functions.ts';

const jobsPerStep = 1_000;
/** The tables of the unfinished jobs, in the order in which jobs move while calls are paused. */
const unfinishedJobs = [
  { table: 'running_jobs', key: ['job_id'], condition: 'true' },
  { table: 'parked_jobs', key: ['job_id'], condition: "state <> 'held'" },
  { table: 'ready_jobs', key: ['lane_id', 'rank', 'seq'], condition: 'true' },
  // A retry of an earlier job can block a ready job again meanwhile.
  { table: 'parked_jobs', key: ['job_id'], condition: "state <> 'held' and not outcome_unknown" },
];

/**
 * Returns whether calls are paused until an operator resumes.
 * @param byHand an operator says that the database was restored
 */
export async function noticeRestore(database: Database, byHand: boolean): Promise<boolean> {
  return selectValue(database, `${fn}.notice_restore($1)`, [byHand]);
}

/** The upstream of each job that a resume could apply twice. It stops once it has found `max`. */
export async function findRiskyRepeats(database: Database, max: number): Promise<string[]> {
  const upstreams = new Map<string, string>();
  for await (const jobIds of listUnfinished(database)) {
    const jobs = await database.query<{ id: string; upstream: string }>(
      `select id, upstream from ${fn}.risky_repeats($1)`,
      [jobIds],
    );
    for (const { id, upstream } of jobs) upstreams.set(id, upstream);
    if (upstreams.size >= max) break;
  }
  return [...upstreams.values()];
}

/**
 * Treats those jobs as if their calls were lost (sql/actions/lost-calls.sql). The caller has taken back the jobs that
 * were running at the time of the backup.
 */
export async function assumeLostCalls(database: Database, trustsKeys: boolean): Promise<void> {
  const [backup] = await database.query<{ at: string }>(`select ${fn}.time_of_backup()::text as at`);
  for await (const jobIds of listUnfinished(database)) {
    await database.query(`select ${fn}.assume_lost_calls($1, $2, $3)`, [jobIds, backup!.at, trustsKeys]);
  }
}

/** Changes nothing if calls are not paused. */
export async function resumeRestored(database: Database): Promise<void> {
  await database.query(`select ${fn}.resume_restored()`);
}

/** A job can come twice. */
async function* listUnfinished(database: Database): AsyncGenerator<string[]> {
  for (const { table, key, condition } of unfinishedJobs) {
    const select = `select job_id as id, ${key} from sluice.${table} where ${condition}`;
    const after = `and (${key}) > (${key.map((_, at) => `$${at + 1}`)})`;
    let last: Record<string, string> | undefined;
    do {
      const text = `${select} ${last ? after : ''} order by ${key} limit ${jobsPerStep}`;
      const rows = await database.query<Record<string, string>>(text, last && key.map((column) => last![column]));
      yield rows.map(({ id }) => id!);
      last = rows[jobsPerStep - 1];
    } while (last !== undefined);
  }
}
