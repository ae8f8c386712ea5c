/**
 * Knows the earliest time at which a request can have arrived. While a process stands still, requests wait in the operating
 * system, and the process then reads them all at once. So the time of reading is only the latest time of an arrival.
 */
import type { Server } from 'node:net';
import { type Clock, endOfTurn } from '../../system/clock.ts';

/** The pause between two checks. On a quiet machine, an arrival is known to about this precision. */
const checkEveryMs = 5;

export class BacklogWatch {
  /** The server has read every request that arrived before this monotonic time. */
  emptyAtMs: number;

  /** Create it before the server listens. It watches until `signal` aborts. */
  constructor(server: Server, clock: Clock, signal: AbortSignal) {
    this.emptyAtMs = clock.monotonicMs();
    void this.#watch(server, clock, signal);
  }

  async #watch(server: Server, clock: Clock, signal: AbortSignal): Promise<void> {
    let connections = 0;
    server.on('connection', () => {
      connections += 1;
    });
    while (!signal.aborted) {
      const sinceMs = clock.monotonicMs();
      const connectionsBefore = connections;
      // Between the ends of two turns, the event loop reads every socket that has data.
      await endOfTurn();
      await endOfTurn();
      // A new connection is read only in the next turn, and more connections can wait behind it.
      if (connections > connectionsBefore) continue;
      this.emptyAtMs = sinceMs;
      await clock.sleep(checkEveryMs, signal);
    }
  }
}
