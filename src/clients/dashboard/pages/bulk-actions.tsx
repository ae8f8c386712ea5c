/** Retries or dismisses jobs that a person has picked. It first asks, and then changes exactly these jobs. */

import { useRef } from 'preact/hooks';
import { signsOfEffect } from '../../../system/effect-question.ts';
import { SluiceError } from '../../library/errors.ts';
import type { JobSummary, Redriven } from '../../library/generated/api-types.ts';
import { inDoubtNote, mayHaveTakenEffect } from '../../library/held-jobs.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call, needsKey } from '../api.ts';
import { count, counted } from '../format.ts';
import { problemText, said } from '../notice.tsx';
import { readAll } from '../read-page.ts';
import type { Route } from '../route.ts';
import { unsuccessful } from '../state.tsx';
import { overtakenNote } from './group-action.tsx';
import { MayRepeat } from './held-calls.tsx';
import { canRetry, isActionable, maxJobs } from './job-actions.ts';

/** Screen readers read out each report of the progress. */
const jobsPerReport = 20;

const whySkipped = 'To see why a job is skipped, retry it on its own page.';

export const verbs = {
  retry: { label: 'Retry', effect: 'will run again', done: 'Retried' },
  dismiss: { label: 'Dismiss', effect: 'will no longer count as dead letters', done: 'Dismissed' },
  cancel: { label: 'Cancel', effect: 'will be cancelled', done: 'Cancelled' },
  erase: {
    label: 'Erase',
    effect: 'will be erased: Sluice cancels unfinished jobs, and removes all requests and answers',
    done: 'Erased',
  },
};
export type Verb = keyof typeof verbs;

interface JobsActionProps {
  readonly children: string;
  readonly verb: 'retry' | 'dismiss';
  readonly read: () => Promise<readonly JobSummary[]>;
  readonly after?: () => void;
}

export function JobsAction({ children, verb, read, after }: JobsActionProps) {
  const planned = useRef<readonly JobSummary[]>([]);
  const ask = async () => {
    const all = await read();
    const jobs = all.filter(verb === 'retry' ? canRetry : (job) => job.dismissed_at === null);
    const note = verb === 'retry' && jobs.length < all.length ? overtakenNote(all.length - jobs.length) : '';
    if (jobs.length === 0) throw new Error(note || `There is no such job to ${verb}.`);
    const dryRun = verb === 'retry' && canRedrive(jobs) ? await redrive(jobs, true) : undefined;
    const skipped = `${counted(dryRun?.skipped ?? 0, 'job')} cannot be retried now. ${whySkipped}`;
    if (dryRun?.redriven === 0) throw new Error(skipped);
    planned.current = jobs;
    return (
      <>
        <Plan verb={verb} jobs={jobs} byState={dryRun?.by_state} />
        {note !== '' && <p>{note}</p>}
        {(dryRun?.skipped ?? 0) > 0 && <p>{skipped}</p>}
      </>
    );
  };
  return (
    <Action ask={ask} run={() => apply(verb, planned.current).finally(after)}>
      {children}
    </Action>
  );
}

interface PlanProps {
  readonly verb: Verb;
  readonly jobs: readonly JobSummary[];
  /** The counts of a dry run. undefined: there was none. */
  readonly byState: Partial<Record<string, number>> | undefined;
}

function Plan({ verb, jobs, byState }: PlanProps) {
  const counts = unsuccessful.flatMap((state) => {
    const length = byState === undefined ? jobs.filter((job) => job.state === state).length : byState[state];
    return length ? counted(length, `${state} job`) : [];
  });
  const inDoubt = jobs.filter((job) => job.state === 'held' && !job.retry_polls && mayHaveTakenEffect(job)).length;
  const endedInDoubt = jobs.filter((job) => job.state !== 'held' && job.in_doubt && !job.retry_polls).length;
  return (
    <>
      <p>
        {counts.join(' and ')} {verbs[verb].effect}. Keep this tab open until it shows the result.
      </p>
      {verb === 'retry' && endedInDoubt > 0 && (
        <p>
          <strong>{counted(endedInDoubt, 'job')} ended in doubt.</strong> {inDoubtNote} {signsOfEffect()}
        </p>
      )}
      {verb === 'retry' && inDoubt > 0 && <MayRepeat jobs={inDoubt} />}
      {verb === 'retry' && inDoubt > 0 && (
        <p>
          {needsRedrive(jobs)
            ? 'A pack that can keep its idempotency key is retried only if all its jobs are among these.'
            : 'The jobs are retried one by one, so a pack that can keep its idempotency key stays held. Retry it from the page of one of its jobs.'}
        </p>
      )}
    </>
  );
}

export async function readMatching(filter: Route['query']): Promise<JobSummary[]> {
  const jobs: JobSummary[] = [];
  for await (const job of readAll<JobSummary>('/v1/jobs', filter)) {
    if (isActionable(job) && job.dismissed_at === null && jobs.push(job) > maxJobs)
      throw new Error(`More than ${count(maxJobs)} jobs match. Narrow the filters, or use the page of dead letters.`);
  }
  return jobs;
}

/** Leaving the page ends the work, and so does a switch of the tenant. The reload for another key must not be refused. */
export function warnBeforeLeaving<T>(work: Promise<T>): Promise<T> {
  const warn = (event: Event) => {
    if (!needsKey.value) event.preventDefault();
  };
  addEventListener('beforeunload', warn);
  return work.finally(() => removeEventListener('beforeunload', warn));
}

function apply(verb: Verb, jobs: readonly JobSummary[]): Promise<string> {
  if (verb === 'retry' && needsRedrive(jobs)) return warnBeforeLeaving(retryAtOnce(jobs));
  return applyToEach(verbs[verb].done, jobs, (job) => call('POST', `/v1/jobs/${job.job_id}/${verb}`));
}

/** A redrive takes only dead letters. */
function canRedrive(jobs: readonly JobSummary[]): boolean {
  return may('admin') && jobs.every(({ state, dismissed_at }) => ['failed', 'held'].includes(state) && !dismissed_at);
}

/** Held jobs keep the key of their pack only if one request retries them all. */
function needsRedrive(jobs: readonly JobSummary[]): boolean {
  return canRedrive(jobs) && jobs.some(({ state }) => state === 'held');
}

function redrive(jobs: readonly JobSummary[], dryRun: boolean): Promise<Redriven> {
  const body = { job_ids: jobs.map((job) => job.job_id), dry_run: dryRun };
  return call<Redriven>('POST', '/admin/dead-letter/redrive', { body });
}

async function retryAtOnce(jobs: readonly JobSummary[]): Promise<string> {
  const { redriven } = await redrive(jobs, false);
  const result = `Retried ${count(redriven)} of ${counted(jobs.length, 'job')}.`;
  if (redriven === jobs.length) return result;
  const withSkipped = `${result} ${whySkipped}`;
  if (redriven === 0) throw new Error(withSkipped);
  return withSkipped;
}

type Change = (job: JobSummary) => Promise<unknown>;

/** @param done the verb for the report, such as `Retried` */
export function applyToEach(done: string, jobs: readonly JobSummary[], change: Change): Promise<string> {
  return warnBeforeLeaving(changeInOrder(done, jobs, change));
}

/** Oldest first and one at a time, so that no retry overtakes an earlier job of its ordering key. */
async function changeInOrder(done: string, jobs: readonly JobSummary[], change: Change): Promise<string> {
  const refusals: string[] = [];
  let changed = 0;
  const progress = () => `${done} ${count(changed)} of ${counted(jobs.length, 'job')}`;
  for (const job of [...jobs].sort((a, b) => (a.job_id < b.job_id ? -1 : 1))) {
    try {
      await change(job);
      changed += 1;
      if (changed % jobsPerReport === 1) said.value = { text: `${progress()} so far …`, failed: false };
    } catch (error) {
      const text = problemText(error as Error);
      if (error instanceof SluiceError && [404, 409].includes(error.status)) refusals.push(text);
      else throw new Error(`${progress()}, and then stopped: ${text}`);
    }
  }
  if (refusals.length === 0) return `${progress()}.`;
  const result = `${progress()}. Skipped ${count(refusals.length)}, for example: ${refusals[0]}`;
  if (changed === 0) throw new Error(result);
  return result;
}
