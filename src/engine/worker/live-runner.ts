/** Lets the caller of a claimed ticket make its live call (`live/tickets.ts`). */
import type { Database } from '../../db/database.ts';
import type { Clock } from '../../system/clock.ts';
import type { Logger } from '../../system/logger.ts';
import { reportSuccessHeaders } from '../live/success-headers.ts';
import type { Tickets } from '../live/tickets.ts';
import type { ClaimedCall } from './claimed-calls.ts';
import type { Outcomes } from './outcomes.ts';

export interface LiveRunnerParts {
  readonly database: Database;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly workerId: string;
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
    let isRunning = true;
    call.phase = permit.isBooked ? 'booked' : 'calling';
    tickets.admitted(job, permit);
    const untilStart = async () => {
      const starts = await permit.untilStart();
      if (starts) call.phase = 'calling';
      return starts;
    };
    const row = await tickets.attempt(job, upstream, {
      startedAtMs: permit.claimedAtMs,
      mayStillSend: () => permit.maySend(),
      signal: permit,
      booking: permit.isBooked ? { waitMs: permit.bookedWaitMs, untilStart } : undefined,
      onSuccessHeaders: (status) => void reportSuccessHeaders(this.#parts, job, status, () => isRunning),
    });
    isRunning = false;
    tickets.ended(outcomes.ended(call, row));
  }
}
