/** The baseline: a script with Bottleneck that knows the quota, with the best of several values of `minTime`. */

import { request } from 'undici';
import { systemClock as clock } from '../../src/system/clock.ts';
import type { Scope } from '../../test/support/scope.ts';
import { Bottleneck } from '../../tools/exports/bottleneck.ts';
import type { Server } from './servers.ts';
import { rateOf, refusedPart, sum, type Trace, traceOf } from './trace.ts';

export interface Baseline {
  readonly minTime: number;
  readonly trace: Trace;
  /** It made fewer calls than `minTime` allows, so a comparison with it flatters Sluice. */
  readonly starved: boolean;
}

/** Multiples of the gap between calls at exactly the quota. */
export const defaultGaps = [1, 1.02, 1.06, 1.1, 1.2, 1.4];
/** Enough that Bottleneck always has a call waiting. */
const callers = 16;

/** Tries all values at once, each against its own server. The best comes first. */
export async function tryBottleneck(
  scope: Scope,
  server: Server,
  seconds: number,
  gaps: readonly number[],
): Promise<Baseline[]> {
  const minTimes = gaps.map((gap) => Math.round((gap * 1000) / server.perSecond));
  // With `maxConcurrent`, the best script may need no gap at all.
  if (server.stated.max_in_flight !== undefined) minTimes.splice(-1, 1, 0);
  // A limit on concurrency loses the time between a response and the next call, also on a quiet machine.
  const leastPart = server.stated.max_in_flight === undefined ? 0.95 : 0.85;
  const limiters = [];
  for (const _ of minTimes) limiters.push(await server.start(scope));
  const tries = await Promise.all(
    limiters.map(async ({ url, stop }, i) => {
      const minTime = minTimes[i]!;
      await callFor(seconds, url, new Bottleneck({ minTime, maxConcurrent: server.stated.max_in_flight ?? null }));
      const trace = traceOf(await stop(), seconds);
      const possible = seconds * Math.min(server.perSecond, 1000 / minTime);
      return { minTime, trace, starved: sum(trace.accepted) + sum(trace.refused) < leastPart * possible };
    }),
  );
  const excess = ({ trace }: Baseline) => Math.max(0, refusedPart(trace) - 0.02);
  return tries.sort((a, b) => excess(a) - excess(b) || rateOf(b.trace) - rateOf(a.trace));
}

async function callFor(seconds: number, url: string, bottleneck: Bottleneck): Promise<void> {
  const endMs = clock.monotonicMs() + seconds * 1000;
  let number = 0;
  const call = async () => (await request(`${url}/calls/${number++}`, { method: 'POST' })).body.dump();
  const caller = async () => {
    while (clock.monotonicMs() < endMs) await bottleneck.schedule(call);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}
