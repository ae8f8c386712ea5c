/**
 * Ends the calls whose deadline has passed or whose caller gave up. One periodic check replaces a timer and a listener
 * per call, because few calls need to be ended.
 */
import { type Clock, endOfTurn } from '../../../system/clock.ts';

/** The interval between checks. A deadline can fire this much late, but never early. */
const tickMs = 20;
/** A longer gap between two checks means that the process did not run, for example after Ctrl-Z. */
const stallMs = 1_000;
/** How long deadlines wait after such a gap. A long or compressed response needs many turns of the event loop. */
const catchUpMs = 1_000;

export interface WatchedCall {
  /** Ends the call if it is overdue or aborted. @param nowMs monotonic */
  check(nowMs: number): void;
}

export class CallWatch {
  readonly #clock: Clock;
  readonly #calls = new Set<WatchedCall>();
  #watching = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(call: WatchedCall): void {
    this.#calls.add(call);
    if (!this.#watching) void this.#watch();
  }

  delete(call: WatchedCall): void {
    this.#calls.delete(call);
  }

  checkAll(nowMs = this.#clock.monotonicMs()): void {
    for (const call of this.#calls) call.check(nowMs);
  }

  /** Runs only while there is something to watch, so that an idle process stays idle. */
  async #watch(): Promise<void> {
    this.#watching = true;
    let tickedAtMs = this.#clock.monotonicMs();
    let readUntilMs = tickedAtMs;
    let catchUpLeftMs = 0;
    while (this.#calls.size > 0) {
      await this.#clock.sleep(tickMs);
      const nowMs = this.#clock.monotonicMs();
      const gapMs = Math.max(tickMs, nowMs - tickedAtMs);
      tickedAtMs = nowMs;
      if (catchUpLeftMs > 0) catchUpLeftMs -= gapMs;
      else if (gapMs > stallMs) catchUpLeftMs = catchUpMs;
      // Node runs timers before it reads sockets, where a response may have waited since before its deadline.
      await endOfTurn();
      if (catchUpLeftMs <= 0) readUntilMs = nowMs;
      this.checkAll(readUntilMs);
    }
    this.#watching = false;
  }
}
