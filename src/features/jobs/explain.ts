/**
 * Why a job has not run: what it waits for, until when, and its position. A pure function. It applies the same rules as the
 * claim to the current windows, cooldowns, paces and definitions. It returns every obstacle. Obstacles of the whole lane
 * come first. A job that waits only for a free worker slot is runnable.
 */

import { credentialsRequest } from '../../engine/credentials/credentials-request.ts';
import type { RateLimit } from '../../engine/definitions/definitions.ts';
import type { Costs } from '../../engine/items/estimate-cost.ts';
import type { JobState } from '../../engine/job.ts';
import { describePace, lastStartUs, type PaceInForce } from '../../engine/windows/pace-in-force.ts';
import {
  emptyWindow,
  rollWindow,
  type WindowState,
  windowCapacity,
  windowLetsThroughAtUs,
  windowRoom,
} from '../../engine/windows/rate-window.ts';
import type { CostFactors } from '../batches/eta.ts';

export type WaitKind =
  | 'window'
  | 'stopped'
  | 'token'
  | 'cooldown'
  | 'pace'
  | 'upstream_paused'
  | 'queue_paused'
  | 'scheduled'
  | 'fifo'
  | 'slot'
  | 'lease'
  | 'held'
  | 'ended';

export interface Wait {
  readonly kind: WaitKind;
  /** The name of the limit, upstream, queue or worker that the job waits for, or a reason. */
  readonly name: string | null;
  readonly partitionKey: string | null;
  /** Microseconds since 1970 on the database's clock; null: unknown. */
  readonly untilUs: number | null;
  readonly detail: string;
}

export interface Explanation {
  /** The job only waits for a free worker slot. */
  readonly runnable: boolean;
  /** The position in its lane, from 1; null: the job runs or has ended. */
  readonly position: number | null;
  readonly waitingOn: readonly Wait[];
}

/** A response that stopped the job's lane, such as a 401. */
export interface LaneStop {
  /** `asking`: one other job of the lane may try. `stopped`: it got such a response too, or no other job is ready. */
  readonly state: 'asking' | 'stopped';
  /** The job that got the response. */
  readonly jobId: string;
  readonly status: number | null;
  /** The upstream's own message, or null. */
  readonly message: string | null;
  readonly at: Date;
}

/** The OAuth token that the job's lane lacks. */
export interface MissingToken {
  /** Of the account whose credentials it belongs to; null: they are the upstream's. */
  readonly account: string | null;
  /** The token endpoint has refused the credentials for good. */
  readonly refused: boolean;
  /** Why the last fetch failed; null: it did not. */
  readonly error: string | null;
  /** Failed fetches in a row. */
  readonly failures: number;
  /** null: no fetch has failed. */
  readonly retryAtUs: number | null;
}

/** Facts about a job at one moment. */
export interface WaitFacts {
  readonly nowUs: number;
  readonly batchId: string;
  readonly state: JobState;
  readonly reason: string | null;
  readonly queue: string;
  readonly upstream: string;
  readonly cost: number;
  /** Costs that differ from `cost`, by rate limit. */
  readonly costs: Costs;
  readonly costFactors: CostFactors;
  /** The number of calls so far. */
  readonly calls: number;
  readonly partitionKey: string | null;
  /** What has stopped the job's lane; null: it is not stopped. */
  readonly stop: LaneStop | null;
  /** null: the lane has a token, or needs none. */
  readonly token: MissingToken | null;
  /** Only for a scheduled job. */
  readonly dueAtUs: number | null;
  /** Only for a running job. */
  readonly lease: { readonly workerId: string; readonly expiresAtUs: number | null } | null;
  /** The database was restored from a backup, so all calls are paused. */
  readonly restored: boolean;
  /** The rate limit whose free room the last claim saved for another job. */
  readonly savedIn?: string | null;
  readonly queuePaused: boolean;
  readonly upstreamPaused: boolean;
  /** Ready jobs before it in its lane, and what they cost together. */
  readonly ahead: { readonly count: number; readonly cost: number };
  /** null: its queue is not fifo. */
  readonly fifo: {
    /** Unfinished jobs before it in its lane. */
    readonly before: number;
    /** The job that is first in the lane; null: this one is. */
    readonly holder: { readonly jobId: string; readonly state: JobState; readonly dueAtUs: number | null } | null;
  } | null;
  readonly windows: readonly WindowFacts[];
  readonly cooldowns: readonly CooldownFacts[];
  readonly paces: readonly PaceInForce[];
  readonly workers: { readonly live: number; readonly slots: number; readonly running: number };
}

/** A rate window that covers the job. */
export interface WindowFacts {
  readonly name: string;
  /** null: the only window of the limit. */
  readonly partitionKey: string | null;
  readonly rule: RateLimit;
  /** null: the window has admitted nothing yet. */
  readonly stored: WindowState | null;
  readonly paused: boolean;
  /** Leased calls that its `max_in_flight` counts. */
  readonly inFlight: number;
}

/** A cooldown that covers the job. It may be over. */
export interface CooldownFacts {
  /** The name of an upstream or a limit. */
  readonly name: string;
  readonly partitionKey: string | null;
  readonly untilUs: number;
  /** After the cooldown: how many more calls may start. null: there is no such limit. */
  readonly room: number | null;
  readonly reason: string;
  readonly status: number | null;
}

export function explainWait(facts: WaitFacts): Explanation {
  switch (facts.state) {
    case 'running':
      return { runnable: false, position: null, waitingOn: [leaseWait(facts)] };
    case 'held':
      return { runnable: false, position: positionOf(facts), waitingOn: [heldWait(facts)] };
    case 'scheduled':
      return { runnable: false, position: positionOf(facts), waitingOn: scheduledWaits(facts) };
    case 'ready': {
      const waitingOn = readyWaits(facts);
      return { runnable: waitingOn.every(({ kind }) => kind === 'slot'), position: positionOf(facts), waitingOn };
    }
    default: {
      const detail =
        facts.reason === null ? `it has ${facts.state}` : `it has ended as ${facts.state}: ${facts.reason}`;
      return { runnable: false, position: null, waitingOn: [wait('ended', facts.state, { detail })] };
    }
  }
}

function positionOf({ ahead, fifo }: WaitFacts): number {
  return (fifo === null ? ahead.count : fifo.before) + 1;
}

function wait(
  kind: WaitKind,
  name: string | null,
  { partitionKey = null, untilUs = null, detail }: Partial<Omit<Wait, 'kind' | 'name'>> & { readonly detail: string },
): Wait {
  return { kind, name, partitionKey, untilUs, detail };
}

function leaseWait({ lease, calls, nowUs }: WaitFacts): Wait {
  const untilUs = lease?.expiresAtUs ?? null;
  const isOver = untilUs === null || untilUs <= nowUs;
  const detail = isOver
    ? `its worker has lost the lease on call ${calls + 1}; it is taken back within seconds`
    : `call ${calls + 1} is under way; the lease is renewed for as long as its worker lives`;
  return wait('lease', lease?.workerId ?? null, { untilUs, detail });
}

function heldWait({ reason }: WaitFacts): Wait {
  return wait('held', reason, { detail: 'a person decides: retry it, cancel it, or put a receipt' });
}

function stopWaits({ stop, token, upstream, partitionKey, batchId }: WaitFacts): Wait[] {
  if (token?.refused) {
    const detail = `${upstream} gives no token. ${token.error} (${credentialsRequest(upstream, token.account)})`;
    return [wait('stopped', upstream, { partitionKey, detail })];
  }
  if (stop === null) return [];
  const { state, jobId, status, message, at } = stop;
  const answer = `job ${jobId} was answered ${status ?? 'with a stop'}${message === null ? '' : ` (${message})`} at ${at.toISOString()}`;
  const next =
    state === 'asking'
      ? 'one other job of the lane is sent to check whether all calls fail'
      : `correct the cause, for example the credentials, then POST /v1/batches/${batchId}/resume`;
  return [wait('stopped', upstream, { partitionKey, detail: `${answer}; ${next}` })];
}

function tokenWaits({ token, upstream, nowUs }: WaitFacts): Wait[] {
  if (token === null || token.refused) return [];
  const { account, error, failures, retryAtUs } = token;
  const detail =
    error === null
      ? 'it needs an access token, which a worker fetches when nothing else holds the job'
      : `it needs an access token, and ${failures === 1 ? 'the last request' : `the last ${failures} requests`} for one failed (${error}); it waits for the next request`;
  const untilUs = retryAtUs !== null && retryAtUs > nowUs ? retryAtUs : null;
  return [wait('token', upstream, { partitionKey: account, untilUs, detail })];
}

function scheduledWaits(facts: WaitFacts): Wait[] {
  const { dueAtUs } = facts;
  return [
    wait('scheduled', null, { untilUs: dueAtUs, detail: whyLater(facts) }),
    ...stopWaits(facts),
    ...pauses(facts),
    ...cooldownWaits(facts).filter(({ untilUs }) => untilUs !== null && untilUs > (dueAtUs ?? 0)),
    ...fifoWaits(facts),
  ];
}

function whyLater({ calls, reason }: WaitFacts): string {
  if (reason !== null) return `${reason}: it waits for its next try`;
  return calls === 0
    ? 'its run_at is in the future'
    : `call ${calls} failed with a temporary error; this is its backoff`;
}

function readyWaits(facts: WaitFacts): Wait[] {
  const { workers } = facts;
  const rates = [
    ...facts.windows.map((window) => windowWait(window, facts)),
    ...facts.paces.map((pace) => paceWait(pace, facts)),
  ].filter((rate) => rate !== null);
  const closed = [
    ...stopWaits(facts),
    ...pauses(facts),
    ...cooldownWaits(facts),
    ...rates.flatMap((rate) => (rate.closesLane ? [rate.wait] : [])),
    ...savedWaits(facts),
    ...fifoWaits(facts),
    ...tokenWaits(facts),
  ];
  const later = rates.flatMap((rate) => (rate.closesLane ? [] : [rate.wait]));
  // Only a worker fetches tokens, so a lack of workers comes first.
  const isClosed = closed.some(({ kind }) => kind !== 'token' || workers.live > 0);
  if (isClosed || workers.running < workers.slots) return [...closed, ...later];
  const detail =
    workers.live === 0
      ? 'no process with the role worker is running'
      : `all ${workers.slots} slots of ${workers.live} worker${workers.live === 1 ? '' : 's'} are taken`;
  return [wait('slot', null, { detail }), ...closed, ...later];
}

function pauses({ restored, queuePaused, upstreamPaused, queue, upstream }: WaitFacts): Wait[] {
  const waits: Wait[] = [];
  if (restored) {
    const detail = 'the database was restored from a backup, so all calls are paused; POST /admin/resume';
    waits.push(wait('upstream_paused', upstream, { detail }));
  }
  if (queuePaused) waits.push(wait('queue_paused', queue, { detail: 'the queue is paused; resume it' }));
  if (upstreamPaused) waits.push(wait('upstream_paused', upstream, { detail: 'the upstream is paused; resume it' }));
  return waits;
}

const reasons: Readonly<Record<string, string>> = {
  outage: 'outage: its calls fail, and one at a time tries again',
  failover: 'failover: the database may have forgotten calls, so the limit waits for one period',
};

function cooldownWaits({ cooldowns, nowUs }: WaitFacts): Wait[] {
  return cooldowns.flatMap(({ name, partitionKey, untilUs, room, reason, status }) => {
    if (untilUs > nowUs) {
      const cause = reasons[reason] ?? reason;
      const detail = status === null ? cause : `${cause}; it answered ${status}`;
      return [wait('cooldown', name, { partitionKey, untilUs, detail })];
    }
    if (room === null || room >= 1) return [];
    const detail = 'the cooldown is over and the rate is coming back: the allowed number of calls is already in flight';
    return [wait('cooldown', name, { partitionKey, detail })];
  });
}

function savedWaits({ savedIn }: WaitFacts): Wait[] {
  if (savedIn == null) return [];
  return [
    wait('window', savedIn, { detail: `the rate limit ${savedIn} saves its room for a job whose turn is earlier` }),
  ];
}

function fifoWaits({ fifo, queue }: WaitFacts): Wait[] {
  if (fifo === null || fifo.holder === null) return [];
  const { jobId, state, dueAtUs } = fifo.holder;
  return [
    wait('fifo', queue, { untilUs: dueAtUs, detail: `job ${jobId} comes before it in its lane, and is ${state}` }),
  ];
}

/** A wait for a window or a pace. */
interface RateWait {
  readonly wait: Wait;
  /** It admits no job of the lane now. Otherwise, the jobs before this one will use its room. */
  readonly closesLane: boolean;
}

/** null: the job is next, and the pace lets it start now. */
function paceWait(pace: PaceInForce, { ahead, nowUs }: WaitFacts): RateWait | null {
  const untilUs = lastStartUs(pace, nowUs, ahead.count + 1);
  if (untilUs <= nowUs) return null;
  const before = ahead.count === 0 ? '' : `; ${ahead.count} before it in its lane go first`;
  const detail = `calls to ${pace.upstream} are ${describePace(pace)}${before}`;
  return {
    wait: wait('pace', pace.upstream, { partitionKey: pace.partition_key.trim() || null, untilUs, detail }),
    closesLane: lastStartUs(pace, nowUs, 1) > nowUs,
  };
}

/** null: the window has room for the job and all jobs before it. */
function windowWait(
  { name, partitionKey, rule, stored, paused, inFlight }: WindowFacts,
  { costs, costFactors, nowUs, ...facts }: WaitFacts,
): RateWait | null {
  const is = (detail: string, untilUs: number | null, closesLane: boolean) => ({
    wait: wait('window', name, { partitionKey, untilUs, detail }),
    closesLane,
  });
  if (paused) return is(`the rate limit ${name} is paused; resume it`, null, true);
  if (rule.limit === 0) return is(`the rate limit ${name} is 0, which pauses it`, null, true);
  const cost = costs[name] ?? facts.cost;
  const ahead = { count: facts.ahead.count, cost: facts.ahead.cost * (costFactors[name] ?? 1) };
  const state = rollWindow(stored ?? emptyWindow(rule, nowUs), rule, nowUs);
  const room = windowRoom(state, rule);
  const capacity = windowCapacity(rule);
  if (capacity !== null && cost > capacity) {
    return is(
      `it costs ${cost}, and the rate limit ${name} never holds more than ${capacity}: it will fail`,
      null,
      true,
    );
  }
  const need = ahead.cost + cost;
  if (room < need) {
    const isNext = ahead.count === 0;
    const why = isNext
      ? cost === 1
        ? ''
        : `, but this job needs ${cost}`
      : `, and ${ahead.count} before it in its lane go first`;
    const untilUs = windowLetsThroughAtUs(state, rule, nowUs, need);
    const period = rule.calendar ?? `${rule.per} s`;
    return is(
      `the rate limit ${name} (${capacity} per ${period}) has ${room} left${why}`,
      untilUs,
      room < (isNext ? cost : 1),
    );
  }
  if (rule.max_in_flight !== null && inFlight >= rule.max_in_flight) {
    return is(`${inFlight} calls are in flight, as many as max_in_flight of the rate limit ${name}`, null, true);
  }
  return null;
}
