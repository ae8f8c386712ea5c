/** The `problems` of a batch's poll as cards, each with a button for each advised request. */
import { retryOfAll } from '../../library/advice/advised-retry.ts';
import type { BatchProblem, BatchProgress, Job, FailureGroups as Report } from '../../library/generated/api-types.ts';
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
  const ofStop = stops.find(({ upstream }) => upstream === stop?.upstream) ?? stops[0];
  const isSample = problems.some(({ is_sample }) => is_sample);
  const retry = retryOfAll(batch);
  return (
    <div class="problems">
      {[...problems, ...findEarlyFailing(findings)].map((problem) =>
        stop && problem === ofStop ? (
          <Stopped key="stop" batch={batch} stop={stop} entry={problem} />
        ) : (
          <ProblemCard key={problem.id} problem={problem} findings={findings} />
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

/** A poll names a failing job only after five minutes, but a person who watches the page wants to know at once. */
function findEarlyFailing({ batch: { problems = [] }, report }: Findings): BatchProblem[] {
  const named = problems.filter(({ kind }) => kind === 'failing' || kind === 'cannot_connect');
  return (report.failing ?? []).flatMap(({ status, message, ...group }) => {
    if (named.some((each) => each.upstream === group.upstream && (each.status ?? null) === status)) return [];
    const subject = `${report.failing_sampled ? 'At least ' : ''}${counted(group.jobs, 'job')} ${group.jobs === 1 ? 'is' : 'are'}`;
    const cause = `${status === null ? 'without a response' : `with ${status}`}${message ? `: ${JSON.stringify(message)}` : ''}`;
    return { ...group, id: group.job_id, kind: 'failing', needs_action: false, title: `${subject} failing ${cause}` };
  });
}
