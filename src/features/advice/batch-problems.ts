/**
 * Turns the facts of a batch into its problems, apart from its ended jobs (job-problems.ts). Pure.
 *
 * A problem `leads` if its step is due now. A stop, for example, leads only once no other job goes on. problem-list.ts
 * makes the poll's own step of the leading problems.
 */
import {
  accountsOf,
  causeOf,
  nextTryOf,
  numberOfJobs,
  ownHeaderRemedy,
  stopCause,
  timeOfDay,
} from '../../engine/decisions/reports/cause.ts';
import { findStop, type Obstacle } from '../../engine/decisions/reports/obstacle.ts';
import { statedLimitRule } from '../../engine/decisions/reports/stated-limit.ts';
import type { AdviceFacts, PolledBatch } from './batch-facts.ts';
import { catalogue } from './catalogue.ts';
import { describeFailing, offerCancel, offerCorrection, quotaAdvice } from './failing.ts';
import { problemOf } from './obstacle-problems.ts';
import { combineOutlooks } from './outlook.ts';
import { type Facts, type Outlook, ownerMustAct, type Problem, problem } from './problem.ts';
import { type Findings, isCancel, outlookOf } from './problem-list.ts';
import { statedLimitAdvice } from './refusal.ts';
import { post } from './requests.ts';
import { failuresOf, item, type Part, piece, pollOf, say, words } from './say.ts';
import { quote } from './titles.ts';
import { testNewBatch } from './words.ts';

type Batch = PolledBatch & AdviceFacts;

/** null: nothing is wrong. The problems are in the order in which a program should try their steps. */
export function findProblems(batch: Batch): Findings | null {
  const { jobAdvice, suspectAdvice, waitsForPerson, jobs } = batch;
  const ofObstacles = findObstacleProblems(batch);
  const onlyFailing =
    ofObstacles.some(isSpentQuota) && batch.onlyFailing?.waitsForQuota ? undefined : findOnlyFailing(batch);
  const [duplicates, refusal] = [onlyFailing ? undefined : findDuplicates(batch), findRefusal(batch)];
  const failing = oneForEachJob([onlyFailing, refusal, ...warnOfTries(batch)].filter((each) => each != null));
  // An offer to send cancelled jobs after all would undo the cancels that `onlyFailing` asks for.
  const offersJobs = !onlyFailing || jobAdvice?.outlook === 'open_step';
  const all = [
    ...[findStream(batch), duplicates, ...findStops(batch), ...findPauses(batch), findOtherHeld(batch)],
    ...failing.filter(({ is }) => is === 'questions_refused'),
    ...(jobAdvice?.problems ?? []).map((each) => (offersJobs ? each : { ...each, leads: false })),
    ...[...(suspectAdvice?.problems ?? []), ...batch.refusedItems, findSentElsewhere(batch), ...ofObstacles],
    ...failing.filter(({ is }) => is !== 'questions_refused' && is !== 'only_failing'),
    failing.find(({ is }) => is === 'only_failing'),
  ].filter((each) => each != null);
  const ofDuplicates = duplicates && (ownerMustAct(duplicates) ? 'open_step' : 'goes_on');
  // The other batch has the steps for the jobs of these duplicates.
  if (batch.sendingBatch && ofDuplicates) {
    const leads = ({ is }: Problem) => is === duplicates.is || is === 'questions_refused';
    return { problems: all.map((each) => ({ ...each, leads: leads(each) })), outlook: ofDuplicates };
  }
  const outlooks: Array<Outlook | undefined> = [ofDuplicates, jobAdvice?.outlook, suspectAdvice?.outlook];
  // A held job keeps the batch waiting, whatever the step of its cause is. Without a cause, the job has just changed.
  if (waitsForPerson && jobs.held > 0 && jobAdvice?.outlook !== 'goes_on')
    outlooks.push(jobAdvice ? 'open_step' : 'goes_on');
  if (all.length === 0 && !outlooks.some(Boolean)) return null;
  return { problems: all, outlook: combineOutlooks([outlookOf(all), ...outlooks]) };
}

function findStream({ batchId, status, stream, counts }: Batch): Problem | undefined {
  if (stream === null || stream === 'writing' || (status === 'cancelled' && stream !== 'abandoned')) return undefined;
  const facts = {
    title: `The stream broke off after ${counts.total.toLocaleString('en-US')} of its items`,
    leads: true,
  };
  if (status === 'cancelled') return problem('stream_cancelled', facts);
  const sendAsNew =
    'Send it again as a new batch, and test that one. Keep the keys of the items, and leave out the stored items that had no key, because they would be sent twice.';
  if (stream === 'abandoned')
    return problem(
      'stream_lost',
      facts,
      'Sluice has closed it since, so the stream needs a new Idempotency-Key.',
      sendAsNew,
    );
  const close = say('If you want no more items, close it.', post(`/v1/batches/${batchId}/close`, 'not_wanted'));
  if (stream === 'broken') return problem('stream_lost', facts, 'It had no Idempotency-Key.', sendAsNew, close);
  return problem('stream_broken', facts, 'Send the same lines again under the same Idempotency-Key.', close);
}

/** A cancel does not end the jobs of a batch's duplicates. */
function findDuplicates({ status, jobs, sendingBatch, areDuplicatesStuck }: Batch): Problem | undefined {
  const active = jobs.scheduled + jobs.ready + jobs.running;
  if (!sendingBatch && (status !== 'cancelled' || active === 0)) return undefined;
  return problem(
    areDuplicatesStuck ? 'duplicates_stuck' : 'duplicates',
    { title: `The cancel has not ended ${numberOfJobs(active)} of its duplicates`, jobs: active, leads: true },
    areDuplicatesStuck ? 'They wait for a person, and the explanation of each job says why.' : 'They go on.',
    sendingBatch &&
      words`They belong to ${piece('batch', `the batch ${sendingBatch}`, sendingBatch)}. To stop all its jobs, cancel it.`,
    sendingBatch && post(`/v1/batches/${sendingBatch}/cancel`, 'not_wanted'),
  );
}

/** One for each upstream. `waiting-jobs.ts` adds their jobs. */
function findStops(batch: Batch): Problem[] {
  const { batchId, obstacles, blockingBatch, now, possiblyBadJob, examples } = batch;
  const own = obstacles.filter((each) => each.is === 'stop');
  const stops = own.length > 0 ? own : [findStop(obstacles)].filter((each) => each !== undefined);
  // A resume opens only the lanes of the batch's own jobs.
  const resume = post(`/v1/batches/${own.length > 0 ? batchId : (blockingBatch ?? batchId)}/resume`, 'cause_fixed');
  const distinct = stops.filter((stop) => stop === stops.find(({ name }) => name === stop.name));
  return distinct.map((stop) => {
    const { name: upstream, status, message } = stop;
    const rule = statedLimitRule(stop.response);
    const title = stopCause(stop).slice(0, -1) + (stop.refused ? `: ${message}` : '');
    const remedy = ownHeaderRemedy(stop);
    const badJob = examples.get(possiblyBadJob ?? '')?.upstream === upstream ? possiblyBadJob : null;
    return problem(
      'stop',
      { title, job_id: badJob ?? stop.job_id, upstream, status, message, leads: waitsAs('stopped', batch) },
      rule && statedLimitAdvice(upstream, rule),
      nextTryOf(stop, now) ?? 'Sluice does not try again by itself.',
      remedy ? `${remedy} Then resume the new batch.` : 'New credentials continue the jobs.',
      'After any other correction, resume.',
      badJob &&
        words`Perhaps only the job ${item(keyOf(batch, badJob))} is at fault. If other calls to that API work, resume. If it is refused again, cancel that job, and resume once more.`,
      resume,
    );
  });
}

function waitsAs(state: 'stopped' | 'paused', { waitsForPerson, condition }: Batch): boolean {
  return waitsForPerson && condition.state === state;
}

/** The obstacles of the batch's lanes, and of the jobs that are ahead of its jobs in an order. */
function allObstacles({ obstacles }: Batch): Obstacle[] {
  return obstacles.flatMap((each) => [each, ...((each.is === 'order' && each.obstacles) || [])]);
}

/** A pause has a count only if it surely keeps back all waiting jobs. */
function findPauses(batch: Batch): Problem[] {
  const { obstacles, now, jobs, upstreams, waitsForPerson } = batch;
  const all = allObstacles(batch).filter((each) => each.is === 'paused' || each.is === 'restored');
  const pauses = new Map(all.map((pause) => [`${pause.kind} ${pause.name}`, pause]));
  const hasOthers = pauses.size > 1 || jobs.held > 0 || findStop(obstacles) !== undefined;
  const coversAll = all.every(({ kind }) => kind === 'service' || (kind === 'upstream' && upstreams.length === 1));
  const count = waitsForPerson && (coversAll || !hasOthers) ? jobs.scheduled + jobs.ready : null;
  return [...pauses].map(([cause, pause]) => {
    const facts = { title: causeOf(pause, now).slice(0, -1), cause, jobs: count, leads: waitsAs('paused', batch) };
    return problem(pause.is, facts, 'The jobs go on when an administrator ends the pause.');
  });
}

/** `waiting-jobs.ts` counts its jobs. */
function findOtherHeld(batch: Batch): Problem | undefined {
  const { jobs, obstacles, waitsForPerson, blockingBatch } = batch;
  const isOnlyCause = jobs.held === 0 && !waitsAs('paused', batch) && !waitsAs('stopped', batch);
  const isBehindOther = obstacles.some((each) => each.is === 'order' && (each.head === 'held' || each.is_behind_held));
  if (!waitsForPerson || !(isOnlyCause || isBehindOther)) return undefined;
  const where = blockingBatch ? pollOf(blockingBatch) : 'the list of held jobs';
  const facts = { title: 'A held job of another batch is in the way', leads: isOnlyCause };
  return problem('behind_held', facts, words`That batch has the next step. See ${where} first.`);
}

/**
 * The problems of the overview that keep jobs of this batch waiting, one for each upstream and kind. None has a request:
 * Sluice tests an API by itself, and a program must not cancel good jobs one after the other.
 */
function findObstacleProblems(batch: Batch): Problem[] {
  const found = allObstacles(batch).flatMap((obstacle) => {
    if (['stop', 'paused', 'restored', 'failing'].includes(obstacle.is)) return [];
    // The batch has jobs there, even if none is due at this moment.
    const each = problemOf(obstacle.is === 'probing' ? { ...obstacle, busy: true } : obstacle, batch.now);
    return each && catalogue[each.is].poll ? forOwner(each, obstacle, batch) : [];
  });
  const unreached = new Set(found.flatMap(({ is, upstream }) => (is === 'cannot_connect' ? upstream : [])));
  const own = found.filter(({ is, upstream }) => is !== 'long_outage' || !unreached.has(upstream));
  return [...new Map(own.toReversed().map((each) => [each.id, each])).values()].toReversed();
}

/** The job of an obstacle may be another tenant's, and a worker's host concerns only an operator. */
function forOwner({ is, title, upstream = null, step }: Problem, obstacle: Obstacle, batch: Batch): Problem {
  const { now, jobs, onlyFailing } = batch;
  const facts = { title: title.slice(0, -1), upstream };
  if (!('closed_until' in obstacle) || !(isSpentQuota({ is }) || is === 'long_cooldown'))
    return problem(is, facts, 'This concerns an administrator.', catalogue[is].step ?? step);
  const { name, status, message, spent_since, until } = obstacle;
  const [accounts, said] = [accountsOf(obstacle).words, { upstream: name, status, message, leads: true }];
  if (isSpentQuota({ is })) {
    const title = `${name} has refused every call${accounts} since ${timeOfDay(spent_since!, now)} with ${status}${quote(message)}`;
    const count = onlyFailing?.waitsForQuota ? jobs.scheduled + jobs.ready + jobs.running : null;
    return problem(is, { ...said, title, jobs: count }, quotaAdvice);
  }
  const cure = status! >= 500 ? 'the API is back' : 'you raise the quota at the provider';
  return problem(
    is,
    { ...said, title: `${name} takes no calls${accounts} until ${timeOfDay(until!, now)}${quote(message)}` },
    `The jobs then go on by themselves. If ${cure} before that, have an administrator resume ${name}.`,
  );
}

function isSpentQuota({ is }: Pick<Problem, 'is'>): boolean {
  return is === 'spent_quota' || is === 'quota_outage';
}

/** While other jobs go on, it is only a warning. */
function findRefusal(batch: Batch): Problem | undefined {
  if (!batch.refusal) return undefined;
  const { jobId, status, error, keepsAll } = batch.refusal;
  const title = `The API refuses a lookup or poll for ${JSON.stringify(keyOf(batch, jobId))} (${error ?? status})`;
  const correct = `Sluice keeps trying. Correct ${status === 401 ? 'the credentials' : 'the cause'}`;
  const facts = { ...ofJob(batch, jobId), title, cause: `refused:${status}`, status, message: error, jobs: null };
  // The advice for a stopped lane has the same request.
  if (!keepsAll || waitsAs('stopped', batch)) return problem('question_refused', facts, `${correct}.`);
  const resume = post(`/v1/batches/${batch.batchId}/resume`, 'cause_fixed');
  return problem('questions_refused', facts, `${correct}, and resume to try at once.`, resume);
}

/** Its cancel names one job, because the others may be good jobs that wait behind it, or at a shard that is down. */
function findOnlyFailing(batch: Batch): Problem | undefined {
  const { onlyFailing: job, doubles } = batch;
  if (!job) return undefined;
  if (job.metSpentQuota) return problem('only_failing', ofJob(batch, job.jobId), quotaAdvice, describeFailing(job));
  return problem(
    'only_failing',
    ofJob(batch, job.jobId),
    job.isLookup
      ? `Its call may have taken effect, so do not submit it again. If the API is only down, nothing needs doing. Otherwise, check "get" in the upstream's lookups.`
      : 'Each unfinished job keeps failing, or waits behind such a job or for a person. If the API is only down, nothing needs doing.',
    describeFailing(job),
    job.otherBatch === null && !doubles && offerCorrection(job),
    !job.waitsForQuota && offerCancel(job),
  );
}

function findSentElsewhere({ elsewhere: jobs }: Batch): Problem | undefined {
  if (jobs === 0) return undefined;
  const title = `This batch has not sent ${numberOfJobs(jobs)} that had succeeded at another base_url`;
  const step = `If the API has only moved, do nothing. If it is another system, submit those items under new keys, ${testNewBatch}.`;
  return problem('sent_elsewhere', { title, jobs, leads: true }, step);
}

/** A warning opens no step, because Sluice still tries these jobs. It knows only one example of each. */
function warnOfTries(batch: Batch): Problem[] {
  const { batchId, refusedPoll, failedLookup, refusal, doubles, throttledAlone, possiblyBadJob, onlyFailing } = batch;
  const { failingJob } = batch;
  const found: Problem[] = [];
  const warn = (jobId: string, step: Part, facts?: Partial<Facts>) =>
    found.push(
      problem(jobId === doubles?.jobId ? 'may_double' : 'failing', { ...ofJob(batch, jobId), ...facts }, step),
    );
  const ofQuestion = (question: string, jobId: string, status: number) => {
    const title = `The ${question} for ${JSON.stringify(keyOf(batch, jobId))} has got a ${status}`;
    return { title, cause: `${question.split(' ')[0]}:${status}`, status, message: null, jobs: null };
  };
  if (failingJob && !onlyFailing)
    warn(failingJob.jobId, say(describeFailing(failingJob), !doubles && offerCorrection(failingJob)));
  if (doubles) warn(doubles.jobId, doubles.warning);
  if (refusedPoll && refusedPoll.status !== refusal?.status) {
    const { jobId, status } = refusedPoll;
    const step = words`If operation_path in ${piece('job', `GET /v1/jobs/${jobId}`, jobId)} is wrong, correct follow.get, and the next polls use it.`;
    warn(jobId, step, ofQuestion('poll of an operation', jobId, status));
  }
  const failingLookup = onlyFailing?.isLookup ? onlyFailing : null;
  if (failedLookup && ![refusal?.status, failingLookup?.status].includes(failedLookup.status)) {
    const { jobId, status, error } = failedLookup;
    const step =
      status < 300
        ? `Check the upstream's lookups, and the next search uses your correction. In the last search, ${error}.`
        : `Sluice looks again. If that status stays, check "get" in the upstream's lookups, and whether its credentials may read there.`;
    warn(jobId, step, ofQuestion('lookup', jobId, status));
  }
  if (throttledAlone) {
    const see = words`See "failing" in ${failuresOf(batchId)} for the next step.`;
    warn(throttledAlone, say('That job gets only 429s, although other calls have succeeded.', see));
  }
  // The entry of a stop has this step.
  if (possiblyBadJob && !onlyFailing && !findStops(batch).some(({ job_id }) => job_id === possiblyBadJob))
    warn(
      possiblyBadJob,
      'Sluice cannot tell whether the job or the API is at fault. If other calls to that API work, cancel that job.',
    );
  return found;
}

/** A job that Sluice still tries stands for all that fail alike. */
function ofJob(batch: Batch, jobId: string): Facts {
  const lookup = batch.onlyFailing?.isLookup && batch.onlyFailing.jobId === jobId ? batch.onlyFailing : null;
  const { upstream = null, hasMore, ...example } = batch.examples.get(jobId) ?? {};
  const facts: Partial<Facts> = lookup
    ? { status: lookup.status, cause: 'lookups' }
    : { ...example, ...shareOf(batch, jobId) };
  const { status = null, message = null, jobs = 0 } = facts;
  const key = JSON.stringify(keyOf(batch, jobId));
  const subject = jobs! > 1 ? `${hasMore ? 'at least ' : ''}${numberOfJobs(jobs!)}, such as ${key},` : key;
  const cause = `${batch.upstreams.length > 1 ? `at ${upstream} ` : ''}${status === null ? 'without a response' : `with ${status}`}`;
  const title = `The ${lookup ? 'lookups' : 'calls'} for ${subject} keep failing ${cause}${quote(message)}`;
  return { title, cause: facts.cause, job_id: jobId, jobs: jobs || null, upstream, status, message, leads: true };
}

/** Divides the jobs of one cause among its entries, so that no job counts twice and no two entries have one id. */
function shareOf(batch: Batch, jobId: string): Pick<Facts, 'cause' | 'jobs'> {
  const { examples, onlyFailing, failingJob, doubles, throttledAlone, possiblyBadJob } = batch;
  const { cause, jobs = 0, risky = 0 } = examples.get(jobId) ?? {};
  const named = [(onlyFailing ?? failingJob)?.jobId, doubles?.jobId, throttledAlone, possiblyBadJob];
  const alike = named.filter((id) => id && examples.get(id)?.cause === cause);
  if (jobId === doubles?.jobId) return { cause: `${cause}:risky`, jobs: jobId === alike[0] ? jobs : risky };
  if (jobId !== alike[0]) return { cause: jobId, jobs: 0 };
  return { cause, jobs: doubles && alike.includes(doubles.jobId) ? jobs - risky : jobs };
}

function keyOf({ examples }: Batch, jobId: string): string {
  return examples.get(jobId)?.key ?? jobId;
}

/** The gravest kind comes first, and decides. A call that has taken effect needs its receipt, so a cancel comes last. */
function oneForEachJob(problems: readonly Problem[]): Problem[] {
  return [...Map.groupBy(problems, ({ job_id }) => job_id).values()].map((same) => {
    const step = say(...same.map((each) => each.step));
    const requests = step.requests.toSorted((a, b) => Number(isCancel(a)) - Number(isCancel(b)));
    // The id stays when the same cause becomes graver.
    return { ...same[0]!, id: problem('failing', same[0]!, step).id, step: { ...step, requests } };
  });
}
