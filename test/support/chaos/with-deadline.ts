/**
 * A signal that aborts with `signal`, or after `ms`. Node 20 collects an `AbortSignal.timeout()` that only `AbortSignal.any()`
 * refers to, and the deadline then never comes. A timer keeps this one alive.
 */
export function withDeadline(signal: AbortSignal, ms: number): AbortSignal {
  const deadline = new AbortController();
  setTimeout(() => deadline.abort(), ms).unref();
  return AbortSignal.any([signal, deadline.signal]);
}
