/**
 * Judges the quota by the upstream's own records. A pause of a process can crowd calls together that started within the limit.
 * So the limit counts as broken only if too many calls have certainly arrived within one period.
 */
import type { ArrivedRequest, RequestLog } from '../../testing/practice-api/request-log.ts';
import type { Freeze } from './freezes.ts';

export interface QuotaTerms {
  readonly limit: number;
  readonly periodMs: number;
  /** Of all replicas, on the upstream's clock. */
  readonly freezes: readonly Freeze[];
}

export interface Check {
  readonly holds: boolean;
  readonly what: string;
  readonly count: number;
  readonly of: string;
}

export function checkStarts(log: RequestLog, terms: QuotaTerms): Check {
  const { limit, periodMs } = terms;
  const read = log.maxStartsInAny(periodMs);
  const count = read <= limit ? read : maxCertainStarts(log.requests, terms);
  const holds = count <= limit;
  const note = holds && read > limit ? ` (${read} with the calls that a pause may have delayed)` : '';
  return { holds, what: `most starts in any ${periodMs} ms`, count, of: `of ${limit} allowed${note}` };
}

/** @param requests in the order of reading, in which the earliest times rise too */
function maxCertainStarts(requests: readonly ArrivedRequest[], { periodMs, freezes }: QuotaTerms): number {
  const earliest = requests.map(({ earliestMs, arrivedMs }) => earliestMs ?? arrivedMs);
  let max = 0;
  let first = 0;
  for (const [last, { arrivedMs }] of requests.entries()) {
    while (first < last && arrivedMs - earliest[first]! >= periodMs) first += 1;
    const late = freezes.filter(({ fromMs, untilMs }) => fromMs <= arrivedMs && untilMs >= earliest[first]!);
    max = Math.max(max, last - first + 1 - late.length);
  }
  return max;
}
