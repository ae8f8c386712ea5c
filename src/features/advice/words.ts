/**
 * Puts a next step into words, for the poll, `/failures`, `explain` and the overview alike. Pure.
 *
 * A step has at most 60 words, plus the warnings that prevent a double or a lost update. Its facts are in the problem's
 * title (`titles.ts`), its requests in `advised_requests`, and general lessons in docs/reference/advice.md.
 */

import type { Proof } from '../../engine/decisions/outcome/doubts/repeat-proof.ts';
import { mayFollowEffect, redirectAdvice } from '../../engine/decisions/outcome/redirect.ts';
import { isRouterPage } from '../../engine/decisions/reports/stated-limit.ts';
import { adviceOnUnsent } from '../../engine/model/jobs/connection-failure.ts';
import { isSlowUpload, slowUploadAdvice } from '../../engine/model/jobs/slow-upload.ts';
import { describeHoldRule, describeRisk } from './doubles.ts';
import type { Closed, JobFacts } from './job-facts.ts';
import type { Send, Step } from './next-step.ts';
import { askAboutCalls, nameOf } from './question.ts';
import { adviceOnRefusal } from './refusal.ts';
import { asksIfWanted, type Requests, requestsOf, type Scope, wasRetriedInVain } from './requests.ts';
import { item, type Part, piece, pollOf, say, type Words, words } from './say.ts';
import { describeEnd, quoted } from './titles.ts';

const closings: Readonly<Record<Exclude<Closed, 'overtaken'>, string>> = {
  dismissed: 'No retry is advised after a dismissal.',
  erased: 'No retry is possible after an erasure.',
  cancelled: 'The cancel was on request, so Sluice advises no step.',
  deleted: 'Sluice no longer keeps the job, and has no receipt of a success.',
};

/** What a retry needs first, by the job's reason. */
const preparations: Readonly<Record<string, string>> = {
  missing_secret: 'Give the workers the missing secret first.',
  unknown_account:
    'Put the missing account first. A job without a partition_key needs "accounts": "optional" on the upstream.',
  tenant_not_allowed: 'An operator must first add your tenant to "tenants" of the upstream.',
  unfit_body: 'The body cannot take credentials of the type "body", so an operator must first set other credentials.',
  upstream_changed: 'If base_url or the idempotency header was changed by mistake, change it back first.',
};

export const testNewBatch = 'then poll the new batch, because this one keeps its advice';
export const storeReceipt = piece('receipt', 'store a receipt');
export const replaces = (key: string, lead = 'with'): Words =>
  piece('replace', `${lead} "replaces":${JSON.stringify(key)}`, key);

export function describeStep(step: Step, job: JobFacts, scope: Scope): Words {
  const { ifFound, act, giveUp } = requestsOf(step, job, scope);
  return say(
    scope.isBehind && words`Begin with ${item(job.key)}, the first failure of its order, which ${describeEnd(job)}.`,
    describeDuplicate(job, scope),
    job.hasFailedRetry && 'The last retry has failed too.',
    ('proof' in step || 'ifAbsent' in step) && adviceOnRefusal(job.upstream, job.refusal),
    describeAction(step, job, scope, { ifFound, act }),
    giveUp && `If you no longer want the call, ${job.state === 'held' ? 'cancel' : 'dismiss'} it.`,
    asksIfWanted(act) && !act?.idempotency_key && scope.jobs > 1 && 'First dismiss each unwanted job.',
    scope.batchId !== null && act?.path.startsWith('/admin/') && describeAdminScope(step),
    ...(step.is === 'poll_again' ? [act, ifFound, giveUp] : [ifFound, act, giveUp]),
  );
}

/** The reader of a batch may have only the scopes `submit` and `read`. */
function describeAdminScope(step: Step): string {
  const perJob = step.is === 'retry_pack' ? '' : ' Without it, explain each job, and take its step.';
  return `The redrive needs the scope admin.${perJob}`;
}

function describeAction(step: Step, job: JobFacts, scope: Scope, requests: Requests): Part {
  switch (step.is) {
    case 'none':
      return say(
        step.why === 'overtaken' ? describeOvertaken(job, scope) : closings[step.why],
        job.isInDoubt && step.why !== 'deleted' && 'A call may have taken effect.',
        requests.act && 'While the job is held, it blocks its batch, and may block later jobs. To end it, cancel it.',
      );
    case 'see_replacement':
      return words`The replacement has no clear success yet. ${pollOf(job.last.batchId!)} shows its batch.`;
    case 'correction_unsent':
      return `A receipt has ended the correction before its call, so it was not sent. Submit the remaining change as a new item, ${testNewBatch}.`;
    case 'dismiss':
      return job.repeatedBy === null
        ? words`The key ${item(job.key)} now belongs to ${piece('job', `job ${step.otherJob}`, step.otherJob)}, so a retry is refused. Check that job, and dismiss this one.`
        : words`${piece('job', `Job ${step.otherJob}`, step.otherJob)} has taken over the call, so a retry could apply it twice. Dismiss ${scope.jobs > 1 ? 'these jobs' : 'this job'}.`;
    case 'judge':
      return describeJudgement(job);
    case 'poll_again':
      return say(describePoll(job, requests), warnings(job));
    case 'look_only':
      return say(describeLookup(job, scope, requests), warnings(job));
    case 'search':
      return say(describeSearch(step, job, scope, requests), warnings(job));
    case 'retry_pack':
      return say(
        'The job is held with its whole pack. Once the API works again, send the same pack. Any other retry can apply its jobs twice.',
        safeUntil(step.proof, job),
        warnings(job),
      );
    default:
      return say(describeSend(step, job, scope.jobs, requests), safeUntil(step.proof, job), warnings(job));
  }
}

function describeOvertaken({ key, call, state, proof, isInDoubt }: JobFacts, { jobs, inDoubt }: Scope): Words {
  const isUnapplied = proof?.is === 'no_effect' && !isInDoubt && inDoubt === 0;
  const isRow = /^row-[\da-f]{32}/.test(key);
  const name = isRow ? nameOf({ ...call, key }) : item(key);
  const calls = jobs > 1 ? words`These calls, such as ${name}, were` : words`The call for ${name} was`;
  // The other rows of their table may be outdated, and would overwrite newer values.
  const table = piece('table', `send a table with only ${jobs > 1 ? 'these rows' : 'that row'}`);
  return say(
    isUnapplied && words`${calls} not applied.`,
    'A retry is refused, because it could undo the later job of the same ordering key that has overtaken it.',
    state === 'failed' && isUnapplied && isRow
      ? words`If the values are still current, ${table}.`
      : `${isUnapplied ? 'Submit' : 'Check at the API first, and submit'} what is still missing, with current values, under a new key and without "replaces".`,
    'Do so only once, because this advice stays.',
  );
}

function describeJudgement({ succeedsIfJudged, status, upstream }: JobFacts): string {
  return succeedsIfJudged === 'now'
    ? `The definition of ${upstream} now counts that response as a success. Judge the stored responses again, which sends no call.`
    : `A 2xx has probably taken effect, so do not retry. Add ${status} to success_statuses of the upstream ${upstream}, and keep the others. Then judge the stored responses again, which sends no call.`;
}

function describePoll(job: JobFacts, { ifFound }: Requests): Words {
  return say(
    job.questionError && words`The last poll ended with${quoted(job.questionError)}.`,
    'The API has accepted the call. A retry polls again for its result, and does not repeat the call.',
    ifFound &&
      say(
        'The API may have forgotten the operation.',
        askAboutCalls(job.call, job.replacedCalls),
        words`If it has, ${storeReceipt}. If not, even after ${job.searchAfter}, ${newItem(job, 'the item')}`,
      ),
  );
}

function describeLookup(job: JobFacts, { jobs, inDoubt }: Scope, { act }: Requests): Words {
  const lead = {
    cause_fixed: 'Once the cause is fixed, let',
    still_wanted: 'If you still want the work done, let',
    cause_fixed_and_still_wanted: 'If you still want the work done, fix the cause and let',
  };
  return say(
    words`A call may have taken effect. ${lead[act?.when as keyof typeof lead] ?? 'Let'} Sluice look for ${jobs > 1 ? 'each record' : words`the record of ${item(job.key)}`}, and send a call${act?.body.fresh_key ? ' under a new key' : ''} only if its record is surely absent.`,
    inDoubt > 0 &&
      inDoubt < jobs &&
      `This step is for the ${inDoubt} in doubt, and the next poll advises on the others.`,
    (mayBeWrong(job) || (act?.when === 'cause_fixed' && job.hasFailedAgain)) &&
      words`If the item itself is wrong and has no record after ${job.searchAfter}, ${newItem(job, 'a corrected one')}`,
  );
}

function describeSearch(
  { ifFound, ifAbsent }: Extract<Step, { is: 'search' }>,
  job: JobFacts,
  { inDoubt }: Scope,
  { act }: Requests,
): Words {
  const isCorrection = job.reason === 'replaced_outcome_unknown' || job.isUnappliedCorrection === true;
  const { status } = job;
  const isRedirect = mayFollowEffect(status ?? 0);
  const conditions = [
    act !== undefined && wasRetriedInVain(job) && ', and the cause is fixed',
    asksIfWanted(act) && ', and you still want the call',
  ].filter(Boolean);
  const resend = act === undefined ? newItem(job, 'the item') : `retry${act.body.fresh_key ? ' under a new key' : ''}.`;
  // A redirect does not say that the item is wrong.
  const mayCorrect =
    ifAbsent.is === 'correct' ? !isRedirect : ifAbsent.is === 'retry' && mayBeWrong(job) && !isCorrection;
  const hasEarlierCalls = isCorrection || !!job.replacedCalls?.length;
  const [ifAny, ifNone] = hasEarlierCalls ? ['any of these calls', 'none has'] : ['the call', 'not'];
  return say(
    isCorrection && 'The job replaces a call that may have taken effect.',
    askAboutCalls(job.call, job.replacedCalls, job.isUnappliedCorrection),
    words`If ${ifAny} has taken effect, ${ifFound === 'receipt' ? storeReceipt : 'dismiss the job'}. If ${ifNone}${conditions.join('')}, ${resend}`,
    `An absence proves nothing before ${job.searchAfter}.`,
    hasEarlierCalls && 'A receipt does not send the correction, so submit missing changes as a new item.',
    job.hasStoredError && 'The API replays a stored error for its key.',
    job.state === 'held' && status !== null && status < 300 && `Its ${status} does not prove that nothing was stored.`,
    mayCorrect && words`If the item itself is wrong and has had no effect, ${newItem(job, 'a corrected one')}`,
    isRedirect && `${redirectAdvice}.`,
    inDoubt > 1 && `Decide one job at a time${job.lacksLookups ? `, or give ${job.upstream} "lookups"` : ''}.`,
  );
}

/** Without this hint, a person waits, retries, and waits again. Other statuses than 500 rarely blame the item. */
function mayBeWrong({ state, status }: JobFacts): boolean {
  return state === 'held' && status === 500;
}

/** What a person must know before any retry. */
function warnings(job: JobFacts): Words {
  return say(
    job.isPassed &&
      'A later job of its FIFO queue or ordering key may have taken effect. If both change one record, a retry overwrites the later value.',
    warnOfDoubles(job),
    preparationFor(job),
  );
}

function warnOfDoubles(job: JobFacts): Words | null {
  const { repeatedStatus: status, key } = job;
  if (status == null) return null;
  return say(
    words`${describeRisk(status, job.idempotencyHeader !== null)}, so count the effects of ${item(key)} at the API.`,
    describeHoldRule(job, status),
  );
}

function preparationFor({ isDefined, isUnreached, reason, message }: JobFacts): string | undefined {
  if (!isDefined) return 'Define the deleted upstream or queue again before any retry.';
  if (isSlowUpload(message)) return slowUploadAdvice;
  const toReach = adviceOnUnsent(message ?? '') ?? 'No call has arrived, so base_url may be wrong.';
  return preparations[reason ?? ''] ?? (isUnreached ? toReach : undefined);
}

function safeUntil(proof: Proof, { idempotencyHeader }: JobFacts): string | false {
  return (
    'untilMs' in proof &&
    `If the API honours the header ${idempotencyHeader}, a retry is safe until ${new Date(proof.untilMs).toISOString()}. If it does not, correct idempotency_header first.`
  );
}

function describeSend(send: Send, job: JobFacts, jobs: number, { act }: Requests): Words {
  const asks = asksIfWanted(act);
  if (send.is !== 'retry' && send.is !== 'correct') {
    const resend = act === undefined ? newItem(job, 'the item') : 'retry under a new key.';
    return words`The API ${job.hasStoredError ? 'replays' : 'may replay'} a stored error. ${asks ? 'If you still want the call,' : 'To escape it,'} ${resend}`;
  }
  const retry = send.is === 'correct' && send.freshKey ? 'retry under a new key, as the old one may be spent' : 'retry';
  const fix = job.state === 'failed' || wasRetriedInVain(job) ? 'fix the cause and ' : '';
  return say(
    asks
      ? words`If you still want ${jobs === 1 ? words`the call for ${item(job.key)}` : 'the calls'}, ${fix}${retry}.`
      : `Fix the cause, and ${retry}.`,
    send.is === 'correct' &&
      !isRouterPage(job.refusal) &&
      words`If ${jobs === 1 ? 'the' : 'an'} item itself is wrong, ${newItem(job, 'a corrected one', jobs === 1)}`,
  );
}

function newItem({ key, keyOwner, isFifo }: JobFacts, what: string, isOne = true): Words {
  const value = isFifo ? ' with the current value (it arrives after the later jobs of its FIFO lane)' : '';
  const submit = `submit ${what}${value} under a new key`;
  if (keyOwner === null) return words`${submit}, ${testNewBatch}.`;
  if (isOne) return words`${submit} ${replaces(key)}.`;
  return words`${submit}. Keep the order of such items, and give each its old key, ${replaces(key, 'as in')}.`;
}

function describeDuplicate(job: JobFacts, { batchId, isBehind }: Scope): string | false {
  const isDuplicate = !isBehind && batchId !== null && batchId !== job.batchId;
  return isDuplicate && 'This batch has not sent these items, because they are duplicates of jobs in an earlier batch.';
}
