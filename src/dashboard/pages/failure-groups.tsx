/**
 * Failed and held jobs by cause, with the upstream's own message. A group is retried or dismissed as a whole, after a
 * dry run has counted its jobs. Suspect successes follow them. Used for one batch and for all dead letters.
 */

import type { BatchRetried, FailureGroup, FailureGroups as Groups } from '../../client/api-types.ts';
import { countInDoubt, doubtNotes } from '../../client/held-jobs.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted, words } from '../format.ts';
import { NextStep } from '../next-step.tsx';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import { Ago } from '../time.tsx';
import { FailingJobs } from './failing-group.tsx';
import { MayRepeat } from './held-calls.tsx';
import { maxJobs } from './job-actions.ts';
import { Example } from './label.tsx';
import { ProposedRetry } from './proposed-retry.tsx';
import { AddRule, RuleText } from './proposed-rule.tsx';
import { RefusedItems } from './refused-group.tsx';
import { SuspectGroup } from './suspect-group.tsx';

interface GroupsProps {
  /** Default: the dead letters of all batches. */
  readonly batchId?: string | undefined;
  /** The text to show if there are no groups. */
  readonly empty?: string;
  /** Selects the groups to show. Default: all. A group of suspects has no reason and no state. */
  readonly only?: (
    group: Pick<FailureGroup, 'upstream' | 'status'> & Partial<Pick<FailureGroup, 'reason' | 'state'>>,
  ) => boolean;
}

function pathsOf(batchId: string | undefined) {
  const path = batchId === undefined ? '/admin/dead-letter' : `/v1/batches/${batchId}`;
  const [groups, retry] = batchId === undefined ? ['groups', 'redrive'] : ['failures', 'retry'];
  return { groups: `${path}/${groups}`, retryPath: `${path}/${retry}`, dismissPath: `${path}/dismiss` };
}

export function FailureGroups({ batchId, empty, only = () => true }: GroupsProps) {
  return (
    <Loaded from={usePolled<Groups>(pathsOf(batchId).groups)}>
      {({ items, suspects = [], refused = [], failing = [], failing_sampled = false }) => (
        <>
          {items.filter(only).map((group) => (
            <Group key={group.job_id} group={group} batchId={batchId} />
          ))}
          {failing.map((group) => (
            <FailingJobs key={group.job_id} group={group} isSample={failing_sampled} />
          ))}
          {refused.map((group) => (
            <RefusedItems key={group.index} group={group} batchId={batchId!} />
          ))}
          {suspects.filter(only).map((group) => (
            <SuspectGroup
              key={JSON.stringify([group.upstream, group.rule, group.rules_at])}
              group={group}
              batchId={batchId}
            />
          ))}
          {empty !== undefined && !items.some(only) && !suspects.some(only) && <p class="empty">{empty}</p>}
        </>
      )}
    </Loaded>
  );
}

const staysHeld = 'They stay held, so their batches do not end, and the application gets no answer for them.';

function Group({ group, batchId }: Pick<GroupsProps, 'batchId'> & { readonly group: FailureGroup }) {
  const { retryPath, dismissPath } = pathsOf(batchId);
  const { upstream, reason, status, message, jobs, job_id, first_at, last_at, rule, retry, overtaken } = group;
  const { state, step, step_job_id, advice, in_doubt } = group;
  // The retry of a group keeps the keys.
  const isRetry =
    step_job_id === undefined &&
    ['retry', 'correct', 'poll_again'].includes(step) &&
    !advice.includes('"fresh_key":true');
  const thenRetry = isRetry ? ' Retry the group to send these again.' : '';
  const filter = { like_job: job_id };
  const isInDoubt = state === 'held' && (step === 'search' || in_doubt > 0);
  const mayChange = batchId === undefined || may('submit');
  return (
    <Problem
      state={group.state === 'held' ? 'held' : 'failed'}
      title={`${counted(jobs, overtaken ? 'overtaken job' : 'job')}: ${message ?? words(reason ?? 'unknown cause')}`}
      action={
        <div class="buttons">
          {isInDoubt && (
            <a
              class="button main"
              href={link('held', null, { upstream, reason, status: status?.toString(), batch_id: batchId })}
            >
              Decide these calls
            </a>
          )}
          {step === 'search' && !isInDoubt && in_doubt > 0 && (
            <a class="button main" href={link('jobs', null, { upstream, state, in_doubt: 'true' })}>
              Show the jobs in doubt
            </a>
          )}
          {mayChange && (isRetry || (isInDoubt && !overtaken && jobs > maxJobs)) && (
            <GroupAction
              label="Retry"
              path={retryPath}
              filter={{ ...filter, state: group.state }}
              onlyPolls={group.retry_polls}
            />
          )}
          {mayChange && (
            <GroupAction
              label="Dismiss"
              path={dismissPath}
              filter={filter}
              note={group.state === 'held' ? staysHeld : undefined}
            />
          )}
        </div>
      }
    >
      <p>
        {[upstream, status, reason === null ? null : words(reason)].filter((part) => part !== null).join(', ')}.{' '}
        {jobs > 1 && message !== null && 'The message is that of one job. '}
        {in_doubt > 0 && `${counted(in_doubt, 'job')} in doubt. `}
        <Example of={group} />
      </p>
      <NextStep step={step} advice={advice} forJob={step_job_id} />
      {isInDoubt && reason === 'outcome_unknown' && !group.operation_ended && (
        <p class="under">
          If they create records, <code>lookups</code> of the upstream lets Sluice decide later ones by itself.
        </p>
      )}
      {overtaken && state === 'held' && <p>They block their keys until you dismiss them.</p>}
      {first_at !== null && last_at !== null && (
        <p class="under">
          First <Ago time={first_at} />, last <Ago time={last_at} />
        </p>
      )}
      {retry != null && <ProposedRetry upstream={upstream} retry={retry} next={thenRetry} />}
      {rule != null && (
        <div class="proposal">
          <p>
            Other calls succeeded in between, so {status} may be how the API refuses calls that come too soon. With this
            rule, Sluice slows down and repeats them.
          </p>
          <RuleText rule={rule} />
          <div class="buttons">
            <AddRule upstream={upstream} rule={rule} next={`It applies to new calls.${thenRetry}`}>
              Add the rule
            </AddRule>
          </div>
        </div>
      )}
    </Problem>
  );
}

interface GroupActionProps {
  readonly label: 'Retry' | 'Dismiss';
  readonly path: string;
  readonly filter: Readonly<Record<string, unknown>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly main?: boolean;
  readonly onlyPolls?: boolean | undefined;
  /** A further effect, for the dialog. */
  readonly note?: string | undefined;
}

interface Changed extends Pick<BatchRetried, 'in_doubt' | 'warnings'> {
  readonly redriven?: number;
  readonly retried?: number;
  readonly dismissed?: number;
  readonly skipped: number;
  /** A part of `skipped`. */
  readonly overtaken?: number;
}

export function overtakenNote(jobs: number): string {
  return `${counted(jobs, 'overtaken job')} cannot be retried, because that could overwrite a newer value.`;
}

/** Retries or dismisses all jobs that match. */
export function GroupAction({ label, path, filter, headers = {}, note, onlyPolls, main = false }: GroupActionProps) {
  const send = async (dryRun: boolean, selected = filter) => {
    const answer = await call<Changed>('POST', path, { headers, body: { filter: selected, dry_run: dryRun } });
    const changed = answer.redriven ?? answer.retried ?? answer.dismissed ?? 0;
    const { skipped, overtaken = 0 } = answer;
    return {
      changed,
      jobs: counted(changed, 'job'),
      skipped: skipped - overtaken,
      overtaken,
      doubts: doubtNotes(answer),
    };
  };
  const keys = filter.pack_id === undefined ? 'the same idempotency keys' : 'the key of their pack if it can be kept';
  const again = onlyPolls ? 'will be polled again' : `will run again, with ${keys}`;
  const done = label === 'Retry' ? again : 'will no longer be listed as failures, and will not be sent again';
  return (
    <Action
      main={main}
      ask={async () => {
        const { changed, jobs, skipped, overtaken, doubts } = await send(true);
        if (changed === 0 && doubts.length > 0) throw new Error(doubts.join(' '));
        if (changed === 0)
          throw new Error(overtaken > 0 ? overtakenNote(overtaken) : 'None of these jobs can be changed now.');
        const inDoubt =
          label === 'Retry' && !onlyPolls
            ? await countInDoubt(filter, async (held) => (await send(true, held)).changed)
            : 0;
        return (
          <>
            <p>
              {jobs} {done}.{skipped > 0 && ` ${counted(skipped, 'job')} cannot be changed now.`}
            </p>
            {note !== undefined && <p>{note}</p>}
            {overtaken > 0 && <p>{overtakenNote(overtaken)}</p>}
            <p class="under">
              This applies to all jobs with{' '}
              {Object.entries(filter)
                .map(([name, value]) => (name === 'like_job' ? 'this cause' : `${name} “${words(String(value))}”`))
                .join(', ')}
              .
            </p>
            {doubts.length > 0 && <p>{doubts}</p>}
            {inDoubt > 0 && <MayRepeat jobs={inDoubt} />}
          </>
        );
      }}
      run={async () => `${(await send(false)).jobs} ${done}.`}
    >
      {filter.state === undefined ? label : `${label} ${filter.state} jobs`}
    </Action>
  );
}
