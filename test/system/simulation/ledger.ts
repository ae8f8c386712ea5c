/** The simulation's own count of what started under one definition of a limit. It knows the guarantee, not the SQL. */
import { capacityOf, type Limit } from './scenario.ts';

export interface Entry {
  readonly claimedUs: number;
  /** The earliest time at which the call can leave. A later claim can give an earlier time. */
  readonly atUs: number;
  readonly permitEndsUs: number;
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
    const fitsWindow = (opensUs: number, lastsUs: number): boolean =>
      since(opensUs) <= limit && entry.permitEndsUs <= opensUs + lastsUs;
    switch (algorithm) {
      case 'sliding_window':
        // This call can arrive at once, and the earlier ones as late as possible.
        return (
          entries.reduce((sum, { arrivesByUs, cost }) => sum + (arrivesByUs >= entry.atUs - periodUs ? cost : 0), 0) <=
          limit
        );
      case 'calendar_window':
        return fitsWindow(entry.atUs - (entry.atUs % hourUs), hourUs);
      case 'token_bucket':
        return entries.every(
          (last) =>
            last.atUs < entry.atUs ||
            entries.every((first) => first.atUs > entry.atUs || this.#bucketHolds(window, first.atUs, last.atUs)),
        );
      case 'fixed_window':
        // After a change, the window may have opened at any time. An interval then touches two windows. Reported
        // costs may have taken the earlier one over the limit.
        if (this.#earlier !== undefined) {
          const recent = entries.filter(({ atUs }) => atUs > entry.atUs - periodUs);
          return recent.reduce((sum, { cost, estimate }) => sum + Math.min(cost, estimate), 0) <= 2 * limit;
        }
        return fitsWindow(
          entries.reduce((opened, { claimedUs }) => (claimedUs >= opened + periodUs ? claimedUs : opened), 0),
          periodUs,
        );
    }
  }

  #bucketHolds(window: string, fromUs: number, toUs: number): boolean {
    const within = this.#windows.get(window)!.filter(({ atUs }) => atUs >= fromUs && atUs <= toUs);
    const inflow = (this.limit.limit! * (toUs - fromUs + 1000)) / (this.limit.per * 1e6);
    const excess = within.reduce((sum, { cost }) => sum + cost, 0) - capacityOf(this.limit) - inflow;
    if (excess <= 0) return true;
    // A bucket gets a refund when the response arrives, even if it has been full since the charge.
    const firstClaimUs = Math.min(...within.map(({ claimedUs }) => claimedUs));
    return (
      excess <=
      this.#allIn(window).reduce(
        (sum, { atUs, refund }) => sum + (atUs < fromUs && refund && refund.atUs >= firstClaimUs ? refund.cost : 0),
        0,
      )
    );
  }
}
