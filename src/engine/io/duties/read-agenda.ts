/** The one statement that tells a process what is due (sql/duties/duties.sql). */
import type { Queryable } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';

/**
 * - `claim`: a group opens, or a job becomes due or expires.
 * - `leases`: the lease of a worker ends.
 * - `tokens`: a token is to be fetched.
 * - `ends`: a batch with a callback may have ended.
 * - `watched`: a batch with a callback has not been checked for a while.
 * - `snapshot`: the snapshot of the overview is old.
 */
export type Occasion = 'claim' | 'leases' | 'tokens' | 'ends' | 'watched' | 'snapshot';

/** The milliseconds until each occasion. 0: it has come. Absent: not in the next seconds. */
export interface Agenda extends Readonly<Partial<Record<Occasion, number>>> {
  /** Changes when any process stores or ends a job. */
  readonly mark: number;
}

/** Also records whether commits wait for a standby. With `commits`, it waits for that standby as a write does. */
export async function readAgenda(database: Queryable, commits: boolean): Promise<Agenda> {
  const text = `select ${fn}.check_duties($1, $2) as agenda`;
  const [row] = await database.query<{ agenda: Agenda }>(text, [fn, commits], 'check-duties');
  return row!.agenda;
}
