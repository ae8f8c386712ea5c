/**
 * Decides whether a batch has something new to report with `needs_action`, and words the report. Pure.
 * A wait counts as reported only when a callback has named it, so accounts that do not fit into one body come with the next.
 */
import { createHash } from 'node:crypto';
import type { ActionCause } from './callback-schemas.ts';

/** Jobs of one lane that wait for a person (`fn.batch_waits`). */
export interface Wait extends Pick<ActionCause, 'cause' | 'upstream' | 'reason' | 'status' | 'message'> {
  /** Empty: the jobs have no partition key. */
  readonly account: string;
  /** When the lane was stopped, or the last job was held or began to fail. */
  readonly sinceMs: number;
}

/** `sinceMs` of each reported wait, by its `waitId`. */
export type Reported = Readonly<Record<string, number>>;

/** Express accepts bodies of 100 KB by default. */
const maxCausesBytes = 64_000;

/** null: no wait is new. */
export function reportWaits(
  waits: readonly Wait[],
  before: Reported,
): { causes: ActionCause[]; reported: Reported } | null {
  // An account has a lane in each queue. Its newest wait counts.
  const newest = new Map<string, Wait>();
  for (const wait of waits.toSorted((a, b) => b.sinceMs - a.sinceMs)) newest.getOrInsert(waitId(wait), wait);
  const all = [...newest].map(([id, wait]) => ({ id, wait, isNew: wait.sinceMs > (before[id] ?? -1) }));
  if (!all.some(({ isNew }) => isNew)) return null;

  const causes = new Map<string, ActionCause>();
  const reported: Record<string, number> = {};
  let bytes = 0;
  for (const { id, wait, isNew } of all.toSorted((a, b) => Number(b.isNew) - Number(a.isNew))) {
    const { account, sinceMs, ...details } = wait;
    const known = causes.get(causeId(wait));
    const cause = known ?? { ...details, accounts: [], new_accounts: [], account_count: 0 };
    const fits = bytes < maxCausesBytes;
    if (account !== '') cause.account_count += 1;
    if (fits || !isNew) reported[id] = sinceMs;
    if (!fits) continue;
    if (known === undefined) bytes += sizeOf(cause);
    causes.set(causeId(wait), cause);
    if (account === '') continue;
    for (const list of isNew ? [cause.accounts, cause.new_accounts] : [cause.accounts]) {
      list.push(account);
      bytes += sizeOf(account);
    }
  }
  return { causes: [...causes.values()], reported };
}

function causeId({ cause, upstream, reason, status }: Wait): string {
  return JSON.stringify([cause, upstream, reason, status]);
}

/** 96 bits, so that the row of a batch stays small even with long partition keys. */
function waitId(wait: Wait): string {
  return createHash('sha256').update(causeId(wait)).update(wait.account).digest('base64url').slice(0, 16);
}

function sizeOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value)) + 1;
}
