/** Slow and healthy APIs, each with what it must get in ten minutes under the default timeout of 15 s. */
import type { Scenario } from './run.ts';
import { batching, between, exponential, hangs, mixed, period, queue, sharing } from './servers.ts';

export interface SlowCase extends Scenario {
  /** The calls that the API can finish each second. */
  readonly capacity: number;
  /** The figures count from this time. */
  readonly fromS?: number;
  readonly maxLost: number;
  readonly leastUsed: number;
}

const oneWorker = { server: () => queue(1, 1), capacity: 1 };
const fourWorkers = { server: () => queue(4, 2.5), capacity: 1.6 };
const retried = { hasKeys: true, earlierCalls: 1 };
const paced = { maxLost: 0.01, leastUsed: 0.9 };
const disturbed = { maxLost: 0.03, leastUsed: 0.9 };
/** The first burst leaves before the rule knows anything. */
const flooded = { fromS: 120, maxLost: 0.02, leastUsed: 0.8 };
/** Only the ramps after outages have successes, and three replicas need several ramps to see them grow. */
const oneProcessor = { server: () => sharing(2), capacity: 0.5, ...flooded, fromS: 240 };

export const slowCases: Record<string, SlowCase> = {
  'one worker, 100 a minute': { ...oneWorker, perMinute: 100, ...paced },
  'one worker, 100 a minute, with keys': { ...oneWorker, perMinute: 100, hasKeys: true, ...paced },
  'four workers, 300 a minute': { ...fourWorkers, perMinute: 300, ...paced },
  'four workers, a tenth too many calls': { ...fourWorkers, perMinute: 108, ...paced },
  'four workers of 5 s, a tenth too many calls': { server: () => queue(4, 5), capacity: 0.8, perMinute: 54, ...paced },
  'four workers of 5 s, 100 a minute': { server: () => queue(4, 5), capacity: 0.8, perMinute: 100, ...paced },
  'two workers of 0.2 s, 1,200 a minute': {
    server: () => queue(2, 0.2),
    capacity: 10,
    perMinute: 1200,
    slots: 200,
    ...paced,
  },
  'one worker, varied calls': { server: () => queue(1, between(0.3, 1.7)), capacity: 1, perMinute: 120, ...paced },
  'four workers, varied calls': { server: () => queue(4, between(1, 4)), capacity: 1.6, perMinute: 200, ...paced },
  'two workers, widely varied calls': {
    server: () => queue(2, exponential(1)),
    capacity: 2,
    perMinute: 240,
    maxLost: 0.07,
    leastUsed: 0.85,
  },
  'one worker, 160 slots': { ...oneWorker, perMinute: 100, slots: 160, ...disturbed },
  'four workers, 160 slots': { ...fourWorkers, perMinute: 300, slots: 160, ...disturbed },
  'one worker, an early restart': { ...oneWorker, perMinute: 100, restartAtS: 6, ...disturbed },
  'four workers, a restart': { ...fourWorkers, perMinute: 300, restartAtS: 200, ...disturbed },
  'one worker, no pace': { ...oneWorker, ...flooded },
  'four workers, no pace': { ...fourWorkers, ...flooded },
  'one worker, no pace, with keys': { ...oneWorker, hasKeys: true, ...flooded },
  'one worker, ten times too many calls': { ...oneWorker, perMinute: 600, ...flooded },
  'four workers, ten times too many calls': { ...fourWorkers, perMinute: 960, ...flooded },
  'four workers, varied calls, no pace': { server: () => queue(4, between(1, 4)), capacity: 1.6, ...flooded },
  'one worker, a gateway of 5 s': { ...oneWorker, perMinute: 100, gatewayS: 5, ...flooded },
  'four workers, a gateway of 10 s': { ...fourWorkers, perMinute: 300, gatewayS: 10, ...flooded },
  'four workers, a gateway of 10 s, no pace': { ...fourWorkers, gatewayS: 10, ...flooded },
  'four quick workers, a gateway of 2 s, no pace': {
    server: () => queue(4, 0.4),
    capacity: 10,
    gatewayS: 2,
    ...flooded,
  },
  'four workers of 8 s, 60 a minute': {
    server: () => queue(4, 8),
    capacity: 0.5,
    perMinute: 60,
    ...flooded,
    maxLost: 0.05,
  },
  'one worker of 5 s, 30 a minute': { server: () => queue(1, 5), capacity: 0.2, perMinute: 30, ...flooded },
  'one worker of 5 s, and a few calls that hang': {
    server: () => mixed(0.03, hangs, queue(1, 5)),
    capacity: 0.2,
    perMinute: 30,
    ...flooded,
    maxLost: 0.12,
  },
  'one worker, no pace, only retries': { ...oneWorker, ...retried, ...flooded },
  'four workers, 300 a minute, only retries': { ...fourWorkers, perMinute: 300, ...retried, ...paced },
  'four workers, a gateway of 10 s, only retries': { ...fourWorkers, gatewayS: 10, ...retried, ...flooded },
  'one worker, a gateway of 5 s, only retries': { ...oneWorker, perMinute: 100, gatewayS: 5, ...retried, ...flooded },
  'one worker of 5 s, 30 a minute, only retries': {
    server: () => queue(1, 5),
    capacity: 0.2,
    perMinute: 30,
    ...retried,
    ...flooded,
  },
  'one shared processor, 4 slots': { ...oneProcessor, slots: 4 },
  'one shared processor, only retries': { ...oneProcessor, ...retried },
  // The first burst is up to eight minutes of work.
  'one worker of 5 s, no pace': { server: () => queue(1, 5), capacity: 0.2, ...flooded, fromS: 720, seconds: 1200 },
};

/** Cloudflare gives up with a 524, and Heroku with a 503. */
export const gatewayCases: Record<string, SlowCase> = Object.fromEntries(
  [524, 503].flatMap((gatewayStatus) => {
    const gateway = { gatewayStatus, ...flooded };
    const quick = { server: () => queue(4, 0.4), capacity: 10, fromS: 60, seconds: 120 };
    return [
      [`${gatewayStatus} after 2 s of 3`, { ...gateway, ...quick, gatewayS: 2, timeoutS: 3 }],
      [`${gatewayStatus} after 10 s of 15`, { ...gateway, ...fourWorkers, gatewayS: 10, seconds: 300 }],
    ];
  }),
);

/**
 * The first burst of three replicas outlasts the early probes, and a probe that gets a 524 holds its job. So the next probe waits
 * for up to 90 s. "Slow APIs" in docs/internals/targets.md states this figure.
 */
export function withStatedLimit(slow: SlowCase, replicas: number): SlowCase {
  return slow === gatewayCases['524 after 10 s of 15'] && replicas === 3 ? { ...slow, leastUsed: 0.7 } : slow;
}

/** Each is slow from 120 s to 240 s. */
export const passingCases: Record<string, Scenario> = {
  'one worker': {
    server: () =>
      queue(
        1,
        period(
          120,
          240,
          () => 1,
          () => 0.1,
        ),
      ),
    perMinute: 100,
  },
  'four workers': {
    server: () =>
      queue(
        4,
        period(
          120,
          240,
          () => 2.5,
          () => 0.2,
        ),
      ),
    perMinute: 300,
  },
  'four workers, and later many': { server: () => period(120, 240, queue(4, 2.5), () => 2.5), perMinute: 300 },
};

/** The same, but calls time out before the rule can act. */
export const suddenCases: Record<string, Scenario> = {
  'four workers, no pace': { server: () => period(120, 240, queue(4, 2.5), () => 1) },
  'calls of 8 s that all hang': { server: () => period(120, 240, hangs, () => 8), hasKeys: true },
  'quick calls that all hang': { server: () => period(120, 240, hangs, () => 0.5), perMinute: 300, hasKeys: true },
};

/** A healthy API whose calls hang for a time, from its fifth second on. A gateway turns that into 504s. */
export function faultCases(timeoutS: number): Record<string, Scenario> {
  const fault = (forS: number): Scenario => ({
    server: () => period(5, 5 + forS, hangs, between(0.1, 0.7)),
    hasKeys: true,
    timeoutS,
    // The probe that finds the API back can be late.
    seconds: 25 + 1.5 * forS,
  });
  return {
    'a hang': fault(Math.max(10, 2.5 * timeoutS)),
    '504s after 1 s, for 3 s': { ...fault(3), gatewayS: 1 },
    '504s after 2 s, for 3 s': { ...fault(3), gatewayS: 2 },
  };
}

/** A healthy API with keys, whose calls take 1 to 4.5 s, is away from 20 s to 50 s. */
export const restartCases: Record<string, Scenario> = Object.fromEntries(
  Object.entries({
    '503s after 5 s': { gatewayS: 5, gatewayStatus: 503 },
    '504s after 5 s': { gatewayS: 5, gatewayStatus: 504 },
    '524s after 10 s': { gatewayS: 10, gatewayStatus: 524 },
    'a hang': {},
  }).map(([name, gateway]) => [
    name,
    { server: () => period(20, 50, hangs, between(1, 4.5)), hasKeys: true, seconds: 110, ...gateway },
  ]),
);

/** An API without keys, under a `max_in_flight` of 8, at once needs 20 s for each call. */
export const suddenlySlow: Scenario = { server: () => period(0, 10, () => 0.5, queue(1, 20)), slots: 8, seconds: 120 };

/**
 * The first burst times out, and the search begins at an empty queue, in the ramp after that outage. Each seed draws when it
 * begins, and how far the ramp has come in its first round: by the lengths of the calls, and the delays of the claims.
 */
export const afterFirstBurst: SlowCase = {
  server: () => queue(2, between(0.9, 1.1)),
  claimsWithinMs: 50,
  capacity: 2,
  perMinute: 6000,
  seconds: 150,
  ...paced,
};

/** A second batch comes when only the retries of the jobs that hang are left. */
export function hangingCases(timeoutS: number): Record<string, Scenario> {
  const after = (count: number, hangsAt: (nth: number) => boolean, callS = 0.02): Scenario => {
    const atS = (callS * count) / 32 + 2.5 * timeoutS;
    const batches = [
      { atS: 0, count },
      { atS, count: 20 },
    ];
    const hangs = (nth: number) => nth < count && hangsAt(nth);
    return { server: () => () => callS, hasKeys: true, timeoutS, batches, hangsAt: hangs, seconds: atS + timeoutS };
  };
  return {
    '8 of 200': after(200, (nth) => nth % 25 === 10),
    'the last 4 of 200': after(200, (nth) => nth >= 196),
    'the last 8 of 200': after(200, (nth) => nth >= 192),
    'the last 8 of 200, without keys': { ...after(200, (nth) => nth >= 192), hasKeys: false },
    'a whole first batch of 6': after(6, () => true),
    '3 of 30, among calls of 0.4 of the timeout': after(30, (nth) => nth % 10 === 5, 0.4 * timeoutS),
  };
}

export const neverLimited: Record<string, Scenario['server']> = {
  'quick calls': () => between(0.5, 3),
  'calls of 5 s': () => between(4.5, 5.5),
  'calls of 14 s': () => () => 14,
  '5 % that hang among quick calls': () => mixed(0.05, hangs, between(0.1, 0.3)),
  '5 % that hang among calls of 8 s': () => mixed(0.05, hangs, () => 8),
};

/** No call times out, so under `"auto"` these are never limited either. */
export const longByNature: Record<string, Scenario['server']> = {
  'calls of 1 to 14 s': () => between(1, 14),
  'calls of 7 to 14 s': () => between(7, 14),
  'quick calls, and later calls of 8 s': () =>
    period(
      0,
      120,
      () => 0.5,
      () => 8,
    ),
  'quick calls, and later calls of 13 s': () =>
    period(
      0,
      120,
      () => 0.5,
      () => 13,
    ),
  'two kinds of call': () =>
    mixed(
      0.5,
      () => 10,
      () => 0.5,
    ),
  'two kinds of call, few quick': () =>
    mixed(
      0.9,
      () => 10,
      () => 0.5,
    ),
  'batches that add 0.1 s a call': () => batching(2, 0.1),
  'batches that add 0.08 s to 6 s': () => batching(6, 0.08),
};
