/**
 * Decides how long to wait before a call is repeated. It follows Retry-After. Without it, the wait grows with each failure and
 * has full jitter, so that clients do not return at the same time.
 */
import { systemClock } from '../../system/clock.ts';

/** The first wait without Retry-After, in milliseconds. */
const baseMs = 250;
/** The longest wait without Retry-After, in milliseconds. */
const capMs = 8_000;
/** 31 days, the longest period of a quota. A number that is further from now is no time. */
const nearMs = 31 * 86_400_000;

/** The time before attempt `failures + 1`, in milliseconds. */
export function waitMs(failures: number, retryAfterMs: number | undefined): number {
  const backoffMs = Math.random() * Math.min(capMs, baseMs * 2 ** Math.min(failures, 10));
  return Math.max(retryAfterMs ?? 0, backoffMs);
}

/**
 * Retry-After in milliseconds. It can be seconds, an HTTP date (RFC 9110, section 10.2.3), or a time since 1970 in
 * seconds or milliseconds. undefined: missing or invalid.
 */
export function retryAfterMs(header: string | null): number | undefined {
  if (header === null) return undefined;
  if (/^\d{1,9}$/.test(header)) return Number(header) * 1000;
  if (/^(?:\d{10}|\d{13})$/.test(header)) {
    const aheadMs = Number(header.padEnd(13, '0')) - systemClock.wallMs();
    return Math.abs(aheadMs) <= nearMs ? Math.max(0, aheadMs) : undefined;
  }
  const at = Date.parse(header);
  return Number.isNaN(at) ? undefined : Math.max(0, at - systemClock.wallMs());
}

/** Waits; rejects with the signal's reason as soon as it aborts. */
export async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  await systemClock.sleep(ms, signal);
  signal?.throwIfAborted();
}
