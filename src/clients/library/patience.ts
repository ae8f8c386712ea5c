/**
 * Decides how long to try again while the service does not respond, for example during a restart. A permanent error is
 * thrown at once.
 */
import { systemClock } from '../../system/clock.ts';
import { SluiceConnectionError, SluiceError } from './errors.ts';
import { pause, waitMs } from './retries.ts';

export type Outage = SluiceError | SluiceConnectionError;

export interface PatienceOptions {
  /** Default: 5 minutes. */
  readonly patienceMs?: number | undefined;
  /** Called once when the service stops responding. */
  readonly onOutage?: ((error: Outage) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export const usualPatienceMs = 300_000;
/** The length of one long poll. Usual proxies wait 15 to 60 s for a response. */
export const longPollSeconds = 10;

export class Patience {
  readonly #options: PatienceOptions;
  #failures = 0;
  #sinceMs = 0;

  constructor(options: PatienceOptions) {
    this.#options = options;
  }

  /** The service has responded, so the time starts again. */
  restored(): void {
    this.#failures = 0;
  }

  /** Waits until the next attempt. Throws the error if waiting cannot help, or if the outage has lasted too long. */
  async wait(error: unknown): Promise<void> {
    const { signal, onOutage, patienceMs = usualPatienceMs } = this.#options;
    signal?.throwIfAborted();
    if (!isOutage(error)) throw error;
    const nowMs = systemClock.monotonicMs();
    if (this.#failures === 0) {
      this.#sinceMs = nowMs;
      if (patienceMs > 0) onOutage?.(error);
    }
    this.#failures += 1;
    const ms = waitMs(this.#failures, error instanceof SluiceError ? error.retryAfterMs : undefined);
    if (nowMs + ms - this.#sinceMs > patienceMs) throw error;
    await pause(ms, signal);
  }
}

/** Repeats a call that is safe to repeat while the service does not respond. */
export async function patiently<T>(call: () => Promise<T>, options: PatienceOptions): Promise<T> {
  const patience = new Patience(options);
  for (;;) {
    try {
      return await call();
    } catch (error) {
      await patience.wait(error);
    }
  }
}

function isOutage(error: unknown): error is Outage {
  if (error instanceof SluiceConnectionError) return true;
  return error instanceof SluiceError && (error.status === 429 || error.status >= 500);
}
