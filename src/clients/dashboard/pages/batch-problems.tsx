/** The `problems` of a batch's poll as cards, each with a button for each advised request. */
import { retryOfAll } from '../../library/advice/advised-retry.ts';
import type {
  BatchProblem,
  BatchProgress,
  FailingGroup,
  Job,
  FailureGroups as Report,
} from '../../library/generated/api-types.ts';
import { ignoreNotFound } from '../../library/not-found.ts';
import { call, type Request } from '../api.ts';
import { counted } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { RequestButton } from './advised-action.tsx';
import { FailureGroups } from './failure-groups.tsx';
import { type Findings, ProblemCard } from './problem-card.tsx';
import { Stopped } from './stopped.tsx';

/** A poll lists no more. */
const maxProblems = 10;

export function BatchProblems({ batchId }: { readonly batchId: string }) {
  const polled = usePolled(`problems of ${batchId}`, {}, (_, request) => readFindings(batchId, request));
  return <Loaded from={polled}>{(findings) => <Cards findings={findings} />}</Loaded>;
}

async function readFindings(batchId: string, request: Request): Promise<Findings> {
  const [batch, report] = await Promise.all([
    call<BatchProgress>('GET', `/v1/batches/${batchId}`, request),
    call<Report>('GET', `/v1/batches/${batchId}/failures`, request),
  ]);
  const examples = [...(batch.problems ?? []).filter(({ kind }) => kind !== 'deleted'), ...(report.failing ?? [])];
  const ids = new Set(examples.flatMap(({ job_id }) => job_id ?? []));
  const jobs = await Promise.all(
    [...ids].map((id) => call<Job>('GET', `/v1/jobs/${id}`, request).catch(ignoreNotFound)),
  );
  return { batch, report, jobs: jobs.filter((job) => job != null) };
}

function Cards({ findings }: { readonly findings: Findings }) {
  const { batch, report } = findings;
  const { batch_id: batchId, held_by: stop, problems = [] } = batch;
  const stops = problems.filter(({ kind }) => kind === 'stopped');
  const upstreamOf = (entry: BatchProblem) => findings.jobs.find(({ job_id }) => job_id === entry.job_id)?.upstream;
  const ofStop = stops.find((each) => upstreamOf(each) === stop?.upstream) ?? stops[0];
  const isSample = problems.some(({ advice }) => advice.includes(`${batchId}/failures`));
  const retry = retryOfAll(batch);
  return (
    <div class="problems">
      {[...problems, ...findEarlyFailing(findings)].map((problem) =>
        stop && problem === ofStop ? (
          <Stopped key="stop" batch={batch} stop={stop} entry={problem} />
        ) : (
          <ProblemCard key={keyOf(problem)} problem={problem} findings={findings} />
        ),
      )}
      {stop && ofStop === undefined && <Stopped batch={batch} stop={stop} />}
      {retry && (
        <p>
          One retry covers all causes. <RequestButton request={retry} state="all failed" />
        </p>
      )}
      {(isSample || problems.length === maxProblems) && (
        <details open={isSample}>
          <summary>All causes</summary>
          <FailureGroups batchId={batchId} from={{ data: report }} />
        </details>
      )}
    </div>
  );
}

/** The kind, the status and the message, without their numbers and other values, so that a growing card keeps the focus. */
function keyOf({ kind, title }: BatchProblem): string {
  return `${kind} ${/\b\d{3}(?=:| that|$)/.exec(title)} ${/: ".*/s.exec(title)?.[0].replace(/\S*[\d@]\S*/g, '')}`;
}

/** A poll names a failing job only after five minutes, but a person who watches the page wants to know at once. */
function findEarlyFailing({ batch: { problems = [] }, report, jobs }: Findings): BatchProblem[] {
  const named = jobs.filter((job) => problems.some(({ kind, job_id }) => kind === 'failing' && job_id === job.job_id));
  const isNamed = ({ upstream, status }: FailingGroup) =>
    named.some((job) => job.upstream === upstream && job.last_call?.status === status);
  return (report.failing ?? [])
    .filter((group) => !isNamed(group))
    .map((group) => {
      const { jobs, status, message } = group;
      const subject = `${report.failing_sampled ? 'At least ' : ''}${counted(jobs, 'job')} ${jobs === 1 ? 'is' : 'are'}`;
      const cause = `${status === null ? 'without a response' : `with ${status}`}${message ? `: ${JSON.stringify(message)}` : ''}`;
      const { status: _, message: __, ...rest } = group;
      return { ...rest, kind: 'failing', needs_action: false, title: `${subject} failing ${cause}` };
    });
}
