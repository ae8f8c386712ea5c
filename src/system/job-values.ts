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
export const holdsBeforeCall: readonly string[] = ['unknown_account', 'missing_secret'];

export const methods = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'] as const;
export type Method = (typeof methods)[number];

export type OutcomeClass = 'success' | 'rejected' | 'throttled' | 'error' | 'timeout' | 'not_sent' | 'unknown';
