/**
 * Decides how long to wait before a call is repeated. It follows Retry-After. Without it, the wait grows with each failure and
 * has full jitter, so that clients do not return at the same time.
 */
import { systemClock } from '../../system/clock.ts';

/** The first wait without Retry-After, in milliseconds. */
const baseMs = 250;
/** The longest wait without Retry-After, in milliseconds. */
const capMs = 8_000;

/** The time before attempt `failures + 1`, in milliseconds. */
export function waitMs(failures: number, retryAfterMs: number | undefined): number {
  const backoffMs = Math.random() * Math.min(capMs, baseMs * 2 ** Math.min(failures, 10));
  return Math.max(retryAfterMs ?? 0, backoffMs);
}

/** Retry-After as seconds or an HTTP date (RFC 9110, section 10.2.3), in milliseconds. undefined: missing or invalid. */
export function retryAfterMs(header: string | null): number | undefined {
  if (header === null) return undefined;
  if (/^\d{1,9}$/.test(header)) return Number(header) * 1000;
  const at = Date.parse(header);
  return Number.isNaN(at) ? undefined : Math.max(0, at - systemClock.wallMs());
}

/** Waits; rejects with the signal's reason as soon as it aborts. */
export async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  await systemClock.sleep(ms, signal);
  signal?.throwIfAborted();
}
