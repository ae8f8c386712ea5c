/** An example of each member of `Obstacle`. views.test.ts fails if a row of `traitsTable` has none. */
import { type Obstacle, type ObstacleOf, ofService } from '../../src/engine/decisions/reports/obstacle.ts';

export const exampleNow = new Date(1_790_000_000_000);

const since = new Date(exampleNow.getTime() - 600_000).toISOString();
const until = new Date(exampleNow.getTime() + 600_000).toISOString();
const service = { ...ofService, since };
const api = { ...service, kind: 'upstream', name: 'api' } as const;
const limit = { ...service, kind: 'limit', name: 'ten' } as const;
const lane = { ...api, partitions: 1, partition_keys: [''], job_id: 'j-1' };
const refusal = { ...lane, status: 401, message: 'bad key', room: 0 };
const paced = { ...api, status: 429, busy: true, message: null };
const throttle = { ...api, reason: 'throttled', status: 429, header: '600', closed_until: until, message: 'slow down' };

export const examples: { readonly [Is in Obstacle['is']]: ObstacleOf<Is> } = {
  commits_hang: { ...service, is: 'commits_hang' },
  disk_full: { ...service, is: 'disk_full' },
  outcomes_unwritten: { ...service, is: 'outcomes_unwritten', outcomes: 3 },
  restored: { ...service, is: 'restored' },
  no_workers: { ...service, is: 'no_workers', host: null },
  no_slots: {
    ...api,
    is: 'no_slots',
    queue: 'default',
    workers: 2,
    slots: 8,
    kept: 0,
    needed: null,
    is_overloaded: false,
  },
  overload: { ...api, is: 'overload', max_in_flight: 4, call_ms: 7_480, room: 0, is_searching: false },
  missed_permits: { ...api, is: 'missed_permits', queue: 'default', misses: 12 },
  unreadable: { ...api, is: 'unreadable', queue: 'default' },
  process_limit: { ...limit, is: 'process_limit', limit: 10, per: 1 },
  paused: { ...api, is: 'paused', by: null, reason: null, is_zero: false },
  stop: { ...refusal, is: 'stop', refused: false, of_account: false, jobs: 5, has_untried: true, response: null },
  checking: { ...refusal, is: 'checking', is_resumed: false },
  no_token: { ...api, is: 'no_token', failures: 5, error: 'The token endpoint answered 500' },
  unsent: { ...api, is: 'unsent', error: 'DEPTH_ZERO_SELF_SIGNED_CERT' },
  outage: {
    ...throttle,
    is: 'outage',
    reason: 'outage',
    status: null,
    header: null,
    message: null,
    error: 'ECONNREFUSED',
    room: 0,
    until,
  },
  cooldown: { ...throttle, is: 'cooldown', until },
  probing: { ...throttle, is: 'probing', room: 0, busy: true, after_cooldown: true, is_answered: false },
  pace: { ...paced, is: 'pace', per_second: 0.001, until },
  concurrency: { ...paced, is: 'concurrency', per_second: 2.5, max_in_flight: 5, room: 0 },
  full: { ...limit, is: 'full', until },
  lost_zone: { ...limit, is: 'lost_zone', timezone: 'US/Eastern' },
  in_flight: { ...limit, is: 'in_flight', calls: 2 },
  saved: { ...limit, is: 'saved' },
  retry_debt: { ...api, is: 'retry_debt', until, calls: 4, yields_until: null },
  order: { ...lane, is: 'order', kind: 'queue', name: 'default' },
  failing: {
    ...api,
    is: 'failing',
    job_id: 'j-1',
    tenant: 'default',
    jobs: 1,
    status: 500,
    message: 'boom',
    gives_up_at: until,
    is_ahead: false,
  },
};
