/**
 * Rate windows for operators: their live state, the audit, and actions such as pause and reset. Reading computes the state from
 * the stored row and the database's clock. It never creates a window or spends quota.
 */

import type { Database } from '../../db/database.ts';
import type { WorkHints } from '../../db/notices.ts';
import { inTransaction, type TransactionClient } from '../../db/transaction.ts';
import { type Condition, limitCondition } from '../../engine/decisions/reports/condition.ts';
import { type Cooldown, windowCooldown, windowState } from '../../engine/decisions/reports/states.ts';
import { type Actor, type Pause, readPauses } from '../../engine/io/definitions/pauses.ts';
import { readLimits, type Stored } from '../../engine/io/definitions/stored-definitions.ts';
import { readWindowObstacles } from '../../engine/io/reports/read-obstacles.ts';
import { readWindowSizes } from '../../engine/io/windows/account-sizes.ts';
import {
  fullestInterval,
  listWindowNames,
  longestPermitMs,
  permitsLastMs,
  readWindows,
  type StoredWindow,
} from '../../engine/io/windows/read-rate-windows.ts';
import {
  closeWindow,
  resetWindow,
  setWindowPaused,
  type WindowName,
  withLimitLock,
} from '../../engine/io/windows/steer-rate-windows.ts';
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';
import {
  emptyWindow,
  permitMs,
  rollWindow,
  unlimitedRoom,
  type WindowState,
  windowBound,
  windowCapacity,
  windowOpensAtUs,
  windowPermitMs,
  windowRoom,
  windowStartedAtUs,
} from '../../engine/model/windows/rate-window.ts';
import { slotsOfLastPeriod } from '../../engine/model/windows/sliding-window.ts';
import type { Clock } from '../../system/clock.ts';
import { ProblemError } from '../../system/errors.ts';
import { isJobLimit, jobLimitName, parentLimit } from '../../system/job-limit.ts';

export interface RateWindowDependencies extends WorkHints {
  readonly database: Database;
  readonly clock: Clock;
}

/** A window as the API shows it. */
export interface RateWindowView {
  readonly limit: string;
  /** null: the only window of its limit, or the window of jobs without a partition key. */
  readonly partitionKey: string | null;
  readonly state: 'open' | 'exhausted' | 'cooling' | 'probing' | 'paused';
  readonly condition: Condition;
  readonly algorithm: RateLimit['algorithm'];
  /** null: no start limit. */
  readonly capacity: number | null;
  readonly per: number;
  readonly used: number;
  readonly remaining: number | null;
  /** Only for a fixed window while it is open. */
  readonly windowStartedAt: Date | null;
  /** The time at which room next grows, or null while nothing is used. */
  readonly resetsAt: Date | null;
  readonly inFlight: number;
  readonly cooldown: Cooldown | null;
  readonly waitingJobs: number;
  readonly permitMs: number;
  /** Who paused the window. null: unknown or not paused. */
  readonly pause: Pause | null;
  readonly history: WindowHistory | null;
}

/** The recent starts of a sliding window. */
export interface WindowHistory {
  /** The start of the first step. */
  readonly from: Date;
  readonly stepMs: number;
  /** The cost that was admitted in each step of one period. */
  readonly starts: readonly number[];
}

/**
 * One page by limit and partition key. `next` is the value to pass as `after`, or null at the end. Throws ProblemError
 * `not_found`.
 */
export async function listRateWindows(
  { database }: RateWindowDependencies,
  { only, after, limit }: { only: string | null; after: WindowName; limit: number },
): Promise<{ items: RateWindowView[]; next: WindowName | null }> {
  if (only !== null) await rateLimit(database, only);
  const names = await listWindowNames(database, { only, after, limit: limit + 1 });
  const page = names.slice(0, limit);
  return { items: await view(database, page), next: names.length > limit ? page.at(-1)! : null };
}

/** One window, even if it has not admitted anything yet. Throws ProblemError `not_found`. */
export async function getRateWindow({ database }: RateWindowDependencies, name: WindowName): Promise<RateWindowView> {
  await rateLimit(database, name.limit);
  return (await view(database, [name]))[0]!;
}

/** Whether a limit has a window per partition key. Throws ProblemError `not_found`. */
export async function isPartitioned({ database }: RateWindowDependencies, limit: string): Promise<boolean> {
  return (await rateLimit(database, limit)).by_partition;
}

async function view(database: Database, names: readonly WindowName[]): Promise<RateWindowView[]> {
  const limits = new Map<string, RateLimit>();
  for (const { limit } of names) if (!limits.has(limit)) limits.set(limit, await rateLimit(database, limit));
  const windows = await readWindows(database, names);
  const pauses = await readPauses(
    database,
    windows.map(({ limit, partitionKey }) => ({ kind: 'limit', name: limit, partitionKey })),
  );
  const found = await readWindowObstacles(database, windows);
  return windows.map((window, at) => {
    const { obstacles, now, ...limit } = found[at]!;
    return {
      ...toView(window, { ...limits.get(window.limit)!, ...window.size }, window.paused ? pauses[at]! : null),
      cooldown: windowCooldown(obstacles, limit, true),
      state: windowState(obstacles, limit, now, true),
      condition: limitCondition(obstacles, limit, now, true),
    };
  });
}

function toView(
  window: StoredWindow,
  rule: RateLimit,
  pause: Pause | null,
): Omit<RateWindowView, 'state' | 'condition' | 'cooldown'> {
  const { nowUs } = window;
  const state = rollWindow(window.state ?? emptyWindow(rule, nowUs), rule, nowUs);
  const room = windowRoom(state, rule);
  const startedAtUs = windowStartedAtUs(state, rule);
  const growsAtUs = state.used > 0 ? windowOpensAtUs(state, rule, nowUs, room + 1) : null;
  return {
    limit: window.limit,
    partitionKey: window.partitionKey === '' ? null : window.partitionKey,
    algorithm: rule.algorithm,
    capacity: rule.limit === 0 ? 0 : windowCapacity(rule),
    per: rule.per,
    used: window.hasBookings ? Math.min(state.used, windowCapacity(rule) ?? Infinity) : state.used,
    remaining: room === unlimitedRoom ? null : room,
    windowStartedAt: startedAtUs === null ? null : new Date(startedAtUs / 1000),
    resetsAt: growsAtUs === null ? null : new Date(Math.ceil(growsAtUs / 1000)),
    inFlight: window.inFlight,
    waitingJobs: window.waitingJobs,
    permitMs: window.permitMs ?? windowPermitMs(state, rule, nowUs) ?? permitMs,
    pause,
    history: historyOf(state, window),
  };
}

function historyOf(state: WindowState, { nowUs, returnsMargins }: StoredWindow): WindowHistory | null {
  if (state.algorithm !== 'sliding_window') return null;
  const starts = slotsOfLastPeriod(state, nowUs, returnsMargins);
  const fromUs = (Math.floor(nowUs / state.widthUs) - starts.length + 1) * state.widthUs;
  return { from: new Date(fromUs / 1000), stepMs: state.widthUs / 1000, starts };
}

/** The default start of an audit. */
const auditedMs = 3_600_000;

/** The result of an audit (see `auditRateWindow`). */
export interface RateWindowAudit {
  readonly limit: string;
  readonly partitionKey: string | null;
  readonly per: number;
  readonly maxStarts: number;
  /** The start of the fullest interval. null: there were no starts. */
  readonly at: Date | null;
  /** The largest number of starts that the guarantee allows in one period. null: no limit on starts. */
  readonly bound: number | null;
  readonly since: Date;
}

/**
 * Finds the largest number of starts (by cost) in any interval of one period. It uses the send times of the attempts and not the
 * counter, so the service checks itself. Throws ProblemError `not_found`.
 * @param since null: one hour ago, or the last change of the limit if that is later. Jobs that were admitted before the change do
 * not count, because the old limit allowed them. An explicit time is used unchanged.
 */
export async function auditRateWindow(
  { database, clock }: RateWindowDependencies,
  { limit, partitionKey, since: asked }: { limit: string; partitionKey: string | null; since: Date | null },
): Promise<RateWindowAudit> {
  const { definition: rule, updatedAt } = await storedLimit(database, limit);
  const since = asked ?? new Date(Math.max(clock.wallMs() - auditedMs, updatedAt.getTime()));
  const found = await fullestInterval(database, {
    limit,
    upstreams: rule.upstreams,
    queues: rule.queues,
    byPartition: rule.by_partition,
    partitionKey,
    perSeconds: rule.per,
    since,
    admittedSince: asked === null ? updatedAt : null,
  });
  const key = found !== null && rule.by_partition && found.partitionKey !== '' ? found.partitionKey : partitionKey;
  const [size] = await readWindowSizes(database, [{ limit, partitionKey: key ?? '' }]);
  return {
    limit,
    partitionKey: key,
    per: rule.per,
    maxStarts: found?.starts ?? 0,
    at: found?.at ?? null,
    bound: windowBound({ ...rule, ...size }, await longestPermitMs(database, limit)),
    since,
  };
}

/** The window to act on. null: the only window, or all windows of a limit by partition, if the action allows it. */
export interface WindowTarget {
  readonly limit: string;
  readonly partitionKey: string | null;
}

/** Once this returns, the paused window admits no job. Throws ProblemError `not_found`, `invalid_request`. */
export async function pauseRateWindow(
  deps: RateWindowDependencies,
  target: WindowTarget,
  actor?: Actor,
): Promise<RateWindowView> {
  await requireStoredWindow(deps.database, target.limit);
  const name = await oneWindow(deps, target);
  await steer(deps, name, (client) => setWindowPaused(client, name, true, actor));
  await deps.clock.sleep(await permitsLastMs(deps.database, target.limit));
  return getRateWindow(deps, name);
}

/** Throws ProblemError `not_found`, `invalid_request`. */
export async function resumeRateWindow(deps: RateWindowDependencies, target: WindowTarget): Promise<RateWindowView> {
  const name = await oneWindow(deps, target);
  await steer(deps, name, (client) => setWindowPaused(client, name, false));
  return getRateWindow(deps, name);
}

/** Sets the count to zero, also in the job limit. Without a partition key, this applies to all windows of the limit. */
export async function resetRateWindow(deps: RateWindowDependencies, target: WindowTarget): Promise<RateWindowView> {
  await rateLimit(deps.database, target.limit);
  const name = { limit: target.limit, partitionKey: target.partitionKey ?? '' };
  await steer(deps, name, async (client) => {
    for (const limit of [target.limit, jobLimitName(target.limit)])
      await resetWindow(client, limit, target.partitionKey);
  });
  return getRateWindow(deps, name);
}

/** Closes the window until a time. It never shortens a cooldown. Without a partition key, it closes everything under the limit. */
export async function coolRateWindow(
  deps: RateWindowDependencies,
  target: WindowTarget & { readonly seconds: number; readonly reason: string },
): Promise<RateWindowView> {
  await requireStoredWindow(deps.database, target.limit);
  if (isJobLimit(target.limit)) {
    throw new ProblemError(
      'invalid_request',
      `a cooldown also holds live calls: set it on "${parentLimit(target.limit)}", or pause "${target.limit}"`,
    );
  }
  const name = { limit: target.limit, partitionKey: target.partitionKey ?? '' };
  await inTransaction(deps.database, (client) => closeWindow(client, name, target.seconds, target.reason));
  return getRateWindow(deps, name);
}

async function steer(
  { database, notifyWorkers }: RateWindowDependencies,
  { limit }: WindowName,
  work: (client: TransactionClient) => Promise<void>,
): Promise<void> {
  await withLimitLock(database, limit, work);
  notifyWorkers?.();
}

/** Claims read no window of a limit with the scope `process`, so its pause or cooldown would stop no call. */
async function requireStoredWindow(database: Database, limit: string): Promise<void> {
  if ((await rateLimit(database, limit)).scope !== 'process') return;
  throw new ProblemError(
    'invalid_request',
    `the rate limit "${limit}" has the scope "process", and so no window: set its limit to 0 to stop its calls`,
  );
}

async function oneWindow({ database }: RateWindowDependencies, target: WindowTarget): Promise<WindowName> {
  const rule = await rateLimit(database, target.limit);
  if (rule.by_partition && target.partitionKey === null) {
    throw new ProblemError(
      'invalid_request',
      `the rate limit "${target.limit}" has a window per partition key: name one, or set its limit to 0 to stop all`,
      { errors: [{ pointer: '/partition_key', code: 'required', message: 'is required for a limit by partition' }] },
    );
  }
  if (!rule.by_partition && target.partitionKey !== null) {
    throw new ProblemError(
      'invalid_request',
      `the rate limit "${target.limit}" has one window for all: give no partition key`,
      {
        errors: [{ pointer: '/partition_key', code: 'not_partitioned', message: 'the limit has no partitions' }],
      },
    );
  }
  return { limit: target.limit, partitionKey: target.partitionKey ?? '' };
}

/** Throws ProblemError `not_found`. */
export async function rateLimit(database: Database, name: string): Promise<RateLimit> {
  return (await storedLimit(database, name)).definition;
}

async function storedLimit(database: Database, name: string): Promise<Stored<'rate_limits'>> {
  const [stored] = await readLimits(database, [name]);
  if (stored === undefined) throw new ProblemError('not_found', 'there is no rate limit with this name');
  return stored;
}
