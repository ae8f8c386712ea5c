/** Reads the live state of rate windows. A read never creates a window and never spends quota. */
import type { Database } from '../../db/database.ts';
import { limitCondition } from '../../engine/decisions/reports/condition.ts';
import { windowCooldown, windowState } from '../../engine/decisions/reports/states.ts';
import { readPauses } from '../../engine/io/definitions/pauses.ts';
import { readWindowObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { listWindowNames, readWindows } from '../../engine/io/windows/read-rate-windows.ts';
import type { WindowName } from '../../engine/io/windows/steer-rate-windows.ts';
import { showPause } from '../definitions/schemas.ts';
import { hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { requireLimits } from './require-limit.ts';
import type { RateWindow } from './schemas.ts';
import { showCooldown, showUsage } from './show-window.ts';

/** One window, even if it has not admitted anything yet. Throws a ProblemError `not_found`. */
export async function getRateWindow(database: Database, tenant: string, name: WindowName): Promise<RateWindow> {
  const [window] = await getWindows(database, tenant, [name]);
  return window!;
}

/** One page of windows, without their history. `next` is the `after` of the next page, or null at the end. */
export async function listRateWindows(
  database: Database,
  tenant: string,
  { only, after, limit }: { only: string | null; after: WindowName; limit: number },
): Promise<{ items: RateWindow[]; next: WindowName | null }> {
  const names = await listWindowNames(database, { only, after, limit: limit + 1 });
  const page = names.slice(0, limit);
  const windows = await getWindows(database, tenant, page);
  const items = windows.map((window) => ({ ...window, history: undefined }));
  return { items, next: names.length > limit ? page.at(-1)! : null };
}

/** All tenants share the windows, but `tenant` sees only the ids of its own jobs. */
async function getWindows(database: Database, tenant: string, names: readonly WindowName[]): Promise<RateWindow[]> {
  const limits = await requireLimits(database, [...new Set(names.map(({ limit }) => limit))]);
  const rules = new Map(limits.map(({ name, definition }) => [name, definition]));
  const windows = await readWindows(database, names);
  const pauses = await readPauses(
    database,
    windows.map(({ limit, partitionKey }) => ({ kind: 'limit', name: limit, partitionKey })),
  );
  const reports = await readWindowObstacles(database, windows);
  const cooldowns = reports.map((report) => windowCooldown(report.obstacles, report, true));
  const jobIds = cooldowns.map((cooldown) => cooldown?.job_id ?? null);
  const hideId = await hideForeignIds({ database }, tenant, jobIds);
  return windows.map((window, index) => {
    const { obstacles, now, ...limit } = reports[index]!;
    const backlogAt = window.waitingJobs > 0 ? now : null;
    return {
      ...showUsage(window, { ...rules.get(window.limit)!, ...window.size }),
      ...showCooldown(cooldowns[index]!, hideId),
      state: windowState(obstacles, limit, now, true),
      condition: limitCondition(obstacles, limit, now, { isOneWindow: true, backlogAt }),
      pause: window.paused ? showPause(pauses[index]) : null,
    };
  });
}
