/**
 * After a stop, one call may be in flight until it has succeeded. A live stream can take minutes, and would hold up all other
 * calls of its lane. So its headers count as its success.
 */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import type { ClaimedJob } from '../jobs/job.ts';
import { settleHeaders } from '../settle/settle-jobs.ts';
import { returnUnstarted } from '../settle/settle-row.ts';

/** Most responses end within this time, and their settle says the same. */
const patienceMs = 250;

interface Dependencies {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly workerId: string;
}

/** Never rejects. */
export async function reportSuccessHeaders(
  { database, clock, logger, workerId }: Dependencies,
  job: ClaimedJob,
  status: number,
  isRunning: () => boolean,
): Promise<void> {
  if (!job.counted) return;
  await clock.sleep(patienceMs);
  if (!isRunning()) return;
  await settleHeaders(database, workerId, {
    ...returnUnstarted(job),
    laneId: job.laneId,
    isLive: true,
    outcome: 'success',
    status,
    ...(job.token && { tokenVersion: job.token.version }),
  }).catch((err: unknown) => logger.warn({ err }, 'the success of a live call could not be written; its end will be'));
}
