/** The simulation's own count of what started under one definition of a limit. It knows the guarantee, not the SQL. */
import { capacityOf, type Limit } from './scenario.ts';

export interface Entry {
  readonly atUs: number;
  /** The latest time at which the call can arrive at the upstream. */
  arrivesByUs: number;
  /** Changes when a response reports the cost, or a permit was not used. */
  cost: number;
  readonly estimate: number;
  /** The part of an estimate that a response gave back. */
  refund?: { readonly atUs: number; readonly cost: number };
}

const hourUs = 3_600_000_000;

export class Ledger {
  readonly limit: Limit;
  readonly #earlier: Ledger | undefined;
  readonly #windows = new Map<string, Entry[]>();

  /** @param earlier of the definition that this one replaces */
  constructor(limit: Limit, earlier: Ledger | undefined) {
    this.limit = limit;
    this.#earlier = earlier;
  }

  /** Also under earlier definitions. */
  #allIn(window: string): Entry[] {
    return [...(this.#earlier === undefined ? [] : this.#earlier.#allIn(window)), ...(this.#windows.get(window) ?? [])];
  }

  /** Returns whether the limit still holds. */
  add(window: string, entry: Entry): boolean {
    const entries = [...(this.#windows.get(window) ?? []), entry];
    this.#windows.set(window, entries);
    const { limit, per, algorithm } = this.limit;
    if (!limit) return limit === null;
    const periodUs = per * 1e6;
    const since = (us: number) => entries.reduce((sum, { atUs, cost }) => sum + (atUs >= us ? cost : 0), 0);
    // A bucket gets a refund when the response arrives, even if it has been full since the charge.
    const lateRefunds = (us: number) =>
      this.#allIn(window).reduce(
        (sum, { atUs, refund }) => sum + (atUs < us && refund && refund.atUs >= us ? refund.cost : 0),
        0,
      );
    switch (algorithm) {
      case 'sliding_window':
        // This call can arrive at once, and the earlier ones as late as possible.
        return (
          entries.reduce((sum, { arrivesByUs, cost }) => sum + (arrivesByUs >= entry.atUs - periodUs ? cost : 0), 0) <=
          limit
        );
      case 'calendar_window':
        return since(entry.atUs - (entry.atUs % hourUs)) <= limit;
      case 'token_bucket':
        return entries.every(
          ({ atUs }) =>
            since(atUs) - lateRefunds(atUs) <= capacityOf(this.limit) + (limit * (entry.atUs - atUs + 1000)) / periodUs,
        );
      case 'fixed_window':
        // After a change, the window may have opened at any time. An interval then touches two windows. Reported
        // costs may have taken the earlier one over the limit.
        if (this.#earlier !== undefined) {
          const recent = entries.filter(({ atUs }) => atUs > entry.atUs - periodUs);
          return recent.reduce((sum, { cost, estimate }) => sum + Math.min(cost, estimate), 0) <= 2 * limit;
        }
        return since(entries.reduce((opened, { atUs }) => (atUs >= opened + periodUs ? atUs : opened), 0)) <= limit;
    }
  }
}
