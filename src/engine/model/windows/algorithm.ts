/**
 * The interface of a rate limit algorithm. `rate-window.ts` calls it, and has the rules that all algorithms share.
 *
 * An admission charges a call's cost to the window, and the call must then leave within its permit. To *roll* a window
 * is to drop the charges that are too old to count.
 *
 * Times are microseconds since 1970 on the database's clock. Real calls are counted in the database, by the same
 * algorithms in `sql/windows/window-*.sql`. Tests check that the two agree.
 */
import type { z } from 'zod';

export const usPerMs = 1_000;
export const usPerSecond = 1_000_000;

/** What every algorithm needs to know of a rate limit. An algorithm's own fields come on top. */
export interface PeriodRule {
  /** null: no limit on starts. */
  readonly limit: number | null;
  /** Seconds. */
  readonly per: number;
  readonly slack_ms: number;
}

/** The counting state in a row of `rate_windows`. */
export interface WindowState {
  readonly algorithm: string;
  /** sliding_window: the length of one slot of `ring`, and how long an admission counts. */
  readonly widthUs: number;
  readonly horizonUs: number;
  /** sliding_window: the cost that was admitted in slot n is at index n mod length. Only slots from tail to head count. */
  readonly ring: readonly number[];
  readonly head: number;
  readonly tail: number;
  /** The cost that counts now. */
  readonly used: number;
  /**
   * fixed_window: when the window opened, null while none is open. token_bucket: when `level` was true. sliding_window: when
   * the ring was built.
   */
  readonly anchorUs: number | null;
  /** token_bucket: the number of tokens at `anchorUs`. */
  readonly level: number;
}

/** Methods get a rolled state, except for `roll`. */
export interface WindowAlgorithm<Rule extends PeriodRule = PeriodRule> {
  /** Fields of a rate limit that only this algorithm has. */
  readonly fields: z.ZodRawShape;
  /** The field of a rate limit that gives its period. Required if there is a limit on starts. */
  readonly periodField: string;
  /** Fields that follow from others and are stored with them. */
  complete?(rule: Rule): Partial<Rule>;
  /** The most that the window admits. */
  capacity(rule: Rule & { readonly limit: number }): number;
  /** The most starts in any interval of one period, wherever it lies. */
  bound(rule: Rule & { readonly limit: number }, permitMs: number): number;
  /** The state at `nowUs`, without what no longer counts. */
  roll(state: WindowState, rule: Rule, nowUs: number): WindowState;
  /** Adds a charge, made at `nowUs` with a permit of `permitMs`. */
  add(state: WindowState, rule: Rule, nowUs: number, permitMs: number, cost: number): WindowState;
  /** When a window that has room lets a call start. Default: at `nowUs`. */
  startsUs?(rule: Rule, nowUs: number): number;
  /** The end of the window that admits a call at `nowUs`. No permit lasts beyond it. null: the window has no end. */
  endsUs(state: WindowState, rule: Rule, nowUs: number): number | null;
  /**
   * The earliest time by which a window without enough room can admit a total cost of `need`. `need` may exceed the
   * capacity. `callMs` is the usual time from an admission to its response, if it is known.
   */
  freesUs(
    state: WindowState,
    rule: Rule & { readonly limit: number },
    nowUs: number,
    need: number,
    callMs?: number | null,
  ): number;
  /** When the open window began, for algorithms whose windows open at an admission. */
  startedUs?(state: WindowState): number | null;
}
