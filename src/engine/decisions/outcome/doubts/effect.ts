/**
 * Says what a call has done at the API, and whether the worker may repeat it. A POST that gets a 502 or times out is in
 * doubt: the API may have created the record. The worker repeats it only if the API still knows its idempotency key
 * (`key_ttl_s`), or if the upstream's definition allows a repeat. A GET needs no key.
 *
 * `effectOfError` answers the first question, and `repeatRisk` the second. The functions after it are its parts: first
 * whether the call needs a key, and then whether the API still knows that key.
 *
 * Invariant: only evidence about this job ends a doubt. Without evidence, Sluice reports no success, and repeats no
 * call that has a risk.
 *
 * SQL has the same rules, in `fn.effect_of` and sql/jobs/doubts.sql. The tests `effect` and `repeats` in
 * test/integration/engine/twins keep both in agreement.
 */

import { parseJson } from '../../../../system/json/json-pointer.ts';
import { matchPath } from '../../../../system/request/match-path.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { ClaimedJob, JobRequest, Method } from '../../../model/jobs/job.ts';
import { matchesBody } from '../conditions.ts';
import { holdsPuts } from './rule-facts.ts';

export type Effect =
  | 'applied'
  | 'in_doubt'
  /** Not applied. The API has handled the call, so it may know the key. */
  | 'refused'
  /** Not applied: a plain 503. The call still counts as sent, so its job is held if the upstream's address changes. */
  | 'turned_away'
  /** Not applied: the call never left, or the API has said that it did not handle it. */
  | 'none';

/**
 * The effect of an error that is worth a retry, such as a 5xx.
 * @param isOfGateway a gateway may have sent the 503 after the API did the work
 */
export function effectOfError(status: number, isOfGateway = false): Effect {
  return status === 503 && !isOfGateway ? 'turned_away' : 'in_doubt';
}

/**
 * Why a call that is in doubt must not be sent again:
 * - `declared`: the upstream has `"on_unknown": "hold"`, which leaves the job to a person.
 * - `no_key`: only an idempotency key would make the repeat safe, and the API honours none.
 * - `key_expired`: the API may have forgotten the key.
 */
export type RepeatRisk = 'declared' | 'no_key' | 'key_expired';

/**
 * `supersede`: the call carries the whole new value of its record, so it is safe to repeat. Leave out `path` to ask
 * about a method in general; the settings for single paths then do not apply.
 */
export type Call = Pick<ClaimedJob, 'method' | 'supersede'> & Partial<JobRequest>;
/** `firstSentAgeMs`: how long ago the API may first have seen the job's key. null: it has not. */
export type RepeatedCall = Call & Pick<ClaimedJob, 'firstSentAgeMs'> & Partial<Pick<ClaimedJob, 'lastCall'>>;
export type RepeatSettings = Pick<Upstream, 'idempotency_header' | 'on_unknown' | 'key_ttl_s'> &
  Partial<Pick<Upstream, 'lookups' | 'rules' | 'resend_paths'>> & {
    /**
     * The API may ignore the key. For example, `sluice run` sends keys without knowing whether the API honours them.
     */
    readonly mayIgnoreKeys?: boolean;
  };

/** null: the call may be sent again in `inMs` milliseconds, although an earlier one is in doubt. */
export function repeatRisk(call: RepeatedCall, upstream: RepeatSettings, inMs = 0): RepeatRisk | null {
  if (upstream.on_unknown === 'hold') return 'declared';
  const isResent = upstream.on_unknown === 'resend' || isAtResendPath(call, upstream);
  if (!isResent && !call.supersede && mayActTwice(upstream, call)) return 'no_key';
  return keyMayBeForgotten(call, upstream, inMs) ? 'key_expired' : null;
}

/** Whether the upstream's `resend_paths` says that this POST creates nothing, as with a search. */
export function isAtResendPath({ method, path }: Call, { resend_paths = [] }: Pick<Upstream, 'resend_paths'>): boolean {
  return method === 'POST' && path !== undefined && resend_paths.some((each) => matchPath(each, path) !== null);
}

/** Whether a repeat has a risk even while the API still knows the key. */
export function isNeverRepeated(call: Call, upstream: RepeatSettings): boolean {
  return repeatRisk({ ...call, firstSentAgeMs: null }, upstream) !== null;
}

/** Whether the call needs a key that the API does not honour. It ignores `on_unknown` and `resend_paths`. */
export function mayActTwice(upstream: RepeatSettings, call: Call): boolean {
  return (upstream.idempotency_header === null || upstream.mayIgnoreKeys === true) && isUnsafeCall(call, upstream);
}

/**
 * Whether only a key makes a repeat safe. That is true of POST and PATCH.
 *
 * The exception is an API that creates records with another method, such as PUT. Its `lookups` or `rules` show that.
 */
export function isUnsafeCall(call: Call, upstream: Pick<RepeatSettings, 'lookups' | 'rules'>): boolean {
  if (isUnsafeMethod(call.method)) return true;
  if (call.supersede === true) return false;
  return mayCreateRecord(call, upstream) || (call.method === 'PUT' && holdsPuts(upstream.rules));
}

/**
 * An entry of the upstream's `lookups` says how to search for the record that a call creates. So a call that matches an
 * entry creates a record. A body that is not JSON counts as a match for the entry's conditions on the body.
 */
function mayCreateRecord(
  { method, path, body = null, bodyIsText }: Partial<JobRequest>,
  { lookups = [] }: Pick<Upstream, 'lookups'>,
): boolean {
  return lookups.some((entry) => {
    if (path === undefined || entry.method !== method || matchPath(entry.path, path) === null) return false;
    return entry.body === undefined || body === null || bodyIsText || matchesBody(entry.body, parseJson(body));
  });
}

/** Unsafe to repeat: not idempotent (RFC 9110, 9.2.2). The RFC's own word "unsafe" would include PUT and DELETE. */
export function isUnsafeMethod(method: Method): boolean {
  return method === 'POST' || method === 'PATCH';
}

/**
 * Whether the API may have forgotten the key in `inMs`. This also stops a repeat that a rule or a person has asked for.
 */
export function keyMayBeForgotten(call: RepeatedCall, upstream: KeySettings, inMs = 0): boolean {
  return inMs > keyLeftMs(call, upstream);
}

type KeySettings = Pick<RepeatSettings, 'key_ttl_s'> & Partial<RepeatSettings>;

/** For how long the API surely knows the key of the job's earlier calls. Infinity: no key can be forgotten. */
export function keyLeftMs(call: RepeatedCall, upstream: KeySettings): number {
  if (call.firstSentAgeMs === null || call.supersede === true || needsNoKey(call, upstream)) return Infinity;
  return upstream.key_ttl_s * 1000 - call.firstSentAgeMs;
}

/**
 * Whether the method alone makes a repeat safe: a GET, or a harmless PUT or DELETE to an API without keys that was not
 * part of a bulk call.
 */
function needsNoKey(call: RepeatedCall, upstream: KeySettings): boolean {
  // `isRepeatable` is true or false after a bulk call, and null after any other.
  const wasPacked = call.lastCall?.isRepeatable != null;
  return call.method === 'GET' || (upstream.idempotency_header === null && !isUnsafeCall(call, upstream) && !wasPacked);
}
