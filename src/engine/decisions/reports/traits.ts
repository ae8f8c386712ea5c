/** One row for each `Obstacle`: whether it blocks calls, how it ends, and how each report classifies it. Pure. */
import { isResolverFailure, lastingFailure } from '../../model/jobs/connection-failure.ts';
import { isOfSingleJobs, type Obstacle, type ObstacleOf } from './obstacle.ts';

/** A report whose column is absent ignores the obstacle. */
export interface Traits {
  /** No call of the lane starts. Otherwise it only slows or thins the calls. */
  readonly blocks: boolean;
  /** `itself`: at `until`, or within moments. `unknown`: when something outside recovers. `person`: when a person acts. */
  readonly ends: 'itself' | 'unknown' | 'person';
  /** The state of a `condition`. `open`: calls flow, and the cause says what limits them. */
  readonly condition?: SharedState | 'outage' | 'waiting' | 'open' | undefined;
  /** The `state` of an upstream or a rate limit. */
  readonly state?: SharedState | undefined;
  /** The `kind` in the explanation of a job. */
  readonly wait?:
    | 'slot'
    | 'stopped'
    | PauseWait
    | 'cooldown'
    | 'window'
    | 'pace'
    | 'retries'
    | 'fifo'
    | 'token'
    | undefined;
  /** Why the gateway refuses a live call at once. */
  readonly refusal?: 'paused' | 'stopped' | 'unreachable' | undefined;
}

type SharedState = 'paused' | 'stopped' | 'cooling' | 'exhausted' | 'slowed' | 'probing';
type PauseWait = 'queue_paused' | 'upstream_paused';

const pause = { blocks: true, ends: 'person', condition: 'paused', state: 'paused', refusal: 'paused' } as const;
const pauseWaits = { service: 'upstream_paused', upstream: 'upstream_paused', queue: 'queue_paused' } as const;

export const traitsTable: { readonly [Is in Obstacle['is']]: (obstacle: ObstacleOf<Is>) => Traits } = {
  commits_hang: () => ({ blocks: true, ends: 'unknown', condition: 'waiting', wait: 'slot' }),
  disk_full: () => ({ blocks: false, ends: 'unknown', condition: 'waiting' }),
  outcomes_unwritten: () => ({ blocks: false, ends: 'unknown', condition: 'waiting' }),
  restored: () => ({ ...pause, wait: 'upstream_paused' }),
  no_workers: () => ({ blocks: true, ends: 'person', condition: 'waiting', wait: 'slot' }),
  no_slots: () => ({ blocks: false, ends: 'itself', condition: 'open', wait: 'slot' }),
  process_limit: () => ({ blocks: false, ends: 'itself', condition: 'open', wait: 'window' }),
  missed_permits: () => ({ blocks: false, ends: 'unknown', condition: 'waiting', wait: 'window' }),
  unreadable: () => ({ blocks: true, ends: 'person', condition: 'waiting', wait: 'slot' }),
  paused: ({ kind }) => ({ ...pause, wait: kind === 'limit' ? 'window' : pauseWaits[kind] }),
  stop: ({ room, refused }) => {
    const refusal = when(refused, 'stopped');
    return { blocks: room < 1, ends: 'person', condition: 'stopped', state: 'stopped', wait: 'stopped', refusal };
  },
  checking: ({ room, is_resumed }) => {
    const blocks = room < 1;
    return { blocks, ends: 'itself', wait: when(blocks || !is_resumed, 'stopped') };
  },
  no_token: ({ failures, error, until }) => {
    if (failures === 0 && error === null) return { blocks: true, ends: 'itself', wait: 'token' };
    // A live call of an account that only shares a pause waits, because the pause may last just 2 s.
    const refusal = when(failures > 0 && until !== null, 'unreachable');
    return { blocks: true, ends: 'unknown', condition: 'waiting', wait: 'token', refusal };
  },
  unsent: ({ error }) => {
    if (lastingFailure(error) === undefined) return { blocks: false, ends: 'itself' };
    return { blocks: false, ends: isResolverFailure(error) ? 'unknown' : 'person', condition: 'outage' };
  },
  outage: ({ room }) => {
    const blocks = room < 1;
    return { blocks, ends: 'unknown', condition: 'outage', state: 'cooling', wait: when(blocks, 'cooldown') };
  },
  cooldown: () => ({ blocks: true, ends: 'itself', condition: 'cooling', state: 'cooling', wait: 'cooldown' }),
  probing: ({ room, busy, after_cooldown }) => {
    const blocks = room < 1;
    const state = when(after_cooldown, 'probing');
    return { blocks, ends: 'itself', condition: when(busy, state), state, wait: when(blocks, 'cooldown') };
  },
  pace: (pace) => ({ blocks: false, ends: 'itself', ...slowing(pace), wait: 'pace' }),
  concurrency: (pace) => ({ blocks: pace.room < 1, ends: 'itself', ...slowing(pace), wait: 'pace' }),
  overload: () => ({ blocks: false, ends: 'itself', condition: 'open', wait: 'pace' }),
  full: () => ({ blocks: true, ends: 'itself', condition: 'exhausted', state: 'exhausted', wait: 'window' }),
  lost_zone: () => ({ blocks: false, ends: 'person', condition: 'open' }),
  in_flight: () => ({ blocks: true, ends: 'itself', wait: 'window' }),
  saved: () => ({ blocks: false, ends: 'itself', wait: 'window' }),
  retry_debt: () => ({ blocks: false, ends: 'itself', wait: 'retries' }),
  order: ({ head, obstacles = [] }) => {
    if (head === 'held') return { blocks: true, ends: 'person', condition: 'waiting', wait: 'fifo' };
    const ends = obstacles.map((each) => traitsOf(each).ends).find((each) => each !== 'itself');
    return { blocks: true, ends: ends ?? 'itself', wait: 'fifo' };
  },
  failing: ({ is_ahead }) => ({ blocks: false, ends: 'unknown', condition: is_ahead ? 'waiting' : 'open' }),
};

export function traitsOf<Is extends Obstacle['is']>(obstacle: ObstacleOf<Is>): Traits {
  return traitsTable[obstacle.is as Is](obstacle);
}

/** Without a status, no refusal has slowed the calls. They only follow the user's settings. */
function slowing({ status, busy }: ObstacleOf<'pace' | 'concurrency'>): Pick<Traits, 'condition' | 'state'> {
  return status === null ? {} : { condition: when(busy, 'slowed'), state: 'slowed' };
}

function when<const Value>(applies: boolean, value: Value): Value | undefined {
  return applies ? value : undefined;
}

/** Whether the end of work behind these obstacles can be estimated. */
export function hasEta(obstacles: readonly Obstacle[]): boolean {
  return obstacles
    .filter((each) => !isOfSingleJobs(each))
    .every(
      (each) =>
        traitsOf(each).ends === 'itself' && !(each.is === 'order' && each.head === 'following') && !isSpentQuota(each),
    );
}

/** A run of 403s without Retry-After. The quota may return only tomorrow, so the end of the present pause says nothing. */
function isSpentQuota(obstacle: Obstacle): boolean {
  return obstacle.is === 'cooldown' && obstacle.status === 403 && obstacle.throttled_in_row !== undefined;
}
