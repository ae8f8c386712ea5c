/**
 * Some APIs accept a call, and do or refuse the operation later. Suppose that a POST gets a 202 with `{"taskUid": 7}`,
 * and the upstream has a `follow` rule for it with `"get": "/tasks/{/taskUid}"`. This file then stores the path
 * `/tasks/7`, and schedules the job's first GET of that path. If the response names no usable address, the job is held
 * for a person.
 *
 * For the API's health, such a call counts as a success. But the job's outcome stays unknown until one of these GETs
 * decides it (`poll.ts`).
 */
import { createHash } from 'node:crypto';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { conditionsOf, type Rule } from '../../model/definitions/rule.ts';
import { isCallback } from '../../model/jobs/callback.ts';
import type { ClaimedJob, NewOperation } from '../../model/jobs/job.ts';
import type { CallResult } from '../../model/jobs/outcome.ts';
import { upstreamOfAccount } from '../credentials/upstream-of-account.ts';
import { countedStatus, readRetryAfter, requestedDelayMs } from '../outcome/meaning.ts';
import { findFollowRule } from '../outcome/rules.ts';
import { type SettleContext, type Settlement, succeeded } from '../outcome/settlement.ts';
import { type Caller, findAddress } from './address.ts';
import { heldForOperation, nextPoll } from './pause.ts';

/** null: no `follow` rule decides about this result. */
export function decideAcceptance(
  job: ClaimedJob,
  upstream: Upstream,
  result: CallResult,
  context: SettleContext,
): Settlement | null {
  if (result.kind !== 'answered') return null;
  const { answer } = result;
  const at = findFollowRule(upstream.rules, answer, countedStatus(answer));
  if (at === null || isCallback(job)) return null;
  const rule = upstream.rules[at]!;
  const { get } = rule.follow!;
  // The work may still fail, so the outcome is unknown. `asksFirst` keeps the job from sending its call again.
  const accepted = {
    ...succeeded(at, null),
    effect: 'in_doubt',
    outcomeUnknown: true,
    asksFirst: true,
    code: 'accepted',
  } as const;
  const address = findAddress(get, answer, job, upstreamOfAccount(upstream, job.account));
  if ('problem' in address) {
    const why = `the API has accepted the call, but ${address.problem}`;
    // `unmet` leaves out the address, so that all jobs with this problem have the same text, and are reported as one
    // group.
    const error = address.refused === undefined ? why : `${why}: ${address.refused}`;
    return { ...accepted, outcome: 'unknown', next: heldForOperation, error, unmet: why };
  }
  return {
    ...accepted,
    next: nextPoll(rule.follow!, 0, requestedDelayMs(readRetryAfter(answer, upstream, context.nowWallMs))),
    // No attempt is spent yet. `ending.ts` decides that when the operation ends.
    charge: 'none',
    operation: newOperation(address.path, rule, job, upstream, job.pack?.id ?? null),
  };
}

export function newOperation(
  path: string,
  rule: Rule,
  job: Caller,
  upstream: Upstream,
  pack: string | null,
): NewOperation {
  return { path, base: baseDigestOf(job, upstream), get: rule.follow!.get, when: conditionsOf(rule), pack };
}

/**
 * Identifies the `base_url` that got the call, so that `fn.is_at_base` can notice a change of the address before a
 * poll. It is a digest, because `base_url` may contain an API key.
 */
function baseDigestOf({ account }: Pick<ClaimedJob, 'account'>, upstream: Upstream): string {
  return createHash('sha256')
    .update(account?.baseUrl ?? upstream.base_url)
    .digest('base64url')
    .slice(0, 16);
}
