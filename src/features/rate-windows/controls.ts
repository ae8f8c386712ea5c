/** The manual controls of a window. Each throws a ProblemError `not_found` or `invalid_request` for a wrong target. */
import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import { inTransaction } from '../../db/transaction.ts';
import type { Actor } from '../../engine/io/definitions/pauses.ts';
import { permitsLastMs } from '../../engine/io/windows/read-rate-windows.ts';
import {
  closeWindow,
  resetWindow,
  setWindowPaused,
  type WindowName,
  withLimitLock,
} from '../../engine/io/windows/steer-rate-windows.ts';
import type { Clock } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { isJobLimit, jobLimitName, parentLimit } from '../../system/job-limit.ts';
import { requireLimit } from './require-limit.ts';

export interface RateWindowDependencies extends WorkHints {
  readonly database: Database;
  readonly clock: Clock;
}

/** Once this returns, the paused window admits no job. */
export async function pauseRateWindow(deps: RateWindowDependencies, name: WindowName, actor: Actor): Promise<void> {
  const { database, clock, notifyWorkers } = deps;
  await requireStoredWindow(database, name.limit);
  await requireOneWindow(database, name);
  await withLimitLock(database, name.limit, (client) => setWindowPaused(client, name, true, actor));
  notifyWorkers?.();
  await clock.sleep(await permitsLastMs(database, name.limit));
}

export async function resumeRateWindow(deps: RateWindowDependencies, name: WindowName): Promise<void> {
  await requireOneWindow(deps.database, name);
  await withLimitLock(deps.database, name.limit, (client) => setWindowPaused(client, name, false));
  deps.notifyWorkers?.();
}

/** Sets the count to zero, also in the job limit. Without a partition key, this applies to all windows of the limit. */
export async function resetRateWindow(deps: RateWindowDependencies, name: WindowName): Promise<void> {
  await requireLimit(deps.database, name.limit);
  await withLimitLock(deps.database, name.limit, async (client) => {
    for (const limit of [name.limit, jobLimitName(name.limit)])
      await resetWindow(client, limit, name.partitionKey || null);
  });
  deps.notifyWorkers?.();
}

/** Never shortens a cooldown. Without a partition key, it closes everything under the limit. */
export async function coolRateWindow(
  { database }: RateWindowDependencies,
  name: WindowName,
  { seconds, reason }: { readonly seconds: number; readonly reason: string },
): Promise<void> {
  await requireStoredWindow(database, name.limit);
  if (isJobLimit(name.limit)) {
    throw new ProblemError(
      'invalid_request',
      `a cooldown also holds live calls: set it on "${parentLimit(name.limit)}", or pause "${name.limit}"`,
    );
  }
  await inTransaction(database, (client) => closeWindow(client, name, seconds, reason));
}

/** Claims read no window of a limit with the scope `process`, so its pause or cooldown would stop no call. */
async function requireStoredWindow(database: Database, limit: string): Promise<void> {
  if ((await requireLimit(database, limit)).definition.scope !== 'process') return;
  throw new ProblemError(
    'invalid_request',
    `the rate limit "${limit}" has the scope "process", and so no window: set its limit to 0 to stop its calls`,
  );
}

async function requireOneWindow(database: Database, { limit, partitionKey }: WindowName): Promise<void> {
  const { definition: rule } = await requireLimit(database, limit);
  if (rule.by_partition && partitionKey === '') {
    throw new ProblemError(
      'invalid_request',
      `the rate limit "${limit}" has a window per partition key: name one, or set its limit to 0 to stop all`,
      { errors: [{ pointer: '/partition_key', code: 'required', message: 'is required for a limit by partition' }] },
    );
  }
  if (!rule.by_partition && partitionKey !== '') {
    throw new ProblemError(
      'invalid_request',
      `the rate limit "${limit}" has one window for all: give no partition key`,
      {
        errors: [{ pointer: '/partition_key', code: 'not_partitioned', message: 'the limit has no partitions' }],
      },
    );
  }
}
