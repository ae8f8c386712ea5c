/**
 * A job has failed or is held, and a person wants to retry it. Could the retry create its record twice? This file
 * returns the reason why it cannot, the `Proof`. Suppose that a POST has failed after several 500s, and the API still
 * knows its idempotency key. The proof is then `same_key`, with the time at which that key expires. A job whose only
 * call got a 400 has the proof `no_effect`. Without a proof, the person must first search for the record at the API.
 *
 * All of Sluice's advice uses this file, and so does the filter `safe_to_retry`.
 *
 * Invariant: missing knowledge is no proof. A case that this file does not know costs a search, and never a duplicate.
 */
import { holdsBeforeCall } from '../../../../system/job-values.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../model/jobs/job.ts';
import { mayFollowEffect } from '../redirect.ts';
import { type Call, isUnsafeCall, repeatRisk } from './effect.ts';

export type Proof =
  /** The API has refused or never got each call. */
  | { readonly is: 'no_effect' }
  /** The API has accepted the call, as with a 202. The retry only asks for its result, and does not repeat it. */
  | { readonly is: 'only_polls' }
  /** Its method, `supersede` or the definition says that a second call does no harm. */
  | { readonly is: 'repeatable' }
  | { readonly is: 'same_key'; readonly untilMs: number }
  /**
   * The job went in a pack whose key the API still knows. The proof holds only if the whole pack is retried, with its
   * `pack_id` and `safe_to_retry` (see `fn.is_pack_held_whole`).
   */
  | { readonly is: 'same_pack'; readonly untilMs: number; readonly packId: string };

/** A job, and its calls that may have taken effect. */
export interface EarlierCalls extends Call, Pick<ClaimedJob, 'firstSentAgeMs'> {
  readonly isInDoubt: boolean;
  readonly hasCalls: boolean;
  readonly firstSentAt: Date | null;
  readonly retryPolls: boolean;
  /** null: it is not held. */
  readonly heldFor: string | null;
  readonly wasHeldByRule: boolean;
  /** The API has surely begun the work, so no setting for lost responses applies. */
  readonly wasAccepted: boolean;
  /** The API does not know the key of the retry: the job replaces another, or its address or header has changed. */
  readonly hasOtherKey: boolean;
  /** The job's key, and the address and key header of its upstream, are known to be the same as in these calls. */
  readonly isUnchanged: boolean;
  /** Whether its packs were declared `repeatable` when they were sent. null: none of the calls was a pack. */
  readonly isPackRepeatable: boolean | null;
  /** Whether the upstream's entry of `packs` still says `repeatable`. */
  readonly isEntryRepeatable: boolean | null;
  /** The id of the pack that all its calls were, if that pack can still be repeated unchanged. */
  readonly sealedPack: string | null;
  /**
   * Each 5xx that no `retry` rule has matched. null: a call has an unknown outcome, or the doubt is about a job that
   * this one replaces.
   */
  readonly statuses: readonly number[] | null;
  /** Each 2xx or redirect that has counted as a failure, although no rule says so. */
  readonly unexplained: readonly number[];
}

/** null: there is no proof. @param upstream undefined: it is deleted */
export function proveRepeat(job: EarlierCalls, upstream: Upstream | undefined): Proof | null {
  if (job.retryPolls) return { is: 'only_polls' };
  // A job that was held before its call, as for a missing secret, needs no decision about that call.
  const needsDecision = job.heldFor !== null && !holdsBeforeCall.includes(job.heldFor);
  if (!job.isInDoubt && !job.hasCalls && !needsDecision) return { is: 'no_effect' };
  if (upstream === undefined) return null;
  if (needsDecision) return proveSamePack(job, upstream);
  // A 302 or 303 often follows a stored POST. Otherwise, the worker's own rule for repeats must allow this one.
  if (job.unexplained.some(mayFollowEffect) || !allowsRepeat(job, upstream, false)) return null;
  if (job.isPackRepeatable && !job.supersede && !job.isEntryRepeatable) return null;
  // The repeat is allowed. What remains is to name the reason: it does no harm, or the API knows its key.
  if (!isUnsafeCall(job, upstream) || job.supersede || job.isPackRepeatable) return { is: 'repeatable' };
  if (!job.isUnchanged || job.unexplained.length > 0) return null;
  if (upstream.idempotency_header === null) return { is: 'repeatable' };
  return job.firstSentAt && { is: 'same_key', untilMs: keyKnownUntil(job.firstSentAt, upstream) };
}

/** Whether this proof holds for any retry that selects the job. */
export function holdsAlone(proof: Proof | null | undefined): boolean {
  return proof != null && proof.is !== 'same_pack';
}

function proveSamePack(job: EarlierCalls, upstream: Upstream): Proof | null {
  const { sealedPack, firstSentAt, firstSentAgeMs } = job;
  if (sealedPack === null || firstSentAt === null || upstream.idempotency_header === null) return null;
  if (!job.isUnchanged || job.wasHeldByRule || job.wasAccepted) return null;
  if (repeatRisk({ method: 'POST', firstSentAgeMs }, upstream) !== null) return null;
  return { is: 'same_pack', untilMs: keyKnownUntil(firstSentAt, upstream), packId: sealedPack };
}

function keyKnownUntil(firstSentAt: Date, { key_ttl_s }: Upstream): number {
  return firstSentAt.getTime() + key_ttl_s * 1000;
}

/** Whether the worker's rule would repeat these calls under the present definition. @param freshKey the retry sends a new key */
export function allowsRepeat(job: EarlierCalls, upstream: Upstream, freshKey: boolean): boolean {
  const wasHeld = job.heldFor === 'outcome_unknown' || job.heldFor === 'operation_unknown' || job.wasHeldByRule;
  // Only a retry of the whole pack can keep its key.
  if (wasHeld || job.wasAccepted || job.isPackRepeatable === false) return false;
  // `retry_statuses` declares a repeat after these statuses safe. If the API has keys, its author may have counted on
  // the same key, so the key is still checked below.
  const isDeclared = job.statuses?.every((status) => upstream.retry_statuses?.includes(status)) === true;
  const isListed = isDeclared && job.statuses.length > 0;
  if (isListed && upstream.idempotency_header === null) return true;
  const on_unknown = isDeclared && upstream.on_unknown === 'hold' ? null : upstream.on_unknown;
  const call = { ...job, supersede: job.supersede === true || job.isPackRepeatable === true };
  return repeatRisk(call, { ...upstream, on_unknown, mayIgnoreKeys: freshKey || job.hasOtherKey }) === null;
}
