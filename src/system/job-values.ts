/** The values that describe a job and its calls. The engine's model and the tables both use them, and neither imports the other. */

export const jobStates = [
  'scheduled',
  'ready',
  'running',
  'succeeded',
  'failed',
  'held',
  'cancelled',
  'expired',
] as const;
export type JobState = (typeof jobStates)[number];

/** The reasons that hold a job before its call. They say nothing about an earlier call. */
export const holdsBeforeCall: readonly string[] = [
  'unknown_account',
  'missing_secret',
  'tenant_not_allowed',
  'unfit_body',
];

export const methods = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'] as const;
export type Method = (typeof methods)[number];

export type OutcomeClass = 'success' | 'rejected' | 'throttled' | 'error' | 'timeout' | 'not_sent' | 'unknown';

/**
 * With these, a gateway gives up waiting while the server may work on. 524 is Cloudflare's. A 408 should mean that the request
 * never arrived whole (RFC 9110, 15.5.9), but timeout middleware also sends it while the handler goes on.
 * In SQL: `fn.is_gateway_timeout`.
 */
export const gatewayTimeouts: readonly number[] = [408, 504, 524];

export function isGatewayTimeout(status: number | null): boolean {
  return status !== null && gatewayTimeouts.includes(status);
}

/** A 5xx, or a 408, which counts as a 504. Such an error can follow the API's work. In SQL: `fn.is_server_failure`. */
export function isServerFailure(status: number): boolean {
  return status >= 500 || status === 408;
}
