/**
 * The keys and retry schedule of a callback. A callback is a job like any other. It is signed as in Standard Webhooks
 * (https://www.standardwebhooks.com), so that the receiver knows who sends it.
 */
import type { ClaimedJob } from './job.ts';

/** The environment variable with the secret that callbacks are signed with. */
export const callbackSecretName = 'SLUICE_CALLBACK_SECRET';

export const callbackEvents = ['ended', 'needs_action', 'ended_again'] as const;
export type CallbackEvent = (typeof callbackEvents)[number];

/** Where the callbacks of a batch go, and for which events. */
export interface Callback {
  readonly upstream: string;
  readonly path: string;
  readonly events: readonly CallbackEvent[];
}

export const callbackKeyPrefix = 'sluice-callback-';

/** With the pauses of `callbackDelayMs`, these attempts last 28 hours. */
export const callbackAttempts = 200;

/** The pause after a failed callback grows by a quarter each time, from half a second to ten minutes. */
export function callbackDelayMs(earlierAttempts: number): number {
  return Math.round(Math.min(600_000, 500 * 1.25 ** earlierAttempts));
}

/**
 * The key of the job that reports on a batch. It is the same in every process, so the job is stored once.
 * @param number counts the callbacks of an event that can repeat, from 1
 */
export function callbackKey(batchId: string, event: CallbackEvent, number: number): string {
  const suffix = { ended: '', needs_action: `-${number}`, ended_again: `-again-${number}` }[event];
  return `${callbackKeyPrefix}${batchId}${suffix}`;
}

/** The inverse of `callbackKey`. */
export function eventOfCallbackKey(key: string, batchId: string): CallbackEvent {
  const ended = callbackKey(batchId, 'ended', 0);
  if (key === ended) return 'ended';
  return key.startsWith(`${ended}-again-`) ? 'ended_again' : 'needs_action';
}

/**
 * Whether the job is a callback. If Sluice derives a key for a client's item, only hex digits follow `sluice-`, so that
 * key never has the prefix.
 */
export function isCallback({ keySource, idempotencyKey }: Pick<ClaimedJob, 'keySource' | 'idempotencyKey'>): boolean {
  return keySource === 'derived' && idempotencyKey.startsWith(callbackKeyPrefix);
}
