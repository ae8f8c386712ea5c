/**
 * Converts between the database's JSON and the objects of `controller.ts`, which decides how a response such as a 429
 * affects other calls. `parseState` reads the controller's input from sql/settle/target-state.sql. `writeChanges`
 * builds the JSON with which target-changes.sql stores its result, such as a new pause of an upstream.
 *
 * The database has timestamps, and the controller has milliseconds since 1970. The conversion keeps the microseconds.
 */
import { storable } from '../../../system/storable-text.ts';
import type { Reaction } from './controller.ts';
import { delaysCalls, isHealthy, type State } from './state.ts';

/** The columns of the tables `targets` and `stops` (see `Target` and `Stop` in state.ts) that are times. */
const times = new Set([
  ...'until at outage_since quota_until quota_at quota_from pace_since pace_until last_start_at'.split(' '),
  ...'overload_until probe_at'.split(' '),
]);

/** @param text the result of `fn.read_state` */
export function parseState(text: string): State {
  return JSON.parse(text, (key, value: unknown) =>
    times.has(key) && typeof value === 'string' ? toMs(value) : value,
  ) as State;
}

/**
 * Builds the argument `p_changes` of `fn.settle`, the function that stores the outcomes of calls.
 * @param overwrites store the changes even if another worker has changed the state since it was read
 */
export function writeChanges(
  { targets, stops, tokens, refunds }: Reaction,
  nowMs: number,
  overwrites: boolean,
): string {
  const changes = {
    overwrites,
    // A healthy target needs no row.
    targets: targets.map(({ before, after }) => ({
      ...after,
      is_healthy: isHealthy(after, nowMs),
      delays_calls: delaysCalls(before, nowMs) || delaysCalls(after, nowMs),
      // A limit begins that depends on the calls in flight, so the database must count those that already run.
      begins_count:
        (before.quota_until === null && after.quota_until !== null) ||
        (before.pace_in_flight === null && after.pace_in_flight !== null) ||
        (before.overload_in_flight === null && after.overload_in_flight !== null),
    })),
    stops: stops.map(({ lane, stop }) => ({
      ...stop,
      // A new stop gets its time from the database, because other workers go on starting calls until it is stored.
      ...(stop?.at === nowMs && { at: undefined }),
      lane_id: lane.id,
      version: lane.stopVersion,
    })),
    tokens,
    refunds,
  };
  return JSON.stringify(changes, (key, value: unknown) => {
    if (typeof value === 'string') return storable(value);
    return times.has(key) && typeof value === 'number' ? toTimestamp(value) : value;
  });
}

/** With the microseconds, which a Date lacks. */
function toMs(timestamp: string): number {
  const fraction = /\.\d+/.exec(timestamp)?.[0] ?? '';
  return Date.parse(timestamp.replace(fraction, '')) + Number(`0${fraction}`) * 1000;
}

function toTimestamp(ms: number): string {
  const us = Math.round(ms * 1000);
  return new Date(Math.floor(us / 1000)).toISOString().replace('Z', `${String(us % 1000).padStart(3, '0')}Z`);
}
