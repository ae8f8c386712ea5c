/** The starts of a limit in its last periods, from the recorded send times, with what they may be compared to. */

import type { Database } from '../../db/database.ts';
import { readClock } from '../../db/read-clock.ts';
import { readWindowSizes } from '../../engine/io/windows/account-sizes.ts';
import { readUpstreamPaces, type UpstreamPace } from '../../engine/io/windows/read-paces.ts';
import { longestPermitMs } from '../../engine/io/windows/read-rate-windows.ts';
import type { RateLimit } from '../../engine/model/definitions/definitions.ts';
import { usPerSecond } from '../../engine/model/windows/algorithm.ts';
import { boundaryUs } from '../../engine/model/windows/calendar-window.ts';
import { windowBound } from '../../engine/model/windows/rate-window.ts';
import { findFixedWindows } from './find-fixed-windows.ts';
import {
  affordableFrom,
  readActivity,
  readChangedUs,
  readStarts,
  type Span,
  type StartGroup,
  type StartsQuestion,
} from './read-starts.ts';
import { requireLimit } from './require-limit.ts';

export interface LimitHistory {
  /** With the size of this window. */
  readonly rule: RateLimit;
  readonly partitionKey: string | null;
  /** The most that one period may have; null: there is no such number. */
  readonly bound: number | null;
  readonly periods: readonly Period[];
  /** Earlier calls were too many to read. */
  readonly shortened: boolean;
  readonly pace: UpstreamPace | null;
}

export interface HistoryQuestion {
  readonly limit: string;
  /** null: the only window, or the busiest one. */
  readonly partitionKey: string | null;
  readonly periods: number;
}

/** The attempts that may be read for each period that is asked for. */
const usualBudget = 5_000;
/** How far to look back for the last call of an idle limit. */
const lookBackUs = 3_600 * usPerSecond;
/** The periods that are shown after that call. */
const idlePeriods = 2;

interface Period extends Span, Omit<StartGroup, 'atUs' | 'coolsUntilUs'> {
  /** The upstream asked for a wait that reaches into this period. */
  readonly cooling: boolean;
}

/** Throws ProblemError `not_found`. */
export async function readLimitHistory(
  database: Database,
  { limit: name, partitionKey: asked, periods: count }: HistoryQuestion,
  budget = usualBudget,
): Promise<LimitHistory> {
  const { definition: stored } = await requireLimit(database, name);
  const nowUs = await readClock(database);
  const about = { name, rule: stored, partitionKey: stored.by_partition ? asked : null };
  const affordable = async (fromUs: number, toUs: number): Promise<StartsQuestion> => ({
    ...about,
    fromUs: await affordableFrom(database, { fromUs, toUs }, budget * count),
    toUs,
  });
  const read = async (untilUs: number, partitionKey: string | null) => {
    const edgesUs = edgesUntil(stored, untilUs, count);
    const span = await affordable(edgesUs[0]!, Math.min(nowUs, edgesUs.at(-1)!));
    const key = stored.by_partition ? (partitionKey ?? (await readActivity(database, span))?.busiestKey ?? '') : null;
    return readPeriods(database, { ...span, partitionKey: key }, edgesUs);
  };
  const recent = await read(nowUs, asked);
  if (recent.shortened || recent.periods.some(({ starts }) => starts > 0)) return recent;
  const last = await readActivity(database, await affordable(nowUs - lookBackUs, nowUs));
  if (last === null) return recent;
  const idleUs = Math.min(idlePeriods, count - 1) * stored.per * usPerSecond;
  return read(Math.min(nowUs, last.lastUs + idleUs), last.busiestKey);
}

/** The edges of `count` periods on the clock or in the calendar. The last period contains `atUs`. */
function edgesUntil(rule: RateLimit, atUs: number, count: number): number[] {
  const perUs = rule.per * usPerSecond;
  return Array.from({ length: count + 1 }, (_, nth) => {
    const ahead = nth - count + 1;
    return rule.calendar === undefined ? (Math.floor(atUs / perUs) + ahead) * perUs : boundaryUs(rule, atUs, ahead);
  });
}

function spansOf(edgesUs: readonly number[]): Span[] {
  return edgesUs.slice(1).map((toUs, at) => ({ fromUs: edgesUs[at]!, toUs }));
}

/** The fixed windows of these calls, and periods for the time without one. */
function fixedSpans(rule: RateLimit, groups: readonly StartGroup[], { fromUs, toUs }: Span): Span[] {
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

/**
 * Sorts the calls into their periods, so that each period can be compared with the limit. It takes the spans and the calls on one
 * side of a change, both in the order of time.
 */
function fillPeriods(spans: readonly Span[], groups: readonly StartGroup[], beforeChange: boolean): Period[] {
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

async function readPeriods(database: Database, question: StartsQuestion, edgesUs: number[]): Promise<LimitHistory> {
  const { name, partitionKey, fromUs, toUs } = question;
  const [size] = await readWindowSizes(database, [{ limit: name, partitionKey: partitionKey ?? '' }]);
  const rule = { ...question.rule, ...size };
  const isFixed = rule.algorithm === 'fixed_window';
  const changedUs = await readChangedUs(database, name, partitionKey);
  const groups = await readStarts(database, question, changedUs, isFixed ? null : edgesUs);
  const before = groups.filter(({ beforeChange }) => beforeChange);
  const after = groups.filter(({ beforeChange }) => !beforeChange);
  // The period of a change is split, because the old limit has allowed its first calls.
  const splitUs = before.length === 0 ? fromUs : Math.max(fromUs, changedUs);
  const onClock = (startUs: number, endUs: number) =>
    spansOf(edgesUs)
      .map((span) => ({ fromUs: Math.max(span.fromUs, startUs), toUs: Math.min(span.toUs, endUs) }))
      .filter((span) => span.fromUs < span.toUs);
  const spans = isFixed
    ? fixedSpans(rule, after, { fromUs: splitUs, toUs })
    : onClock(splitUs, Number.POSITIVE_INFINITY);
  const paces = await readUpstreamPaces(database, rule.upstreams);
  return {
    rule,
    partitionKey: partitionKey || null,
    bound: await boundOf(database, name, rule),
    periods: [...fillPeriods(onClock(fromUs, splitUs), before, true), ...fillPeriods(spans, after, false)],
    shortened: fromUs > edgesUs[0]!,
    pace:
      paces
        .filter((pace) => pace.partition_key === null || partitionKey === null || pace.partition_key === partitionKey)
        .sort((a, b) => a.per_second - b.per_second)[0] ?? null,
  };
}

async function boundOf(database: Database, name: string, rule: RateLimit): Promise<number | null> {
  // Each process has a bucket of its own, and their number in the past is unknown.
  if (rule.scope === 'process') return null;
  if (rule.algorithm !== 'token_bucket' || rule.limit === 0) return rule.limit;
  return windowBound(rule, await longestPermitMs(database, name));
}
