/**
 * Runs a live call once the rate limits have admitted it.
 *
 * A claim returns the call's ticket as if it were a job, but without a request. `live/tickets.ts` has the request, and
 * makes the call. This class supplies the permit that says when the call may leave, and passes the outcome on to be
 * written. `job-runner.ts` does the same for jobs.
 */
import type { Tickets } from '../io/live/tickets.ts';
import type { ClaimedCall } from './claimed-calls.ts';
import type { Outcomes } from './outcomes.ts';

export interface LiveRunnerParts {
  readonly tickets: Tickets;
  readonly outcomes: Outcomes;
}

export class LiveRunner {
  readonly #parts: LiveRunnerParts;

  constructor(parts: LiveRunnerParts) {
    this.#parts = parts;
  }

  async run(call: ClaimedCall): Promise<void> {
    const { tickets, outcomes } = this.#parts;
    const { job, upstream, permit } = call;
    call.state = permit.isBooked ? { is: 'booked', mark: null } : { is: 'calling' };
    tickets.admitted(job, permit);
    const untilStart = async () => {
      const starts = await permit.untilStart();
      if (starts) call.state = { is: 'calling' };
      return starts;
    };
    const row = await tickets.attempt(job, upstream, {
      startedAtMs: permit.claimedAtMs,
      mayStillSend: () => permit.maySend(),
      signal: permit,
      booking: permit.isBooked ? { waitMs: permit.bookedWaitMs, untilStart } : undefined,
    });
    tickets.ended(outcomes.ended(call, row));
  }
}
