/**
 * The advice of a poll: the problems of its jobs (src/features/advice), and of the batch as a whole. Pure.
 *
 * A poll has two answers. `problems` lists every cause with its step. Its own requests and its conclusion follow from
 * the findings in `own`, whose order matters, because a program takes the first request that fits.
 */
import { causeOf, nextTryOf, numberOfJobs, stopCause } from '../../engine/decisions/reports/cause.ts';
import { findStop } from '../../engine/decisions/reports/obstacle.ts';
import { statedLimitAdvice, statedLimitRule } from '../../engine/decisions/reports/stated-limit.ts';
import { pollAgain } from '../advice/advise.ts';
import { describeFailing, offerCancel, offerCorrection, quotaAdvice } from '../advice/failing.ts';
import { combineOutlooks, type Finding, type Outlook } from '../advice/outlook.ts';
import { type Findings, fullTitle, maxProblems, type Problem, problem } from '../advice/problems.ts';
import { post } from '../advice/requests.ts';
import { type Part, say } from '../advice/say.ts';
import { quote } from '../advice/titles.ts';
import { testNewBatch } from '../advice/words.ts';
import type { AdviceFacts, PolledBatch } from './advice-facts.ts';
import { findQuotaWaits } from './quota-advice.ts';

type Batch = PolledBatch & AdviceFacts;
type Own = Findings['own'];

/** The problems are not yet arranged. */
export function findProblems(batch: Batch): { own: Own[]; problems: Problem[] } {
  const { jobAdvice, suspectAdvice, refusedItems } = batch;
  const stream = adviseOnStream(batch);
  const duplicates = adviseOnDuplicates(batch);
  const blockers = [...findStops(batch), ...findPauses(batch), findOtherHeld(batch)];
  const refusal = adviseOnRefusal(batch);
  const unsent = [...refusedItems, reportSentElsewhere(batch)];
  const tries = warnOfTries(batch);
  const quotas = findQuotaWaits(batch);
  const onlyFailing = adviseOnOnlyFailing(batch);
  const own =
    batch.sendingBatch && !onlyFailing
      ? [duplicates, refusal && { ...refusal, outlook: duplicates!.outlook }]
      : [
          stream,
          onlyFailing ? undefined : duplicates,
          adviseOnWait(batch, blockers),
          refusal,
          // An offer to send cancelled jobs after all would undo the cancels that this advice has just asked for.
          onlyFailing && jobAdvice?.own.outlook !== 'open_step' ? undefined : jobAdvice?.own,
          ...unsent,
          ...tries,
          suspectAdvice?.own,
          ...quotas,
          onlyFailing,
        ];
  const failing = oneForEachJob([onlyFailing, refusal, ...tries].filter((each) => each != null));
  const ofJobs = [...(jobAdvice?.problems ?? []), ...(suspectAdvice?.problems ?? [])];
  const problems = [
    stream,
    onlyFailing ? undefined : duplicates,
    ...blockers,
    ...quotas,
    ...ofJobs,
    ...unsent,
    ...failing,
  ];
  return { own: own.filter((each) => each != null), problems: problems.filter((each) => each != null) };
}

/** The poll's own `advice`: the problems that its requests belong to, each with its step, and then the other titles. */
export function summarize(own: readonly Own[], problems: readonly Problem[]): Finding | undefined {
  const urgent = own.find(({ title, outlook }) => title && outlook === 'open_step') ?? problems[0] ?? own[0];
  if (urgent === undefined) return undefined;
  const requests = own.flatMap((each) => each.requests);
  const firsts = requests.length > 0 ? own.filter((each) => each.requests.length > 0) : [urgent];
  // Several findings can concern one job, and then have the same title.
  const othersOf = (first: Own) => own.filter(({ title }) => title && title === first.title);
  const leads = firsts.flatMap((first) => [first, ...othersOf(first).filter(({ text }) => !first.text.includes(text))]);
  const titleOf = (title: string) => `${problems.filter((each) => each.title === title).map(fullTitle)[0] ?? title}.`;
  const start = say(...new Set(leads.flatMap(({ title, text }) => [title && titleOf(title), text]))).text;
  const titles = problems.map((each) => `${fullTitle(each)}.`).filter((title) => !` ${start}`.includes(` ${title}`));
  const summary = say(start, ...titles, problems.length === maxProblems && 'Its /failures may have more causes.');
  return { ...summary, requests, outlook: combineOutlooks(own.map(({ outlook }) => outlook)) };
}

function adviseOnStream({ batchId, status, stream, counts }: Batch): Problem | undefined {
  if (stream === null || stream === 'writing' || (status === 'cancelled' && stream !== 'abandoned')) return undefined;
  const title = `The stream broke off after ${counts.total.toLocaleString('en-US')} of its items`;
  const found = (outlook: Outlook, ...step: Part[]) =>
    problem('broken_stream', { title, needsAction: status !== 'cancelled' }, outlook, ...step);
  if (status === 'cancelled') return found('final', 'Sluice has closed it since.');
  const sendAsNew =
    'Send it again as a new batch, and test that one. Keep the keys of the items, and leave out the stored items that had no key, because they would be sent twice.';
  if (stream === 'abandoned')
    return found('final', 'Sluice has closed it since, so the stream needs a new Idempotency-Key.', sendAsNew);
  const close = say('If you want no more items, close it.', post(`/v1/batches/${batchId}/close`, 'not_wanted'));
  if (stream === 'broken') return found('final', 'It had no Idempotency-Key.', sendAsNew, close);
  return found('open_step', 'Send the same lines again under the same Idempotency-Key.', close);
}

/** A cancel does not end the jobs of a batch's duplicates. */
function adviseOnDuplicates({ status, jobs, sendingBatch, areDuplicatesStuck }: Batch): Problem | undefined {
  const active = jobs.scheduled + jobs.ready + jobs.running;
  if (!sendingBatch && (status !== 'cancelled' || active === 0)) return undefined;
  return problem(
    'duplicates',
    { title: `The cancel has not ended ${numberOfJobs(active)} of its duplicates`, jobs: active },
    areDuplicatesStuck ? 'open_step' : 'goes_on',
    areDuplicatesStuck ? 'They wait for a person, and /v1/jobs/{job_id}/explain says why.' : 'They go on.',
    sendingBatch && `They belong to the batch ${sendingBatch}. To stop all its jobs, cancel it.`,
    sendingBatch && post(`/v1/batches/${sendingBatch}/cancel`, 'not_wanted'),
  );
}

/** One for each upstream. `waiting-jobs.ts` adds their jobs. */
function findStops(batch: Batch): Problem[] {
  const { batchId, obstacles, blockingBatch, now } = batch;
  const own = obstacles.filter((each) => each.is === 'stop');
  const stops = own.length > 0 ? own : [findStop(obstacles)].filter((each) => each !== undefined);
  // A resume opens only the lanes of the batch's own jobs.
  const resume = post(`/v1/batches/${own.length > 0 ? batchId : (blockingBatch ?? batchId)}/resume`, 'cause_fixed');
  const distinct = stops.filter((stop) => stop === stops.find(({ name }) => name === stop.name));
  return distinct.map((stop) => {
    const rule = statedLimitRule(stop.response);
    const cause = stop.refused ? `: ${stop.message}` : '';
    const badJob = stop.name === upstreamOfBadJob(batch) ? batch.possiblyBadJob : null;
    return problem(
      'stopped',
      { title: stopCause(stop).slice(0, -1) + cause, jobId: badJob ?? stop.job_id, upstream: stop.name },
      'open_step',
      rule && statedLimitAdvice(stop.name, rule),
      nextTryOf(stop, now) ?? 'Sluice does not try again by itself.',
      'New credentials continue the jobs. After any other correction, resume.',
      badJob &&
        `Perhaps only the job ${keyOf(batch, badJob)} is at fault. If other calls to that API work, resume. If it is refused again, cancel that job, and resume once more.`,
      resume,
    );
  });
}

function upstreamOfBadJob({ possiblyBadJob, examples }: Batch): string | undefined {
  return possiblyBadJob ? examples.get(possiblyBadJob)?.upstream : undefined;
}

/** A pause has a count only if it surely keeps back all waiting jobs. */
function findPauses({ obstacles, now, jobs, upstreams, waitsForPerson }: Batch): Problem[] {
  const all = [...obstacles, ...obstacles.flatMap((each) => (each.is === 'order' && each.obstacles) || [])];
  const pauses = all.filter(({ is }) => is === 'paused' || is === 'restored');
  const titles = [...new Set(pauses.map((pause) => causeOf(pause, now).slice(0, -1)))];
  const hasOthers = titles.length > 1 || jobs.held > 0 || findStop(obstacles) !== undefined;
  const coversAll = pauses.every(({ kind }) => kind === 'service' || (kind === 'upstream' && upstreams.length === 1));
  const count = waitsForPerson && (coversAll || !hasOthers) ? jobs.scheduled + jobs.ready : null;
  return titles.map((title) =>
    problem('paused', { title, jobs: count }, 'open_step', 'The jobs go on when an administrator ends the pause.'),
  );
}

function findOtherHeld({ jobs, condition, waitsForPerson, blockingBatch }: Batch): Problem | undefined {
  if (!waitsForPerson || jobs.held > 0 || ['paused', 'stopped'].includes(condition.state)) return undefined;
  const waiting = jobs.scheduled + jobs.ready;
  return problem(
    'order_blocked',
    { title: `A held job of another batch is in the way of ${numberOfJobs(waiting)}`, jobs: waiting },
    'open_step',
    `That batch has the next step. See GET ${blockingBatch ? `/v1/batches/${blockingBatch}` : '/v1/jobs?state=held'} first.`,
  );
}

/** While other jobs go on, a stop or a pause is no part of the poll's own step. */
function adviseOnWait(batch: Batch, blockers: ReadonlyArray<Problem | undefined>): Own | undefined {
  const { jobs, condition, jobAdvice } = batch;
  if (!batch.waitsForPerson) return undefined;
  const blocker = blockers.find((each) => each?.kind === condition.state || each?.kind === 'order_blocked');
  if (blocker !== undefined || jobs.held === 0) return blocker;
  if (!jobAdvice) return pollAgain;
  // Its own step is for only one problem, which may not be that of the held job.
  return jobAdvice.own.outlook === 'final' ? { ...say(), outlook: 'open_step' } : undefined;
}

/** While other jobs go on, it is only a warning. */
function adviseOnRefusal(batch: Batch): Problem | undefined {
  const { batchId, refusal, condition, waitsForPerson } = batch;
  if (!refusal) return undefined;
  const { jobId, status, error, keepsAll } = refusal;
  const title = `The API refuses a lookup or poll for ${keyOf(batch, jobId)} (${error ?? status})`;
  const correct = `Sluice keeps trying. Correct ${status === 401 ? 'the credentials' : 'the cause'}`;
  const facts = { title, jobId, needsAction: true };
  // The advice for a stopped lane has the same request.
  if (!keepsAll || (waitsForPerson && condition.state === 'stopped'))
    return problem('failing', facts, 'final', `${correct}.`);
  const resume = post(`/v1/batches/${batchId}/resume`, 'cause_fixed');
  return problem('failing', facts, 'open_step', `${correct}, and resume to try at once.`, resume);
}

/** Its cancel names one job, because the others may be good jobs that wait behind it, or at a shard that is down. */
function adviseOnOnlyFailing(batch: Batch): Problem | undefined {
  const { onlyFailing: job, doubles } = batch;
  if (!job || (job.waitsForQuota && findQuotaWaits(batch).some(({ needsAction }) => needsAction))) return undefined;
  const facts = { title: titleOfFailing(batch, job.jobId), jobId: job.jobId };
  if (job.metSpentQuota) return problem('failing', facts, 'open_step', quotaAdvice, describeFailing(job));
  return problem(
    'failing',
    facts,
    'open_step',
    job.isLookup
      ? `Its call may have taken effect, so do not submit it again. If the API is only down, nothing needs doing. Otherwise, check "get" in the upstream's lookups.`
      : 'Each unfinished job keeps failing, or waits behind such a job or for a person. If the API is only down, nothing needs doing.',
    describeFailing(job),
    job.otherBatch === null && !doubles && offerCorrection(job),
    !job.waitsForQuota && offerCancel(job),
  );
}

function reportSentElsewhere({ elsewhere: jobs }: Batch): Problem | undefined {
  if (jobs === 0) return undefined;
  const title = `This batch has not sent ${numberOfJobs(jobs)} that had succeeded at another base_url`;
  const step = `If the API has only moved, do nothing. If it is another system, submit those items under new keys, ${testNewBatch}.`;
  return problem('not_sent', { title, jobs, needsAction: true }, 'final', step);
}

/** A warning opens no step, because Sluice still tries these jobs. It knows only one example of each. */
function warnOfTries(batch: Batch): Problem[] {
  const { batchId, refusedPoll, failedLookup, refusal, doubles, throttledAlone, possiblyBadJob, onlyFailing } = batch;
  const { failingJob } = batch;
  const found: Problem[] = [];
  const warn = (jobId: string, step: Part, title = titleOfFailing(batch, jobId)) =>
    found.push(problem('failing', { title, jobId, needsAction: jobId === doubles?.jobId }, 'final', step));
  if (failingJob && !onlyFailing)
    warn(failingJob.jobId, say(describeFailing(failingJob), !doubles && offerCorrection(failingJob)));
  if (doubles) warn(doubles.jobId, doubles.warning);
  if (refusedPoll && refusedPoll.status !== refusal?.status) {
    const { jobId, status } = refusedPoll;
    const step = `If operation_path in GET /v1/jobs/${jobId} is wrong, correct follow.get, and the next polls use it.`;
    warn(jobId, step, `The poll of an operation for ${keyOf(batch, jobId)} has got a ${status}`);
  }
  const failingLookup = onlyFailing?.isLookup ? onlyFailing : null;
  if (failedLookup && ![refusal?.status, failingLookup?.status].includes(failedLookup.status)) {
    const { jobId, status, error } = failedLookup;
    const step =
      status < 300
        ? `Check the upstream's lookups, and the next search uses your correction. In the last search, ${error}.`
        : `Sluice looks again. If that status stays, check "get" in the upstream's lookups, and whether its credentials may read there.`;
    warn(jobId, step, `The lookup for ${keyOf(batch, jobId)} has got a ${status}`);
  }
  if (throttledAlone) {
    const see = `See "failing" in GET /v1/batches/${batchId}/failures for the next step.`;
    warn(throttledAlone, `That job gets only 429s, although other calls have succeeded. ${see}`);
  }
  // The entry of a stop has this step.
  if (possiblyBadJob && !onlyFailing && !findStops(batch).some(({ jobId }) => jobId === possiblyBadJob))
    warn(
      possiblyBadJob,
      'Sluice cannot tell whether the job or the API is at fault. If other calls to that API work, cancel that job.',
    );
  return found;
}

function titleOfFailing(batch: Batch, jobId: string): string {
  const lookup = batch.onlyFailing?.isLookup && batch.onlyFailing.jobId === jobId ? batch.onlyFailing : null;
  const { status = null, message = null } = (lookup ? { status: lookup.status } : batch.examples.get(jobId)) ?? {};
  const cause = status === null ? 'without a response' : `with ${status}`;
  return `The ${lookup ? 'lookups' : 'calls'} for ${keyOf(batch, jobId)} keep failing ${cause}${quote(message)}`;
}

function keyOf({ examples }: Batch, jobId: string): string {
  return JSON.stringify(examples.get(jobId)?.key ?? jobId);
}

function oneForEachJob(problems: readonly Problem[]): Problem[] {
  return [...Map.groupBy(problems, ({ jobId }) => jobId).values()].map((same) => ({
    ...same[0]!,
    ...say(...same),
    needsAction: same.some(({ needsAction }) => needsAction),
  }));
}
