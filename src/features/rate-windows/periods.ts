/** Sorts the calls of a limit into its periods, so that each period can be compared with the limit. Pure. */

import type { RateLimit } from '../../engine/model/definitions/definitions.ts';
import { usPerSecond } from '../../engine/model/windows/algorithm.ts';
import { boundaryUs } from '../../engine/model/windows/calendar-window.ts';
import { findFixedWindows } from './find-fixed-windows.ts';
import type { Span, StartGroup } from './read-starts.ts';

export interface Period extends Span, Omit<StartGroup, 'atUs' | 'coolsUntilUs'> {
  /** The upstream asked for a wait that reaches into this period. */
  readonly cooling: boolean;
}

/** The edges of `count` periods on the clock or in the calendar. The last period contains `atUs`. */
export function edgesUntil(rule: RateLimit, atUs: number, count: number): number[] {
  const perUs = rule.per * usPerSecond;
  return Array.from({ length: count + 1 }, (_, nth) => {
    const ahead = nth - count + 1;
    return rule.calendar === undefined ? (Math.floor(atUs / perUs) + ahead) * perUs : boundaryUs(rule, atUs, ahead);
  });
}

export function spansOf(edgesUs: readonly number[]): Span[] {
  return edgesUs.slice(1).map((toUs, at) => ({ fromUs: edgesUs[at]!, toUs }));
}

/** The fixed windows of these calls, and periods for the time without one. */
export function fixedSpans(rule: RateLimit, groups: readonly StartGroup[], { fromUs, toUs }: Span): Span[] {
  const perUs = rule.per * usPerSecond;
  const spans: Span[] = [];
  let endUs = fromUs;
  for (const openedUs of findFixedWindows(groups, perUs, rule.limit ?? Number.POSITIVE_INFINITY)) {
    for (; endUs + perUs <= openedUs; endUs += perUs) spans.push({ fromUs: endUs, toUs: endUs + perUs });
    endUs = openedUs + perUs;
    spans.push({ fromUs: openedUs, toUs: endUs });
  }
  for (; endUs < toUs; endUs += perUs) spans.push({ fromUs: endUs, toUs: endUs + perUs });
  return spans;
}

/** The part of the spans on one side of a change, with the calls of that side. Both are in the order of time. */
export function fillPeriods(spans: readonly Span[], groups: readonly StartGroup[], beforeChange: boolean): Period[] {
  let next = 0;
  let coolsUntilUs = 0;
  return spans.map((span, at) => {
    const sums = { starts: 0, underestimated: 0, throttles: 0 };
    const endUs = spans[at + 1]?.fromUs ?? Number.POSITIVE_INFINITY;
    // A call shows that an earlier wait is over, for example because a person has ended it.
    if (next < groups.length && groups[next]!.atUs < endUs) coolsUntilUs = 0;
    for (; next < groups.length && groups[next]!.atUs < endUs; next += 1) {
      const group = groups[next]!;
      sums.starts += group.starts;
      sums.underestimated += group.underestimated;
      sums.throttles += group.throttles;
      coolsUntilUs = Math.max(coolsUntilUs, group.coolsUntilUs ?? 0);
    }
    return { ...span, ...sums, beforeChange, cooling: coolsUntilUs > span.fromUs };
  });
}
