/**
 * Writes the sentence that tells a user why calls do not start. Its input is an `Obstacle`, one reason for waiting. A
 * pause after a 429 becomes "crm is cooling until 14:05 UTC (429, Retry-After 600).", and a missing worker "No worker
 * is running, so no call is made."
 *
 * The `condition` of a batch or an upstream, the explanation of a job, the overview's problems, callbacks and
 * `sluice run` all use these sentences.
 */
import { maxSlots } from '../../../system/max-slots.ts';
import { adviceOnUnsent, lastingFailure, unreadableResponse } from '../../model/jobs/connection-failure.ts';
import { describePace } from '../../model/windows/pace-in-force.ts';
import type { Obstacle, ObstacleOf, Reach } from './obstacle.ts';

/** The accounts that a sentence names. */
const maxNamed = 3;
/** Accounts and failed jobs are counted up to this number. */
export const maxCounted = 1_000;
const nearMs = 120_000;

export function causeOf(obstacle: Obstacle, now: Date): string {
  const { name, until } = obstacle;
  const { words } = accountsOf(obstacle);
  const ofSlowest = obstacle.partitions > 1 ? ' for the slowest account' : words;
  const untilThen = until === null ? '' : ` until ${timeOfDay(until, now)}`;
  switch (obstacle.is) {
    case 'commits_hang':
      return 'PostgreSQL does not confirm commits, so no call is made and no batch is accepted.';
    case 'disk_full':
      return 'The disk of PostgreSQL is full.';
    case 'outcomes_unwritten':
      return `The outcomes of ${numberOfJobs(obstacle.outcomes)} cannot be written to PostgreSQL.`;
    case 'restored':
      return 'The database was restored from a backup, so all calls are paused.';
    case 'no_workers':
      return 'No worker is running, so no call is made.';
    case 'no_slots': {
      const { slots, kept } = obstacle;
      const taken =
        kept === 0
          ? `All ${slots} worker slots are in use`
          : `${slots - kept} of ${slots} worker slots are in use, and the rest are kept for other work`;
      return obstacle.is_overloaded ? `${taken}.` : `${taken}: ${slotAdvice(obstacle)}.`;
    }
    case 'process_limit':
      return `Calls wait for the rate limit ${name}, which allows each process ${obstacle.limit} per ${obstacle.per} s.`;
    case 'missed_permits':
      return `Calls to ${name}${words} do not leave: they have missed ${obstacle.misses.toLocaleString('en-US')} permits in a row.`;
    case 'unreadable':
      return 'why' in obstacle
        ? obstacle.why
        : `A worker cannot read the stored definition of the upstream ${name} or of the queue ${obstacle.queue}. The overview names the field.`;
    case 'paused':
      if (obstacle.is_zero) return `The rate limit ${name} is paused${words}, because its limit is 0.`;
      return `The ${obstacle.kind === 'limit' ? 'rate limit' : obstacle.kind} ${name} is paused${words}.`;
    case 'stop':
      return stopCause(obstacle);
    case 'checking':
      return `${name} has refused a call${words}${refusalOf(obstacle)}. One more call checks whether all fail.`;
    case 'no_token':
      return obstacle.error === null
        ? `Sluice is fetching a token for ${name}${words}.`
        : `Sluice gets no token for ${name}${words}. ${obstacle.error}.`;
    case 'unsent':
      return `Sluice cannot connect to ${name}${words}: ${lastingFailure(obstacle.error)?.cause ?? obstacle.error}.`;
    case 'outage': {
      const unreadable = unreadableResponse(obstacle);
      if (unreadable) return `Sluice cannot read the responses of ${name}${words}: ${unreadable} (${obstacle.error}).`;
      return `${name} is down${words}: many calls in a row have failed${because(obstacle.status, obstacle.error ?? obstacle.message)}.${addressHint(obstacle, obstacle.error)}`;
    }
    case 'cooldown': {
      const why = obstacle.is_failover ? ': the database may have forgotten calls, so it waits for one period' : '';
      return `${name} is cooling${words}${untilThen} (${evidenceOf(obstacle)}${why}).`;
    }
    case 'probing':
      return obstacle.after_cooldown
        ? `Calls to ${name}${words} start again step by step after a cooldown (${evidenceOf(obstacle)}).`
        : `Calls to ${name}${words} wait for the API to report how much of its quota is left.`;
    case 'pace':
    case 'concurrency': {
      // A spent quota also slows the calls, and only the API's words tell the two apart.
      const said = obstacle.message ? because(obstacle.status, obstacle.message) : '';
      return `Calls to ${name}${ofSlowest} are ${describePace(obstacle)}${said}.`;
    }
    case 'overload': {
      const seconds = (obstacle.call_ms / 1000).toLocaleString('en-US', { maximumSignificantDigits: 2 });
      const why = obstacle.is_searching
        ? 'while Sluice tests how many the API can handle'
        : 'because the API becomes slow with more';
      return `Calls to ${name}${ofSlowest} are limited to ${obstacle.max_in_flight} at a time, ${why} (a call takes about ${seconds} s).`;
    }
    case 'full':
      return `The quota of ${name} is used up${words}${untilThen}.`;
    case 'lost_zone':
      return `The rate limit ${name} does not renew, because PostgreSQL does not know its time zone ${obstacle.timezone}.`;
    case 'in_flight':
      return `${obstacle.calls} ${obstacle.calls === 1 ? 'call is' : 'calls are'} in flight${words}, as many as max_in_flight of the rate limit ${name}.`;
    case 'saved':
      return `The rate limit ${name} saves its room for a job whose turn is earlier.`;
    case 'retry_debt': {
      const first = obstacle.calls === 0 ? 'other jobs go' : `at least ${numberOfJobs(obstacle.calls)} can go`;
      return `Retries at ${name}${words} have failed, so ${first} before the next retry.`;
    }
    case 'order': {
      if (obstacle.head === undefined) return `An earlier job in the queue ${name}${words} is unfinished.`;
      const state = {
        held: 'is held, and needs your decision',
        obstructed: 'cannot start',
        scheduled: `is scheduled for ${until === null ? 'later' : timeOfDay(until, now)}`,
        following: 'waits for the API, which is working on it',
        ended: 'has a receipt, but its call is still running',
      }[obstacle.head];
      return `The earlier job ${obstacle.job_id} with the same ordering key ${state}.`;
    }
    case 'failing': {
      const { jobs, has_more } = obstacle;
      const subject = `${has_more ? 'At least ' : ''}${numberOfJobs(jobs)} for ${name}`;
      return `${subject} ${jobs === 1 ? 'has been failing' : 'have been failing, the oldest'} ${failingSince(obstacle, now)}.${addressHint(obstacle, obstacle.message)}`;
    }
  }
}

export function outlookOf(obstacle: Obstacle, now: Date): string | null {
  if (obstacle.is === 'stop') return obstacle.refused ? `${obstacle.message}.` : nextTryOf(obstacle, now);
  return obstacle.is === 'failing' ? giveUpOf(obstacle, now) : null;
}

export function stopCause(stop: ObstacleOf<'stop'>): string {
  const { words } = accountsOf(stop);
  const calls = stop.own_header ? `the calls of the queue ${stop.own_header.queue}` : 'all calls';
  return stop.refused
    ? `The token endpoint of ${stop.name} gives no token${words}.`
    : `${stop.name} refuses ${calls}${words}${refusalOf(stop)}.`;
}

/** The step for a stop whose items bring their own credential. A resume must follow it. null: they do not. */
export function ownHeaderRemedy({ name, own_header }: ObstacleOf<'stop'>): string | null {
  if (!own_header) return null;
  return (
    `The items carry their own ${own_header.name} header, so give ${name} no credentials: they would override it for all items. ` +
    'Submit each item with a wrong header again, corrected, under a new key with "replaces" set to its old key.'
  );
}

/**
 * If no call has ever reached the address, it may be wrong. The hint is left out if the error has advice of its own.
 */
function addressHint({ is_unreached }: Reach, error: string | null): string {
  return is_unreached && adviceOnUnsent(error ?? '') === undefined ? ' Its base_url may be wrong.' : '';
}

/** Continues "has been failing". */
export function failingSince({ since, status, message }: ObstacleOf<'failing'>, now: Date): string {
  return `since ${timeOfDay(since!, now)}${because(status, message)}`;
}

/**
 * Says how long a failing job is still tried. A job fails only when its time and its attempts are both spent. An outage
 * spends no attempts, so `gives_up_at` can be in the past.
 */
export function giveUpOf({ gives_up_at, at_conflict, jobs }: ObstacleOf<'failing'>, now: Date): string {
  const job = jobs === 1 ? 'it' : 'that job';
  if (gives_up_at === null) return `Sluice tries ${job} until its attempts are spent.`;
  const time = timeOfDay(gives_up_at, now);
  if (at_conflict) return describeConflict(`until ${time}`);
  return Date.parse(gives_up_at) > now.getTime()
    ? `Sluice tries ${job} until ${time}.`
    : `Its time ended at ${time}, so Sluice tries ${job} only until its attempts are spent.`;
}

/** @param howLong such as "until 09:40" */
export function describeConflict(howLong: string): string {
  return `An earlier call may have taken effect, or may still be running. Sluice repeats the call ${howLong}. If the 409 stays, a person must decide.`;
}

/**
 * The advice when all worker slots are in use. It has a condition, because more slots only cause timeouts at an API
 * that queues its calls.
 */
function slotAdvice(lack: ObstacleOf<'no_slots'>): string {
  return `if ${lack.name} handles more calls at once, ${moreSlots(lack)}; otherwise, set max_in_flight in a rate limit`;
}

function moreSlots({ needed, workers }: ObstacleOf<'no_slots'>): string {
  if (needed === null) return 'start more processes, or raise SLUICE_CONCURRENCY';
  const processes = Math.ceil((needed * workers) / Math.min(needed, maxSlots));
  const where = processes === 1 ? '' : ` in each of ${processes} processes`;
  return `its quota needs SLUICE_CONCURRENCY=${Math.min(needed, maxSlots)}${where}`;
}

/** null: the stop waits for a person. */
export function nextTryOf({ until }: ObstacleOf<'stop'>, now: Date): string | null {
  if (until === null) return null;
  return `Sluice tries again ${Date.parse(until) > now.getTime() ? `at ${timeOfDay(until, now)}` : 'as soon as it can'}.`;
}

export function heldCause(jobs: number): string {
  return `${numberOfJobs(jobs)} ${jobs === 1 ? 'needs' : 'need'} your decision.`;
}

function refusalOf({ status, message }: ObstacleOf<'stop' | 'checking'>): string {
  return because(status, message === null ? null : [...message].slice(0, 200).join(''));
}

function evidenceOf({ status, header, reason, message }: ObstacleOf<'cooldown' | 'probing'>): string {
  // For a quota, `header` already has the header's name. For Retry-After, it has only the value.
  const said = header === null ? '' : `, ${reason === 'quota_used' ? '' : 'Retry-After '}${header}`;
  return status === null ? reason : `${status}${said}${message === null ? '' : `: ${message}`}`;
}

/**
 * Names the accounts that an obstacle concerns. `words` is " for acme" or " for 2 accounts: acme, shop", for example.
 * `only` is the partition key if there is just one.
 */
export function accountsOf({ partitions, partition_keys, has_more }: Obstacle): { words: string; only: string | null } {
  const named = partition_keys.filter((key) => key !== '').slice(0, maxNamed);
  if (partitions <= 1) return { words: named.length === 0 ? '' : ` for ${named[0]}`, only: named[0] ?? null };
  const examples =
    named.length === 0 ? '' : `${named.length < partitions || has_more ? ', such as' : ':'} ${named.join(', ')}`;
  const count = `${Math.min(partitions, maxCounted).toLocaleString('en-US')}${partitions < maxCounted && !has_more ? '' : ' or more'}`;
  return { words: ` for ${count} accounts${examples}`, only: null };
}

export function because(first: number | string | null, second: string | null): string {
  const known = [first, second].filter((text) => text !== null);
  return known.length === 0 ? '' : ` (${known.join(': ')})`;
}

export function numberOfJobs(count: number): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? 'job' : 'jobs'}`;
}

/** With the day if it is another one, and with the seconds if it comes soon. */
export function timeOfDay(at: string, now: Date): string {
  const [day, time] = new Date(at).toISOString().split('T') as [string, string];
  const leftMs = Date.parse(at) - now.getTime();
  const isNear = leftMs > 0 && leftMs < nearMs;
  return `${now.toISOString().startsWith(day) ? '' : `${day} `}${time.slice(0, isNear ? 8 : 5)} UTC`;
}
