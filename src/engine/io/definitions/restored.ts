/** A database that was restored from a backup: no claim returns a job until an operator resumes (sql/actions/restored.sql). */
import type { Database } from '../../../db/database.ts';
import { fn } from '../../../db/functions.ts';

/**
 * Returns whether calls are paused until an operator resumes.
 * @param byHand an operator says that the database was restored
 */
export async function noticeRestore(database: Database, byHand: boolean): Promise<boolean> {
  const [row] = await database.query<{ paused: boolean }>(`select ${fn}.notice_restore($1) as paused`, [byHand]);
  return row!.paused;
}

/** Changes nothing if calls are not paused. */
export async function resumeRestored(database: Database): Promise<void> {
  await database.query(`select ${fn}.resume_restored()`);
}
