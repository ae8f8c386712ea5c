/** The calls of a job in order, with the waits between them on one line each. */
import { useState } from 'preact/hooks';
import type { Attempt, Job } from '../../library/generated/api-types.ts';
import { count, counted, duration, words } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { State } from '../state.tsx';
import { At } from '../time.tsx';

/** Shorter waits are normal and are not shown. */
const shortestWaitMs = 1000;
/** A job can have a thousand calls, each with a page as its response. So the earlier ones are fetched on request. */
export const callsShown = 8;

/** @param job with at least one attempt more than is shown, because a wait begins at the end of the call before */
export function Timeline({ job }: { readonly job: Job }) {
  const [isOpen, setOpen] = useState(false);
  if (job.attempts.length === 0) return <p class="empty">No call has been made yet.</p>;
  const earlier = job.attempts.at(-callsShown - 1)?.number ?? 0;
  return (
    <>
      {earlier > 0 && (
        <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
          <summary>{count(earlier)} earlier calls</summary>
          {isOpen && <EarlierCalls jobId={job.job_id} calls={earlier} />}
        </details>
      )}
      <ol class="timeline">{stepsOf(job).slice(-callsShown)}</ol>
      <Searches job={job} />
    </>
  );
}

const findings: Record<Job['reconciliations'][number]['verdict'], string> = {
  working: 'the API is working',
  ended: 'the operation has ended',
  applied: 'the API has the record',
  failed: 'the record has failed',
  held: 'the record needs a person',
  unfinished: 'the record is unfinished',
  absent: 'the API did not have the record',
  throttled: 'it was throttled',
  unclear: 'the result was unclear',
};

/** The API has accepted the last call, and no poll has decided. */
function hasOperation({ reason, retry_polls }: Job): boolean {
  return reason === 'following' || retry_polls === true;
}

function Searches({ job }: { readonly job: Job }) {
  const searches = job.reconciliations;
  const last = searches.at(-1);
  if (last === undefined) return null;
  const finding = last.error ?? findings[last.verdict];
  // A job of a pack has only some of its polls, so they are not counted.
  if (hasOperation(job) || searches.some(({ verdict }) => verdict === 'working' || verdict === 'ended')) {
    return (
      <p>
        Last poll of its operation, <At time={last.at} />: {finding}
      </p>
    );
  }
  return (
    <p>
      Sluice has searched for its record {counted(searches.length, 'time')}.
      <span class="under">
        Last search, <At time={last.at} />: {finding}
      </span>
    </p>
  );
}

function EarlierCalls({ jobId, calls }: { readonly jobId: string; readonly calls: number }) {
  return (
    <Loaded from={usePolled<Job>(`/v1/jobs/${jobId}`)}>
      {(job) => <ol class="timeline">{stepsOf(job).slice(0, calls)}</ol>}
    </Loaded>
  );
}

function stepsOf(job: Job) {
  const { attempts, created_at } = job;
  return attempts.map((attempt, n) => (
    <Step
      key={attempt.number}
      attempt={attempt}
      since={attempts[n - 1]?.ended_at ?? created_at}
      isAccepted={n === attempts.length - 1 && hasOperation(job)}
    />
  ));
}

interface StepProps {
  readonly attempt: Attempt;
  readonly since: string;
  readonly isAccepted: boolean;
}

function Step({ attempt, since, isAccepted }: StepProps) {
  const { started_at, ended_at, outcome, status, message, error, retry_after_ms: retryAfterMs, late } = attempt;
  const { pack_id, pack_size } = attempt;
  const waitedMs = Date.parse(started_at) - Date.parse(since);
  return (
    <>
      {waitedMs >= shortestWaitMs && <li class="wait">waited {duration(waitedMs)}</li>}
      <li>
        <State is={isAccepted ? 'waiting' : outcome} word="" />
        <span>
          {isAccepted ? 'accepted' : words(outcome)}
          {status !== null && ` ${status}`}{' '}
          <span class="soft">after {duration(Date.parse(ended_at) - Date.parse(started_at))}</span>
          {pack_id !== null && (
            <>
              , in a <a href={link('jobs', null, { pack_id })}>pack of {counted(pack_size ?? 1, 'job')}</a>
            </>
          )}
          <span class="under">
            {error ?? message}
            {retryAfterMs !== null && <> (Retry-After {duration(retryAfterMs)})</>}
            {late !== null && <> (answered late: {late.status ?? words(late.outcome)})</>}
          </span>
        </span>
        <span class="soft">
          <At time={started_at} />
        </span>
      </li>
    </>
  );
}
