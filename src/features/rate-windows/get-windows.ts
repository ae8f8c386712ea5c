/** Reads the live state of rate windows. A read never creates a window and never spends quota. */
import type { Database } from '../../db/database.ts';
import { limitCondition } from '../../engine/decisions/reports/condition.ts';
import { type Cooldown, windowCooldown, windowState } from '../../engine/decisions/reports/states.ts';
import { readPauses } from '../../engine/io/definitions/pauses.ts';
import { readWindowObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { listWindowNames, readWindows, type StoredWindow } from '../../engine/io/windows/read-rate-windows.ts';
import type { WindowName } from '../../engine/io/windows/steer-rate-windows.ts';
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';
import {
  emptyWindow,
  permitMs,
  rollWindow,
  unlimitedRoom,
  type WindowState,
  windowCapacity,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
  windowStartedAtUs,
} from '../../engine/model/windows/rate-window.ts';
import { slotsOfLastPeriod } from '../../engine/model/windows/sliding-window.ts';
import { parentLimit } from '../../system/job-limit.ts';
import { showPause } from '../definitions/schemas.ts';
import { type HideForeignId, hideForeignIds } from '../jobs/hide-foreign-ids.ts';
import { requireLimits } from './require-limit.ts';
import type { RateWindow } from './schemas.ts';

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
    const renews = !obstacles.some(({ is, name }) => is === 'lost_zone' && name === parentLimit(window.limit));
    return {
      ...showUsage(window, { ...rules.get(window.limit)!, ...window.size }, renews),
      ...showCooldown(cooldowns[index]!, hideId),
      state: windowState(obstacles, limit, now, true),
      condition: limitCondition(obstacles, limit, now, { isOneWindow: true, backlogAt }),
      pause: window.paused ? showPause(pauses[index]) : null,
    };
  });
}

/**
 * Turns a stored window into the fields of the API.
 * The row is as old as its last write, so the window is first rolled forward to the database's clock.
 */
function showUsage(window: StoredWindow, rule: RateLimit, renews: boolean) {
  const { nowUs } = window;
  const stored = window.state ?? emptyWindow(rule, nowUs);
  const state = renews ? rollWindow(stored, rule, nowUs) : stored;
  const room = windowRoom(state, rule);
  const startedAtUs = windowStartedAtUs(state, rule);
  // The count of a calendar window is reset at the edge itself.
  const growsAtUs = renews && state.used > 0 ? windowOpensAtUs(state, { ...rule, slack_ms: 0 }, nowUs, room + 1) : null;
  return {
    limit: window.limit,
    partition_key: window.partitionKey === '' ? null : window.partitionKey,
    algorithm: rule.algorithm,
    capacity: rule.limit === 0 ? 0 : windowCapacity(rule),
    per: rule.per,
    used: window.hasBookings ? Math.min(state.used, windowCapacity(rule) ?? Infinity) : state.used,
    remaining: room === unlimitedRoom ? null : room,
    window_started_at: startedAtUs === null ? null : new Date(startedAtUs / 1000).toISOString(),
    resets_at: growsAtUs === null ? null : new Date(Math.ceil(growsAtUs / 1000)).toISOString(),
    in_flight: window.inFlight,
    waiting_jobs: window.waitingJobs,
    permit_ms: window.permitMs ?? windowPermitMs(state, { ...rule, slack_ms: 0 }, nowUs) ?? permitMs,
    history: showHistory(state, window),
  };
}

function showHistory(state: WindowState, { nowUs, returnsMargins }: StoredWindow): RateWindow['history'] {
  if (state.algorithm !== 'sliding_window') return null;
  const starts = slotsOfLastPeriod(state, nowUs, returnsMargins);
  const fromUs = (Math.floor(nowUs / state.widthUs) - starts.length + 1) * state.widthUs;
  return { from: new Date(fromUs / 1000).toISOString(), step_ms: state.widthUs / 1000, starts };
}

function showCooldown(cooldown: Cooldown | null, hideId: HideForeignId) {
  if (cooldown === null) return { cooldown_until: null, cooldown: null };
  return {
    cooldown_until: cooldown.until == null ? null : new Date(cooldown.until).toISOString(),
    cooldown: {
      until: new Date(cooldown.closed_until).toISOString(),
      reason: cooldown.reason,
      status: cooldown.status,
      header: cooldown.header,
      job_id: hideId(cooldown.job_id),
      at: new Date(cooldown.since!).toISOString(),
    },
  };
}
