/**
 * Compares two independent records: what the service reports for every item, and what arrived at the upstream. A pure function,
 * so that tests can also show a failed proof.
 */
import type { RequestLog } from '../../testing/practice-api/request-log.ts';
import { type Check, checkStarts, type QuotaTerms } from './starts.ts';

/** An item of a batch, as the service reports it at the end. */
export interface ReportedItem {
  readonly idempotency_key: string | null;
  readonly verdict: string;
  readonly job_state: string | null;
}

export interface Proof {
  readonly passed: boolean;
  /** Keys that the service accepted. */
  readonly keys: number;
  /** Accepted keys that did not succeed, or had no effect at the upstream. */
  readonly lost: readonly string[];
  /** Keys and jobs that took effect more than once. */
  readonly doubled: readonly string[];
  /** Effects without an accepted item. */
  readonly strange: readonly string[];
  readonly starts: Check;
}

export function prove(items: readonly ReportedItem[], log: RequestLog, terms: QuotaTerms): Proof {
  const effects = log.effectsByKey();
  const accepted = new Map<string, boolean>();
  for (const { verdict, idempotency_key: key, job_state } of items) {
    if (verdict === 'accepted' && key !== null) accepted.set(key, job_state === 'succeeded');
  }
  const lost = [...accepted].filter(([key, succeeded]) => !succeeded || !effects.get(key)).map(([key]) => key);
  const strange = [...effects].filter(([key, count]) => count > 0 && !accepted.has(key)).map(([key]) => key);
  const doubled = log.doubles().map(({ by, id, effects }) => `${by} ${id} (${effects} effects)`);
  const starts = checkStarts(log, terms);
  const nothingWrong = lost.length + strange.length + doubled.length === 0;
  return {
    passed: nothingWrong && accepted.size > 0 && starts.holds,
    keys: accepted.size,
    lost,
    doubled,
    strange,
    starts,
  };
}
