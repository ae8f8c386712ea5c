/**
 * Recognises duplicates. Each item gets its verdict as if the items were submitted one after the other:
 *
 *   its idempotency key            | acceptable   | with an error, such as an unknown queue
 *   -------------------------------+--------------+----------------------------------------
 *   is new                         | accepted     | rejected
 *   has a job for the same request | duplicate    | duplicate
 *   has a job for another request  | conflict     | rejected
 *
 * Only an accepted item creates a job. The state of the key's job does not matter. Requests are the same if their
 * fingerprints are. A fingerprint covers upstream, method, path, headers and body (`idempotency.ts`). At an upstream
 * with accounts, they must also have the same partition key, which is known as long as the job is stored. Elsewhere, a
 * partition key only decides when a call is sent.
 */
import type { JobState, Verdict } from '../../model/jobs/job.ts';
import type { Placement } from '../../model/jobs/placement.ts';
import type { SubmittedItem } from './submission.ts';

/** @param items null: an item without a legal key. @param known the keys that the tenant's earlier batches have stored */
export function keyVerdicts(
  items: ReadonlyArray<KeyedItem | null>,
  known: ReadonlyMap<string, KnownKey>,
  firsts = firstOfEachKey(items),
): KeyVerdict[] {
  return items.map((item, position): KeyVerdict => {
    if (item === null) return { verdict: 'rejected' };
    const stored = known.get(item.key);
    if (stored !== undefined) return compareRequests(item, stored.fingerprint, stored.placement, { known: stored });
    // An earlier acceptable item of this batch may have taken the key.
    const first = firsts.get(item.key) ?? position;
    if (first < position) return compareRequests(item, items[first]!.fingerprint, items[first]!, { first });
    return { verdict: item.acceptable ? 'accepted' : 'rejected' };
  });
}

/**
 * The verdict for an item whose key already has a job.
 * @param fingerprint of that job
 * @param account the partition key of that job; null: it is not known any more
 */
export function compareRequests(
  item: KeyedItem,
  fingerprint: string,
  account: Pick<Placement, 'partitionKey'> | null,
  owner: KeyOwner,
): KeyVerdict {
  const isOtherAccount = item.hasAccounts && account !== null && account.partitionKey !== item.partitionKey;
  if (item.fingerprint === fingerprint && !isOtherAccount) return { verdict: 'duplicate', ...owner };
  if (!item.acceptable) return { verdict: 'rejected' };
  return { verdict: 'conflict', ...owner, ...(isOtherAccount && { otherAccount: account.partitionKey }) };
}

/** null: the item has no legal key. */
export function toKeyedItem({ job, issues, hasAccounts = false }: SubmittedItem): KeyedItem | null {
  if (job === null) return null;
  return {
    key: job.key,
    fingerprint: job.fingerprint,
    partitionKey: job.partitionKey,
    hasAccounts,
    acceptable: issues.length === 0,
  };
}

/** A stored job, or the position of the item in this batch that creates the job. */
type KeyOwner = { readonly known: KnownKey } | { readonly first: number };

/** The parts of an item with a legal key that decide its verdict. */
export interface KeyedItem {
  readonly key: string;
  /** Hex. */
  readonly fingerprint: string;
  readonly partitionKey: string | null;
  /** Its upstream has accounts. */
  readonly hasAccounts: boolean;
  /** The item has no error. With an error, it can still be a duplicate of a known job. */
  readonly acceptable: boolean;
}

/** A key that was stored before this batch. */
export interface KnownKey {
  readonly fingerprint: string;
  readonly jobId: string;
  /** null: the job's rows are deleted, and only its key is kept. */
  readonly jobState: JobState | null;
  /** null: likewise. */
  readonly placement: Placement | null;
  /** The job has succeeded at another `base_url` than a new call would go to. */
  readonly wentElsewhere?: boolean;
}

export type KeyVerdict =
  | { readonly verdict: 'accepted' }
  | ({ readonly verdict: 'duplicate' } & KeyOwner)
  /** `otherAccount`: the partition key of the job, if the item has another. */
  | ({ readonly verdict: 'conflict'; readonly otherAccount?: string | null } & KeyOwner)
  | { readonly verdict: 'rejected' };

/** For each key, the position of the first item without an error. It gets a job, unless the key is known. */
export function firstOfEachKey(items: ReadonlyArray<KeyedItem | null>): Map<string, number> {
  const first = new Map<string, number>();
  items.forEach((item, position) => {
    if (item?.acceptable && !first.has(item.key)) first.set(item.key, position);
  });
  return first;
}

export function wentElsewhere(decided: KeyVerdict): boolean {
  return decided.verdict === 'duplicate' && 'known' in decided && decided.known.wentElsewhere === true;
}

/** Whether the item is a duplicate of an unsuccessful job. Sluice does not run such a job again by itself. */
export function needsRetry(verdict: Verdict, state: JobState | null): boolean {
  return verdict === 'duplicate' && (state === 'failed' || state === 'cancelled' || state === 'expired');
}
