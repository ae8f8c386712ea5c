/** The advice for jobs that Sluice still tries. It has no retry, and names the way out of an error that stays. Pure. */
import type { Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { describeConflict } from '../../engine/decisions/reports/cause.ts';
import { spentQuotaRemedy } from '../../engine/decisions/reports/remedies.ts';
import { adviceOnUnsent } from '../../engine/model/jobs/connection-failure.ts';
import { describeHoldRule, describeRisk } from './doubles.ts';
import { askAboutCalls, type NamedCall } from './question.ts';
import { post, receipt } from './requests.ts';
import { pollOf, say, type Words, words } from './say.ts';
import { replaces, storeReceipt } from './words.ts';

/** A row of `fn.failing_groups`. All fields but `in_doubt` describe its example. */
export interface FailingFacts {
  readonly in_doubt: number;
  readonly upstream: string;
  readonly tenant: string;
  readonly key: string;
  readonly method: string;
  readonly message: string | null;
  /** Its upstream sends idempotency keys. */
  readonly has_keys: boolean;
  readonly was_sent: boolean;
  readonly waits_at_conflict: boolean;
  readonly waits_for_lookup: boolean;
  /** `fn.risky_status`. */
  readonly repeated_status: number | null;
  /** It gets only 429s while other calls succeed. */
  readonly is_throttled: boolean;
  /** Its last call got a 403 that says that a quota is spent. */
  readonly met_spent_quota: boolean;
  readonly holds_replacement: boolean;
  readonly is_fifo: boolean;
  readonly own_call: NamedCall;
  readonly replaced_calls: ReadonlyArray<NamedCall | null>;
}

/** From `fn.failing_job`: a job that a poll names. */
export interface FailingJob extends Pick<FailingFacts, 'key' | 'is_fifo'> {
  readonly jobId: string;
  readonly status: number | null;
  /** null: only its attempts count. */
  readonly givesUpAt: string | null;
  /** It waits at a 409 for its earlier call. */
  readonly atConflict: boolean;
  /** A call may have taken effect, and one under a new key would do so again. */
  readonly mayDouble: boolean;
  /** Its pack can only be repeated as a whole. */
  readonly isSealed: boolean;
  /** `status` and `error` are of its lookup. */
  readonly isLookup: boolean;
  /** The job is not at fault: the API refuses each call of its lane. */
  readonly waitsForQuota: boolean;
  /** Its own last call got a 403 that says that a quota is spent. */
  readonly metSpentQuota: boolean;
  /** The job is ahead of the polled batch in an order, and belongs to this one. */
  readonly otherBatch: string | null;
}

export const quotaAdvice = `${spentQuotaRemedy} The jobs then go on by themselves, so do not submit them again.`;

export function describeFailing({ givesUpAt, atConflict, isSealed }: FailingJob): Words {
  const until = `until ${givesUpAt === null ? 'its attempts are spent' : new Date(givesUpAt).toISOString()}`;
  return say(
    atConflict ? describeConflict(until) : `Sluice keeps trying ${until}.`,
    isSealed &&
      'Another job of its pack may be at fault. If you end one of them, the others are in doubt, and may be held.',
  );
}

/** Other statuses than 500 rarely blame the item. */
export function offerCorrection(job: FailingJob): Words | false {
  return (
    job.status === 500 &&
    !job.isLookup &&
    say(
      `If the item is at fault, ${job.mayDouble ? 'and a search at the API shows that its calls had no effect, ' : ''}correct it, and`,
      replace(job, 'submit the item'),
    )
  );
}

/** A program knows only the keys of its own batch, so it gets no request for the job of another. */
export function offerCancel({ jobId, key, otherBatch }: FailingJob): Words {
  if (otherBatch !== null) return words`That job is ahead in the order, and ${pollOf(otherBatch)} has its next step.`;
  return say('To give up that job, cancel it between two of its calls.', {
    ...post(`/v1/jobs/${jobId}/cancel`, 'not_wanted'),
    idempotency_key: key,
  });
}

export function adviseOnFailing(job: FailingFacts, proof: Proof | undefined): Words {
  const { upstream, repeated_status: status } = job;
  if (job.waits_at_conflict) return say(describeConflict('for at most ten minutes'), 'Until then, send nothing.');
  if (status !== null)
    return say(
      `${describeRisk(status, job.has_keys)}, so search now.`,
      describeHoldRule(job, status),
      afterSearch(job),
    );
  if (job.waits_for_lookup)
    return say(
      'Send nothing, because Sluice searches for each record itself. If a search cannot decide, the poll of the batch has the next step.',
    );
  if (job.met_spent_quota) return say(quotaAdvice);
  const goesOn = job.is_throttled
    ? 'Other calls have succeeded between these 429s, so the API may replay a stored one. Sluice tries again by itself.'
    : 'Sluice tries again by itself.';
  if (!job.was_sent)
    return say(
      goesOn,
      adviceOnUnsent(job.message ?? '') ??
        `The calls do not reach the API, so check its status and the base_url of ${upstream}.`,
    );
  if (proof?.is === 'no_effect' && job.in_doubt === 0)
    return say(goesOn, 'If the error stays for five minutes while other calls succeed,', replace(job));
  return say(goesOn, 'Act only if the error stays for five minutes.', afterSearch(job));
}

function afterSearch(job: FailingFacts): Words {
  return say(
    askAboutCalls(job.own_call, job.replaced_calls),
    words`If the call has taken effect, ${storeReceipt}.`,
    `If not,${job.repeated_status === null ? '' : ' and the error stays for five minutes,'}`,
    replace(job),
    job.holds_replacement && 'The new job is held until you retry it.',
    receipt(job),
  );
}

/** A new key also escapes an error that the API has stored, and replays without saying so. */
function replace(
  { key, is_fifo }: Pick<FailingFacts, 'key' | 'is_fifo'>,
  action = 'correct the item if it is at fault, and submit the item',
): Words {
  return say(
    words`${action} under a new key ${replaces(key)}.`,
    is_fifo && 'It arrives after the later jobs of its FIFO lane, so give it the current value.',
  );
}
