/** Where an even pace has lost quota, by the server's log alone. Each gap between two accepted calls should last `per / limit`. */
import type { LoggedCall } from '../../test/system/real/limiter.ts';
import { spread } from '../figures.ts';
import type { Quota } from './servers.ts';

/** As shares of the whole quota. */
export interface LostQuota {
  /** Gaps with a refused call, beyond the usual gap. */
  readonly cooldowns: number;
  /** The usual gap, beyond what the quota needs. */
  readonly margin: number;
  /** The other gaps, beyond the usual one. */
  readonly lateStarts: number;
}

/** The usual gap is the median of so many. The margin changes more slowly. */
const gapsPerSample = 40;

export function lostQuotaOf(log: readonly LoggedCall[], { limit, per }: Quota): LostQuota {
  const calls = log.toSorted((a, b) => a.atMs - b.atMs);
  const accepted = calls.flatMap(({ status, atMs }, at) => (status === 200 ? { atMs, at } : []));
  const gaps = accepted.slice(1).map((call, nth) => ({
    ms: call.atMs - accepted[nth]!.atMs,
    hasRefusal: call.at - accepted[nth]!.at > 1,
  }));
  const wholeMs = accepted.at(-1)!.atMs - accepted[0]!.atMs;
  const lost = { cooldowns: 0, margin: 0, lateStarts: 0 };
  for (let from = 0; from < gaps.length; from += gapsPerSample) {
    const sample = gaps.slice(from, from + gapsPerSample);
    const usualMs = spread(sample.map(({ ms }) => ms)).median;
    for (const { ms, hasRefusal } of sample) {
      lost.margin += (usualMs - (1000 * per) / limit) / wholeMs;
      lost[hasRefusal ? 'cooldowns' : 'lateStarts'] += (ms - usualMs) / wholeMs;
    }
  }
  return lost;
}
