/** The stop of a batch's calls, as a card. */
import type { BatchProblem, BatchProgress, HeldBy } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { Advice } from '../advice.tsx';
import { call } from '../api.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import { At } from '../time.tsx';
import { type Warned, withWarnings } from '../warnings.ts';
import { Cure, useAllProblems } from './problems.tsx';
import { ProposedRule } from './proposed-rule.tsx';

interface StoppedProps {
  readonly batch: BatchProgress;
  readonly stop: HeldBy;
  /** Its entry in the poll's `problems`. */
  readonly entry?: BatchProblem;
}

/** An administrator gets the same cure as on the overview. A problem has no `fix` if a resume cannot help. */
export function Stopped({ batch, entry, stop: { upstream, partition_key, job_id, at, rule } }: StoppedProps) {
  const { data, error } = useAllProblems();
  const problem = data?.problems.find(
    (each) =>
      each.kind === 'stopped' && each.upstream === upstream && [null, partition_key].includes(each.partition_key),
  );
  if (may('admin') && (data ?? error) === undefined) return null;
  const cause = (isStopped(batch) && batch.condition.cause) || `Calls to ${upstream} are stopped.`;
  const advice = problem?.cure?.advice ?? 'The jobs continue when an administrator corrects the cause.';
  // A resume would overtake an earlier failure of the same order.
  const waits = entry?.advised_requests.length === 0;
  const canResume = !waits && (problem === undefined || problem.fix !== null);
  const resume = async () => {
    const response = await call<Warned>('POST', `/v1/batches/${batch.batch_id}/resume`);
    return withWarnings(`Resumed ${upstream}. One call is tried first.`, response);
  };
  return (
    <Problem
      state="stopped"
      title={entry?.title ?? cause}
      action={
        <div class="buttons">
          {canResume && <Action run={resume}>Resume</Action>}
          {problem !== undefined && <Cure problem={{ ...problem, fix: null }} />}
        </div>
      }
    >
      <p>
        <Advice of={entry && (waits || canResume) ? entry : { advice }} /> <a href={link('jobs', job_id)}>This job</a>{' '}
        met the stop at <At time={at} />.
      </p>
      {rule && <ProposedRule upstream={upstream} rule={rule} next="Resume to continue the jobs." />}
    </Problem>
  );
}

/** The card of the stop then tells the cause. */
export function isStopped({ held_by, condition }: BatchProgress): boolean {
  return held_by !== null && condition.state === 'stopped';
}
