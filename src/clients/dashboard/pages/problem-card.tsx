/** One problem of a batch: its title, its step, and the buttons that take the step. */
import { plannedEntry } from '../../../system/text-file/not-sent.ts';
import { needsSearch } from '../../library/advice/advised-retry.ts';
import type { BatchProblem, BatchProgress, FailureGroups, Job } from '../../library/generated/api-types.ts';
import { mayPutReceipts } from '../access.ts';
import { Advice } from '../advice.tsx';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import { inPageWords } from '../run/option-words.ts';
import type { StateName } from '../state.tsx';
import { RequestButton } from './advised-action.tsx';
import { DecideCalls, DismissGroup } from './failure-groups.tsx';
import { WentThrough } from './held-calls.tsx';
import { ProposedRule } from './proposed-rule.tsx';
import { SuspectRules } from './suspect-group.tsx';

export interface Findings {
  readonly batch: BatchProgress;
  /** It has the proposed rules, and the labels that the items have in this batch. */
  readonly report: FailureGroups;
  /** The examples of the problems. */
  readonly jobs: readonly Job[];
}

const shapes: Partial<Record<BatchProblem['kind'], StateName>> = {
  failed: 'failed',
  failing: 'error',
  not_accepted: 'rejected',
  stopped: 'stopped',
  paused: 'paused',
};

export function ProblemCard({ problem, findings }: { readonly problem: BatchProblem; readonly findings: Findings }) {
  const {
    kind,
    title,
    needs_action,
    upstream,
    message,
    verdict,
    index,
    job_id: jobId,
    advised_requests: requests,
  } = problem;
  const { batch_id: batchId } = findings.batch;
  const { items: groups, suspects, failing = [], refused = [] } = findings.report;
  const job = findings.jobs.find(({ job_id }) => job_id === jobId);
  const labelOf = ({ job_id, label }: Job) =>
    [...groups, ...failing].find((each) => each.job_id === job_id)?.label ?? label;
  const labels = new Map(
    findings.jobs.map((each) => [each.idempotency_key, labelOf(each)?.trim() || each.idempotency_key]),
  );
  const group = groups.find(({ job_id, state }) => job_id === jobId && state === kind);
  const ofApi = suspects.filter((each) => kind === 'suspect_successes' && each.upstream === upstream);
  // A poll reads only a sample of the suspects, so its example can differ from that of the group.
  const suspect = ofApi.find(({ job_id }) => job_id === jobId) ?? ofApi.find((each) => each.message === message);
  const row = refused.find((each) => each.index === index);
  const remedy = row && needs_action && plannedEntry(row.idempotency_key)?.remedy;
  const isInDoubt = requests.some((each) => needsSearch(each) || each.body.look_only);
  const direct = requests.filter((each) => !needsSearch(each));
  const isOne = (problem.jobs ?? 1) === 1;
  const buttons = (
    <div class="buttons">
      {direct.map((request) => (
        <RequestButton key={request.when} request={request} state={kind} isPoll={job?.retry_polls} />
      ))}
      {isInDoubt && kind === 'failing' && job && mayPutReceipts() && <WentThrough job={job} />}
      {isInDoubt && group && <DecideCalls group={group} batchId={batchId} />}
      {group && !direct.some(({ path }) => path.endsWith('/dismiss')) && (
        <DismissGroup group={group} batchId={batchId} />
      )}
      {suspect && requests.length === 0 && <SuspectRules group={suspect} />}
      {(job || kind === 'not_accepted') && (
        <a
          class="button"
          href={job ? link('jobs', jobId) : link('batches', batchId, { verdict, like_item: index?.toString() })}
        >
          {job ? `Show ${isOne ? 'the' : 'one'} job` : 'Show the items'}
        </a>
      )}
    </div>
  );
  return (
    <Problem
      state={shapes[kind] ?? (needs_action ? 'held' : 'cancelled')}
      title={<span>{title}</span>}
      action={buttons}
    >
      <p>
        {remedy ? (
          `For ${row.label ?? 'the first row'}: ${inPageWords([remedy]).lines.join(' ')}. The download gives the cause for each row.`
        ) : (
          <Advice of={problem} labels={labels} />
        )}
      </p>
      {job && (
        <p class="under">
          {!isOne && 'For example '}
          {labels.get(job.idempotency_key)}
        </p>
      )}
      {group?.rule && <ProposedRule upstream={group.upstream} rule={group.rule} next="It applies to new calls." />}
    </Problem>
  );
}
