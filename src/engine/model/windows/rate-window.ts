/**
 * Computes how much room a rate limit has left, and when it has more. Pure. This file has the list of algorithms and
 * the rules that they share. Each algorithm has its own file in this folder.
 *
 * An admission charges a call's cost to the window, and the call must then leave within its permit. algorithm.ts says
 * what it means to roll a window.
 *
 * Times are microseconds since 1970 on the database's clock. Real calls are counted in the database
 * (`sql/windows/window.sql`), and tests check that the two agree.
 */
import type { z } from 'zod';
import { type PeriodRule, usPerMs, type WindowAlgorithm, type WindowState } from './algorithm.ts';
import { calendarWindow } from './calendar-window.ts';
import { fixedWindow } from './fixed-window.ts';
import { slidingWindow } from './sliding-window.ts';
import { tokenBucket } from './token-bucket.ts';

export type { WindowState } from './algorithm.ts';

const algorithms = {
  sliding_window: slidingWindow,
  fixed_window: fixedWindow,
  token_bucket: tokenBucket,
  calendar_window: calendarWindow,
};

/** Fields of a rate limit that one algorithm has. */
export const algorithmFields = { ...tokenBucket.fields, ...calendarWindow.fields };

export type AlgorithmName = keyof typeof algorithms;
export const algorithmNames = Object.keys(algorithms) as [AlgorithmName, ...AlgorithmName[]];

/** The part of a rate limit that its windows depend on. */
export type WindowRule = PeriodRule &
  Partial<z.output<z.ZodObject<typeof algorithmFields>>> & { readonly algorithm: AlgorithmName };

/** The minimum lifetime of a permit. */
export const permitMs = 40;

/** Stands for "no limit on starts" where a number is needed; the same in SQL. */
export const unlimitedRoom = 2_147_483_647;

type Limited = WindowRule & { readonly limit: number };

export function algorithmOf({ algorithm }: WindowRule): WindowAlgorithm<WindowRule> {
  return algorithms[algorithm];
}

/** The field that a rate limit with this algorithm needs if it limits starts. */
export function periodFieldOf(algorithm: AlgorithmName): string {
  return algorithms[algorithm].periodField;
}

/**
 * The fields of other algorithms, such as `calendar` for a token bucket. Fields with a default are left out, because
 * every stored definition has them.
 */
export function foreignFieldsOf(algorithm: AlgorithmName): string[] {
  const fields: Record<string, z.ZodType> = algorithmFields;
  return Object.keys(fields).filter(
    (name) => !(name in algorithms[algorithm].fields) && fields[name]!.safeParse(undefined).data === undefined,
  );
}

/** The rule as it is stored, with the fields that follow from others. */
export function completeRule<Rule extends WindowRule>(rule: Rule): Rule {
  return { ...rule, ...algorithmOf(rule).complete?.(rule) };
}

/** The most that the window admits. null: it has no limit, or the limit is 0 and only pauses. */
export function windowCapacity(rule: WindowRule): number | null {
  return rule.limit === null || rule.limit === 0 ? null : algorithmOf(rule).capacity(rule as Limited);
}

/** The most starts in any interval of one period, wherever it lies. null: no limit on starts. */
export function windowBound(rule: WindowRule, validMs: number): number | null {
  return rule.limit === null ? null : algorithmOf(rule).bound(rule as Limited, validMs);
}

/** A window that has admitted nothing. */
export function emptyWindow(rule: WindowRule, nowUs: number): WindowState {
  const { algorithm } = rule;
  const blank = { algorithm, widthUs: 0, horizonUs: 0, ring: [], head: 0, tail: 0, used: 0, anchorUs: null, level: 0 };
  return algorithmOf(rule).roll(blank, rule, nowUs);
}

/** The window at `nowUs`: without what no longer counts, and under `rule` if that has changed. */
export function rollWindow(state: WindowState, rule: WindowRule, nowUs: number): WindowState {
  if (state.algorithm === rule.algorithm) return algorithmOf(rule).roll(state, rule, nowUs);
  // The limit has a new algorithm, so the used cost moves into an empty window of that algorithm. An interval that
  // spans the change has at most the old limit plus the new one.
  const fresh = emptyWindow(rule, nowUs);
  return state.used > 0 ? algorithmOf(rule).add(fresh, rule, nowUs, permitMs, state.used) : fresh;
}

/** The cost that a rolled window admits now. */
export function windowRoom(rolled: WindowState, rule: WindowRule): number {
  if (rule.limit === null) return unlimitedRoom;
  return Math.max(0, (windowCapacity(rule) ?? 0) - rolled.used);
}

/** When a window that has room lets a call start. */
export function windowStartsAtUs(rule: WindowRule, nowUs: number): number {
  return rule.limit === null ? nowUs : (algorithmOf(rule).startsUs?.(rule, nowUs) ?? nowUs);
}

/** When a rolled window admits `need`: `nowUs` if it does already, null if it never will. */
export function windowOpensAtUs(rolled: WindowState, rule: WindowRule, nowUs: number, need: number): number | null {
  if (windowRoom(rolled, rule) >= need) return windowStartsAtUs(rule, nowUs);
  const capacity = windowCapacity(rule);
  return capacity === null || capacity < need ? null : algorithmOf(rule).freesUs(rolled, rule as Limited, nowUs, need);
}

/**
 * The earliest time by which a rolled window can admit a total cost of `need`, which may exceed its capacity.
 * @param callMs the usual time from an admission to its response; null: unknown
 */
export function windowLetsThroughAtUs(
  rolled: WindowState,
  rule: WindowRule,
  nowUs: number,
  need: number,
  callMs: number | null = null,
): number | null {
  const startsUs = windowStartsAtUs(rule, nowUs);
  // A calendar window starts no call just before its end. Its remaining room is then lost, so ask the next window.
  if (startsUs > nowUs) return windowLetsThroughAtUs(rollWindow(rolled, rule, startsUs), rule, startsUs, need, callMs);
  if (windowRoom(rolled, rule) >= need) return nowUs;
  return windowCapacity(rule) === null ? null : algorithmOf(rule).freesUs(rolled, rule as Limited, nowUs, need, callMs);
}

/** When an open window began; null for algorithms whose windows do not open at an admission. */
export function windowStartedAtUs(rolled: WindowState, rule: WindowRule): number | null {
  return algorithmOf(rule).startedUs?.(rolled) ?? null;
}

/**
 * How long an admission at `nowUs` may wait for its start. Half a period at most, so that a distant worker costs only a
 * part of the quota. null: no limit on starts, so no permit is needed.
 * @param wantedMs the time from the claim to the start of the call
 */
export function windowPermitMs(rolled: WindowState, rule: WindowRule, nowUs: number, wantedMs = 0): number | null {
  if (rule.limit === null) return null;
  const endsUs = algorithmOf(rule).endsUs(rolled, rule, nowUs) ?? Number.POSITIVE_INFINITY;
  return Math.min(
    // A hundredth of the period, between 40 ms and a second, or longer if the worker needs it.
    Math.max(permitMs, Math.min(rule.per * 10, 1_000), wantedMs),
    rule.per * 500,
    (endsUs - nowUs) / usPerMs,
  );
}
