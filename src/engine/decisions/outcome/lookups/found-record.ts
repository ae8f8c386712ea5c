/**
 * After a lost response, a lookup has found the job's record. Usually, the job then succeeds. But a record can exist
 * and have failed, such as a payment with `"status": "declined"`.
 *
 * So an entry of `lookups` can have `rules`, which read the record as `success`, `fail` or `hold`. If none of its rules
 * matches, the API may still be working, and the job looks again later. By default, it is held after an hour.
 */
import { exactNumber } from '../../../../system/json/exact-number.ts';
import { namesOf, valueAtPath } from '../../../../system/json/json-pointer.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import type { Lookup } from '../../../model/definitions/lookup.ts';
import { pollPauseMs } from '../retry-policy.ts';
import { applyRules, asJudged } from '../rules.ts';
import { heldUnknown, laterOrNow, type Next, type SettledJob } from '../settlement.ts';
import type { LookupResult } from '../step-result.ts';

export interface RecordDecision {
  readonly verdict: NonNullable<LookupResult['verdict']>;
  readonly next: Next;
  readonly error: string | null;
  /** An earlier call may have left the record, so it proves nothing about the last call. */
  readonly mayBeOld?: boolean;
}

const applied: RecordDecision = {
  verdict: 'applied',
  next: { kind: 'done', state: 'succeeded', reason: null, evidence: 'reconciled' },
  error: null,
};

/**
 * How long the API may work on a record, and the shortest pause between lookups. A `follow` rule has the same defaults.
 */
const defaultWorkMs = 3_600_000;
const shortestPauseMs = 1000;

const mayBeOfEarlierCall = 'but the API has reported a failure of an earlier call, which may have left that record';

export function decideRecord(job: SettledJob, upstream: Upstream, entry: Lookup, record: Buffer): RecordDecision {
  const { rules } = entry;
  const differing = job.lastCall?.isAssumed ? findDifference(job, entry, record) : undefined;
  if (differing !== undefined) {
    return { ...held(`a record with another "${differing}", which may be older than this job`), mayBeOld: true };
  }
  // The API has already reported a failure for this job. The record may be left from that failure, and not from the
  // last call.
  const followsFailure = job.lastCall?.followsFailure === true;
  if (rules === undefined) return followsFailure ? held(`a record, ${mayBeOfEarlierCall}`) : applied;
  const match = applyRules(rules, asJudged(record));
  if (match === null) return lookUpAgain(job, upstream);
  const judged = `a record that rule ${match.at} of its entry reads as "${match.rule.then}"`;
  switch (match.rule.then) {
    case 'success':
      return applied;
    case 'hold':
      return { ...held(judged), verdict: 'held' };
    case 'fail': {
      if (followsFailure) return { ...held(`${judged}, ${mayBeOfEarlierCall}`), mayBeOld: true };
      const next: Next = { kind: 'done', state: 'failed', reason: 'rejected_by_upstream', evidence: 'reconciled' };
      return { verdict: 'failed', next, error: found(judged) };
    }
  }
}

/**
 * After a restore, each waiting job searches, although most were never sent. So a record with the job's reference may
 * come from an earlier upsert or import. This names a member of the job's body that has another value in the record.
 */
function findDifference({ body }: SettledJob, { key, record_key = key }: Lookup, record: Buffer): string | undefined {
  const sent = membersAround(body!, key === record_key ? '' : key);
  const stored = membersAround(record.toString(), key === record_key ? '' : record_key);
  return sent.keys().find((name) => differ(sent.get(name), stored.get(name)));
}

/**
 * The members of the root, and of each object on the way to the reference. The innermost of one name counts. Either
 * side may have wrappers: `/order/number` in the body can be `/metadata/number` in the record.
 */
function membersAround(text: string, pointer: string): Map<string, unknown> {
  const json: unknown = JSON.parse(text, keepLongIds);
  const inner = namesOf(pointer).map((_, length, names) => valueAtPath(json, names.slice(0, length)));
  return new Map([json, ...inner].flatMap((holder) => Object.entries(holder ?? {})));
}

/** A double would make two long ids equal. */
function keepLongIds(_name: string, value: unknown, context?: { source: string }): unknown {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context!.source : value;
}

/** An API may leave a member out, expand an id to an object, or respell a value: 12.5 as "12.50", or a time in UTC. */
function differ(sent: unknown, stored: unknown): boolean {
  if (stored === undefined) return false;
  if (Array.isArray(sent) && Array.isArray(stored) && sent.length !== stored.length) return true;
  if (sent instanceof Object && stored instanceof Object) {
    return Object.entries(sent).some(([name, value]) => differ(value, Reflect.get(stored, name)));
  }
  return !(sent && stored instanceof Object) && toComparable(sent) !== toComparable(stored);
}

function toComparable(value: unknown): string | number {
  const text = typeof value === 'string' ? value : JSON.stringify(value).replace(/^(?:null|\[\]|\{\})$/, '');
  if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[-+]?\d+)?$/i.test(text)) return exactNumber(text);
  return (/^\d{4}-\d\d-\d\d/.test(text) && Date.parse(text)) || text.toLowerCase();
}

function lookUpAgain({ lastCall, firstSentAgeMs }: SettledJob, upstream: Upstream): RecordDecision {
  // The wait counts from the last call, or from a person's later retry, which resets `firstSentAgeMs`.
  const ageMs = Math.max(0, Math.min(lastCall?.ageMs ?? 0, firstSentAgeMs ?? Infinity));
  const isOver = ageMs > (longestWorkMs(upstream) || defaultWorkMs);
  const next = isOver ? heldUnknown : laterOrNow(pollPauseMs(ageMs, shortestPauseMs));
  return {
    verdict: 'unfinished',
    next,
    error: found('a record that no rule of its entry matches, so the API may still be working'),
  };
}

/** For how long the API may work after its response. 0: it has no `follow` rule. */
export function longestWorkMs({ rules }: Upstream): number {
  return Math.max(0, ...rules.map(({ follow }) => follow?.for_s ?? 0)) * 1000;
}

function held(what: string): RecordDecision {
  return { verdict: 'unclear', next: heldUnknown, error: found(what) };
}

function found(what: string): string {
  return `the lookup has found ${what}`;
}
