/** APIs without a fault that are slower than their quota. Each queues calls behind a few workers, and refuses none. */

export interface Case {
  readonly name: string;
  readonly workers: number;
  readonly callMs: number;
  /** Absent: the upstream has no quota and no `pace`. */
  readonly quotaPerMinute?: number;
  readonly hasKeys?: boolean;
  readonly maxInFlight?: number;
  readonly gatewayTimeoutMs?: number;
}

/** Sluice's default. The scripts have the same timeout. */
export const timeoutMs = 15_000;

const oneWorker = { workers: 1, callMs: 1000, quotaPerMinute: 100 };

export const cases: readonly Case[] = [
  { name: 'one-worker', ...oneWorker },
  { name: 'four-workers', workers: 4, callMs: 2500, quotaPerMinute: 300 },
  { name: 'no-quota', workers: 1, callMs: 1000 },
  { name: 'keys', ...oneWorker, hasKeys: true },
  { name: 'max-in-flight', ...oneWorker, maxInFlight: 4 },
  { name: 'gateway', ...oneWorker, gatewayTimeoutMs: 10_000 },
  { name: 'first-burst', workers: 2, callMs: 1000, quotaPerMinute: 6000 },
  { name: 'five-seconds', workers: 1, callMs: 5000 },
];

export function callsPossible({ workers, callMs }: Case, seconds: number): number {
  return workers * Math.floor((seconds * 1000) / callMs);
}
