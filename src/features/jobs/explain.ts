/**
 * Why a job has not run: what it waits for, until when, and its position. A pure function of the obstacles of its lane and of
 * the jobs before it. Obstacles of the whole lane come first. A job that waits only for a free worker slot is runnable.
 */

import { credentialsRequest } from '../../engine/decisions/credentials/credentials-request.ts';
import {
  accountsOf,
  causeOf,
  failingSince,
  giveUpOf,
  numberOfJobs,
  ownHeaderRemedy,
} from '../../engine/decisions/reports/cause.ts';
import type { Obstacle, ObstacleOf } from '../../engine/decisions/reports/obstacle.ts';
import { remediesOf } from '../../engine/decisions/reports/remedies.ts';
import { traitsOf } from '../../engine/decisions/reports/traits.ts';
import type { CostFactors, Costs } from '../../engine/model/definitions/costs.ts';
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';
import type { WrittenBy } from '../../engine/model/definitions/written-by.ts';
import type { JobState } from '../../engine/model/jobs/job.ts';
import { isEnded } from '../../engine/model/jobs/state-machine.ts';
import { lastStartUs } from '../../engine/model/windows/pace-in-force.ts';
import {
  emptyWindow,
  rollWindow,
  type WindowState,
  windowCapacity,
  windowLetsThroughAtUs,
  windowRoom,
  windowStartsAtUs,
} from '../../engine/model/windows/rate-window.ts';
import { isJobLimit, parentLimit } from '../../system/job-limit.ts';
import type { Advice } from '../advice/advise.ts';
import { type Doubt, whyHeld } from './explain-doubt.ts';
import type { PackFacts } from './explain-pack.ts';

/** In the order in which the obstacles of a lane are listed. */
export const waitKinds = [
  'scheduled',
  'slot',
  'stopped',
  'queue_paused',
  'upstream_paused',
  'cooldown',
  'window',
  'pace',
  'retries',
  'fifo',
  'order',
  'token',
  'lease',
  'held',
  'ended',
] as const;
export type WaitKind = (typeof waitKinds)[number];

interface Wait {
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
  /** Of its account. Read only if its lane is stopped. */
  readonly writtenBy?: WrittenBy | null | undefined;
  /** Of its lane. */
  readonly obstacles: readonly Obstacle[];
  /** Only for a scheduled job. */
  readonly dueAtUs: number | null;
  readonly hasInheritedBackoff?: boolean | null;
  readonly waitsForRepeat?: boolean;
  /** Only for a running job. */
  readonly lease: {
    readonly workerId: string;
    readonly expiresAtUs: number | null;
    /** Only in the run of a FIFO lane, before and after the job's own call. */
    readonly inRun?: keyof typeof stagesInRun | null;
  } | null;
  /** Ready jobs before it in its lane, and what they cost together. */
  readonly ahead: { readonly count: number; readonly cost: number };
  /** null: its queue is not fifo. */
  readonly fifo: {
    /** Unfinished jobs before it in its lane. */
    readonly before: number;
    /** The job that is first in the lane; null: this one is. */
    readonly holder: LaneHolder | null;
  } | null;
  /** The other job of its ordering key whose turn it is. */
  readonly blocker?: Blocker | undefined;
  readonly windows: readonly WindowFacts[];
  /** Of the job, or else of a job that it waits behind. */
  readonly failing?: ObstacleOf<'failing'> | undefined;
  readonly pack?: PackFacts | null;
  readonly doubt?: Doubt | null;
  readonly advice?: Advice | null;
}

export interface LaneHolder extends Omit<Blocker, 'waitingOn'> {
  readonly isFollowing?: boolean;
}

interface Blocker {
  readonly jobId: string;
  readonly state: JobState;
  readonly dueAtUs: number | null;
  /** What it waits for itself. */
  readonly waitingOn?: readonly Wait[];
}

/** A rate window that covers the job. */
export interface WindowFacts {
  readonly name: string;
  /** null: the only window of the limit. */
  readonly partitionKey: string | null;
  readonly rule: RateLimit;
  /** null: the window has admitted nothing yet. */
  readonly stored: WindowState | null;
}

export function explainWait(facts: WaitFacts): Explanation {
  switch (facts.state) {
    case 'running':
      return { runnable: false, position: null, waitingOn: [leaseWait(facts), ...standstillWaits(facts)] };
    case 'held':
      return { runnable: false, position: positionOf(facts), waitingOn: [heldWait(facts)] };
    case 'scheduled':
      return { runnable: false, position: positionOf(facts), waitingOn: withOrder(facts, scheduledWaits(facts)) };
    case 'ready': {
      const waitingOn = withOrder(facts, readyWaits(facts));
      return { runnable: waitingOn.every(({ kind }) => kind === 'slot'), position: positionOf(facts), waitingOn };
    }
    default: {
      const detail =
        facts.reason === null ? `it has ${facts.state}` : `it has ended as ${facts.state}: ${facts.reason}`;
      const note =
        facts.reason === 'cancelled' && facts.doubt?.search === 'poll'
          ? '. The API had accepted its call, so the work may go on'
          : '';
      return { runnable: false, position: null, waitingOn: [wait('ended', facts.state, { detail: detail + note })] };
    }
  }
}

/** What fails, since when, and when Sluice gives up. null: nothing does. */
export function explainFailing({ failing, nowUs, doubt }: WaitFacts): string | null {
  if (failing === undefined) return null;
  const now = new Date(nowUs / 1000);
  const subject = failing.is_ahead ? `The earlier job ${failing.job_id}` : 'The job';
  const next =
    doubt?.search && !failing.is_ahead
      ? `Its call may have taken effect, so a ${doubt.search} comes before any repeat.`
      : giveUpOf({ ...failing, jobs: 1 }, now);
  return `${subject} has been failing ${failingSince(failing, now)}. ${next}`;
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

const stagesInRun = {
  follower: 'has not left: it follows the earlier jobs of its FIFO lane, and can still be cancelled',
  noted: 'has succeeded, and the job ends in a moment',
};

function leaseWait({ lease, calls, nowUs, doubt }: WaitFacts): Wait {
  const request = doubt?.search ? `its ${doubt.search}` : `call ${calls + 1}`;
  const untilUs = lease?.expiresAtUs ?? null;
  const isOver = untilUs === null || untilUs <= nowUs;
  const stage = lease?.inRun ? stagesInRun[lease.inRun] : 'is under way';
  const detail = isOver
    ? `its worker has lost the lease on ${request}; it is taken back within seconds`
    : `${request} ${stage}; the lease is renewed for as long as its worker lives`;
  return wait('lease', lease?.workerId ?? null, { untilUs, detail });
}

/** In a standstill, a job is claimed most of the time. */
function standstillWaits(facts: WaitFacts): Wait[] {
  return facts.obstacles.filter(({ is }) => is === 'missed_permits').flatMap((each) => waitOf(each, facts) ?? []);
}

function heldWait({ reason, doubt, advice }: WaitFacts): Wait {
  return wait('held', reason, {
    detail: ['a person decides', ...whyHeld(reason, doubt), ...(advice ? [advice.text] : [])].join('. '),
  });
}

/** The windows, tokens and slots at the time when the job is due are unknown. */
function scheduledWaits(facts: WaitFacts): Wait[] {
  const { dueAtUs } = facts;
  const outlasts = ({ kind, untilUs }: Wait) =>
    kind === 'cooldown'
      ? (untilUs ?? 0) > (dueAtUs ?? 0)
      : kind === 'stopped' || kind === 'retries' || kind === 'fifo' || kind.endsWith('_paused');
  return [wait('scheduled', null, { untilUs: dueAtUs, detail: whyLater(facts) }), ...laneWaits(facts).filter(outlasts)];
}

function whyLater({ calls, reason, hasInheritedBackoff, waitsForRepeat, doubt }: WaitFacts): string {
  if (waitsForRepeat)
    return 'its last call has failed, and it waits for its turn, because such jobs share about a fifth of each rate limit';
  if (reason === 'following') {
    const seen = doubt?.seen ? `; its last poll: ${doubt.seen}` : '';
    return `the API has accepted its call and is working on it; Sluice polls for the result${seen}`;
  }
  if (hasInheritedBackoff) return 'it has inherited the backoff of the job that it superseded';
  if (reason !== null) return `${reason}: it waits for its next try`;
  if (doubt?.search)
    return `it waits for a ${doubt.search}${doubt.seen === null ? '' : `; its last search: ${doubt.seen}`}`;
  return calls === 0
    ? 'its run_at is in the future'
    : `call ${calls} failed with a temporary error; this is its backoff`;
}

/** These describe a job, and not its lane. */
const kindsOfJob: readonly WaitKind[] = ['scheduled', 'slot', 'order', 'lease', 'held', 'ended'];

/** The job starts after all its waits, so only the one that ends last keeps its time. */
export function withLastTime(waits: readonly Wait[]): Wait[] {
  const lastUs = Math.max(...waits.map(({ untilUs }) => untilUs ?? 0));
  return waits.map((each) => (each.untilUs === lastUs ? each : { ...each, untilUs: null }));
}

/** Puts the blocker before the job's own waits. It can be in another queue, so its lane can have other obstacles. */
function withOrder({ blocker }: WaitFacts, own: readonly Wait[]): readonly Wait[] {
  if (blocker === undefined) return own;
  const { jobId, state, dueAtUs, waitingOn = [] } = blocker;
  const ofOtherLane = waitingOn
    .filter(
      ({ kind, name }) => !kindsOfJob.includes(kind) && !own.some((each) => each.kind === kind && each.name === name),
    )
    .map((each) => ({ ...each, detail: `for the earlier job ${jobId}: ${each.detail}` }));
  const detail = `job ${jobId} comes before it with the same ordering key, and ${describeBlocker(state, waitingOn)}`;
  return [wait('order', jobId, { untilUs: dueAtUs, detail }), ...ofOtherLane, ...own];
}

function describeBlocker(state: JobState, waitingOn: readonly Wait[]): string {
  if (isEnded(state)) return 'has a receipt, but its call is still running';
  const [first] = waitingOn;
  if (first === undefined || state === 'running') return `is ${state}`;
  return `${state === 'ready' ? 'cannot start' : `is ${state}`}: ${first.detail}`;
}

function readyWaits(facts: WaitFacts): Wait[] {
  const waits = laneWaits(facts);
  const hasWorkers = !facts.obstacles.some(({ is }) => is === 'no_workers');
  const isPaceDue = facts.obstacles.every((each) =>
    each.is === 'concurrency' || each.is === 'overload'
      ? each.room >= 1
      : each.is !== 'pace' || (usOf(each.until) ?? 0) <= facts.nowUs,
  );
  // Slots do not matter to a closed lane. But only a worker fetches tokens, so a lack of workers comes first.
  const isClosed = waits.some(({ kind }) =>
    kind === 'token' ? hasWorkers : kind === 'pace' ? !isPaceDue : kind !== 'slot',
  );
  const later = facts.windows
    .filter((window) => !waits.some(({ kind, name }) => kind === 'window' && name === window.name))
    .flatMap((window) => windowWait(window, facts) ?? []);
  return [...waits.filter(({ kind }) => kind !== 'slot' || !isClosed), ...later];
}

function laneWaits(facts: WaitFacts): Wait[] {
  const waits = facts.obstacles.flatMap((obstacle) => waitOf(obstacle, facts) ?? []);
  const behind = waits.some(({ kind }) => kind === 'fifo') ? null : fifoWait(facts);
  return waits.concat(behind ?? []).sort((a, b) => waitKinds.indexOf(a.kind) - waitKinds.indexOf(b.kind));
}

/** null: it does not keep this job waiting. */
function waitOf(obstacle: Obstacle, facts: WaitFacts): Wait | null {
  const { wait: kind } = traitsOf(obstacle);
  if (kind === undefined) return null;
  const { nowUs, ahead } = facts;
  const detail = detailOf(obstacle, facts);
  const partitionKey = accountsOf(obstacle).only;
  const ofLane = wait(kind, obstacle.name || null, { partitionKey, untilUs: usOf(obstacle.until), detail });
  switch (obstacle.is) {
    case 'restored':
      return wait(kind, facts.upstream, { detail });
    case 'no_slots':
      return wait(kind, null, { detail });
    case 'missed_permits':
      return { ...ofLane, name: null };
    case 'pace': {
      const untilUs = lastStartUs({ ...obstacle, next_us: ofLane.untilUs }, nowUs, ahead.count + 1);
      return untilUs > nowUs ? { ...ofLane, untilUs } : null;
    }
    case 'concurrency':
    case 'overload':
      return obstacle.room > ahead.count ? null : ofLane;
    case 'full': {
      const lost = facts.obstacles.find(({ is, name }) => is === 'lost_zone' && name === parentLimit(obstacle.name));
      if (lost !== undefined) return { ...ofLane, detail: `${detail} ${detailOf(lost, facts)}` };
      const window = facts.windows.find(({ name }) => name === obstacle.name);
      return (window && windowWait(window, facts)) ?? ofLane;
    }
    case 'order':
      return fifoWait(facts) ?? (facts.state === 'ready' ? ofLane : null);
    default:
      return ofLane;
  }
}

/** The sentence of the `condition`, without the lane's `until`: the job has its own. */
function detailOf(obstacle: Obstacle, facts: WaitFacts): string {
  const cause = causeOf({ ...obstacle, until: null }, new Date(facts.nowUs / 1000));
  // The same throttles cause a cooldown and a pace, but one hint is enough.
  const given = facts.obstacles.slice(0, facts.obstacles.indexOf(obstacle)).flatMap((each) => remediesOf(each));
  const isSpent = facts.obstacles.some((each) => 'spent_since' in each);
  const remedies = isSpent ? [] : remediesOf(obstacle).filter((each) => !given.includes(each));
  return [cause, ...notesOf(obstacle, facts), ...remedies].join(' ');
}

function notesOf(obstacle: Obstacle, facts: WaitFacts): string[] {
  const { count } = facts.ahead;
  if (obstacle.is === 'restored') return ['Resume them with POST /admin/resume, which asks whether to check them.'];
  if (obstacle.is === 'paused' && !obstacle.is_zero) return ['Resume it.'];
  if (obstacle.is === 'pace' && count > 0) return [`It waits behind ${numberOfJobs(count)} of its lane.`];
  if (obstacle.is === 'checking') return [refusalOf(obstacle)];
  return obstacle.is === 'stop' ? notesOfStop(obstacle, facts) : [];
}

function notesOfStop(stop: ObstacleOf<'stop'>, { batchId, partitionKey, writtenBy }: WaitFacts): string[] {
  const request = credentialsRequest(stop.name, stop.of_account ? partitionKey : null, writtenBy);
  if (stop.refused) return [`${stop.message} (${request}).`];
  const resume = `POST /v1/batches/${batchId}/resume`;
  const remedy = ownHeaderRemedy(stop);
  if (remedy !== null)
    return [refusalOf(stop), remedy, `Then resume the new batch. After any other correction, ${resume}.`];
  const step = stop.of_account
    ? `New credentials continue its jobs (${request}). After any other correction, ${resume}.`
    : `Correct the cause, for example the credentials, then ${resume}.`;
  const orCancel = stop.has_untried ? [] : ['No other job can try, so cancel the job if only its request is wrong.'];
  return [refusalOf(stop), step, ...orCancel];
}

function refusalOf({ job_id, since }: ObstacleOf<'stop' | 'checking'>): string {
  return `Job ${job_id} got that response at ${new Date(since!).toISOString()}.`;
}

function usOf(instant: string | null): number | null {
  return instant === null ? null : Date.parse(instant) * 1000;
}

function fifoWait({ fifo, queue }: WaitFacts): Wait | null {
  if (fifo === null || fifo.holder === null) return null;
  const { jobId, state, dueAtUs, isFollowing } = fifo.holder;
  const what = isFollowing ? 'the API is working on it' : `is ${state}`;
  return wait('fifo', queue, { untilUs: dueAtUs, detail: `job ${jobId} comes before it in its lane, and ${what}` });
}

/** When the window lets the job through. null: it has room for the job and all jobs before it. */
function windowWait(
  { name, partitionKey, rule, stored }: WindowFacts,
  { costs, costFactors, nowUs, ...facts }: WaitFacts,
): Wait | null {
  const capacity = windowCapacity(rule);
  const fullCost = costs[parentLimit(name)] ?? facts.cost;
  const cost = isJobLimit(name) ? Math.min(fullCost, capacity ?? fullCost) : fullCost;
  const ahead = { count: facts.ahead.count, cost: facts.ahead.cost * (costFactors[parentLimit(name)] ?? 1) };
  const state = rollWindow(stored ?? emptyWindow(rule, nowUs), rule, nowUs);
  const room = windowRoom(state, rule);
  const is = (detail: string, untilUs: number | null) => wait('window', name, { partitionKey, untilUs, detail });
  if (capacity !== null && cost > capacity) {
    return is(`it costs ${cost}, and the rate limit ${name} never holds more than ${capacity}: it will fail`, null);
  }
  const need = ahead.cost + cost;
  if (room >= need) {
    const startsUs = windowStartsAtUs(rule, nowUs);
    if (startsUs === nowUs) return null;
    return is(`the rate limit ${name} starts no call within ${rule.slack_ms} ms of a new ${rule.calendar}`, startsUs);
  }
  const needs = cost === 1 ? '' : `, but this job needs ${cost}`;
  const why = ahead.count === 0 ? needs : `, and it waits behind ${numberOfJobs(ahead.count)} of its lane`;
  const rate = `${rule.limit} per ${rule.calendar ?? `${rule.per} s`}`;
  const size = capacity === rule.limit ? rate : `${capacity} at once, then ${rate}`;
  return is(
    `the rate limit ${name} (${size}) has ${room} left${why}`,
    // The calls before it may be slow, so each counts until its slack has passed.
    windowLetsThroughAtUs(state, rule, nowUs, need, rule.slack_ms),
  );
}
