/**
 * Failed and held jobs by cause, with the upstream's own message. Each group has the button of its advised
 * step. Suspect successes follow them. Used for one batch and for all dead letters.
 */

import { allowsPlainRetry } from '../../library/advice/advised-retry.ts';
import type { FailureGroup, FailureGroups as Groups } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { counted, words } from '../format.ts';
import { NextStep } from '../next-step.tsx';
import { Loaded } from '../notice.tsx';
import { type Polled, usePolled } from '../poll.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import { Ago } from '../time.tsx';
import { AdvisedAction } from './advised-action.tsx';
import { GroupAction, isDismissed } from './group-action.tsx';
import { Example } from './label.tsx';
import { ProposedRule } from './proposed-rule.tsx';
import { SuspectGroup } from './suspect-group.tsx';

interface GroupsProps {
  /** Default: the dead letters of all batches. */
  readonly batchId?: string | undefined;
  /** The groups, if the page polls them itself. */
  readonly from?: Polled<Groups>;
  /** The text to show if there are no groups. */
  readonly empty?: string;
  /** Selects the groups to show. Default: all. A group of suspects has no reason and no state. */
  readonly only?: (
    group: Pick<FailureGroup, 'upstream' | 'status'> & Partial<Pick<FailureGroup, 'reason' | 'state'>>,
  ) => boolean;
}

function pathsOf(batchId: string | undefined) {
  const path = batchId === undefined ? '/admin/dead-letter' : `/v1/batches/${batchId}`;
  return { groups: `${path}/${batchId === undefined ? 'groups' : 'failures'}`, dismiss: `${path}/dismiss` };
}

export function FailureGroups({ batchId, from, empty, only = () => true }: GroupsProps) {
  const own = usePolled<Groups>(from ? undefined : pathsOf(batchId).groups);
  return (
    <Loaded from={from ?? own}>
      {({ items, suspects }) => (
        <>
          {items.filter(only).map((group) => (
            <Group key={keyOf(group)} group={group} batchId={batchId} />
          ))}
          {suspects.filter(only).map((group) => (
            <SuspectGroup key={JSON.stringify([group.upstream, group.rule, group.rules_at])} group={group} />
          ))}
          {empty !== undefined && !items.some(only) && !suspects.some(only) && <p class="empty">{empty}</p>}
        </>
      )}
    </Loaded>
  );
}

/** The example and its message change while a group grows, and a card with a new key would lose the focus. */
function keyOf({ upstream, state, reason, status, overtaken }: FailureGroup): string {
  return JSON.stringify([upstream, state, reason, status, overtaken]);
}

const staysHeld = 'They stay held, so their batches do not end, and the application gets no answer for them.';

type GroupProps = Pick<GroupsProps, 'batchId'> & { readonly group: FailureGroup };

function Group({ group, batchId }: GroupProps) {
  const { upstream, reason, status, message, jobs, first_at, last_at, rule, overtaken } = group;
  const { state, step, in_doubt } = group;
  const thenRetry = allowsPlainRetry(group) ? ' Retry the group to send these again.' : '';
  const isInDoubt = in_doubt > 0 || (state === 'held' && step === 'search');
  return (
    <Problem
      state={group.state === 'held' ? 'held' : 'failed'}
      title={`${counted(jobs, overtaken ? 'overtaken job' : 'job')}: ${message ?? words(reason ?? 'unknown cause')}`}
      action={
        <div class="buttons">
          <AdvisedAction advised={group} state={state} />
          {isInDoubt && <DecideCalls group={group} batchId={batchId} />}
          <DismissGroup group={group} batchId={batchId} />
        </div>
      }
    >
      <p>
        {[upstream, status, reason === null ? null : words(reason)].filter((part) => part !== null).join(', ')}.{' '}
        {jobs > 1 && message !== null && 'The message is that of one job. '}
        {in_doubt > 0 && `${counted(in_doubt, 'job')} in doubt. `}
        <Example of={group} />
      </p>
      <NextStep advised={group} />
      {step === 'search' && reason === 'outcome_unknown' && !group.operation_ended && (
        <p class="under">
          If they create records, <code>lookups</code> of the upstream lets Sluice search for them.
        </p>
      )}
      {overtaken && state === 'held' && <p>They block their keys until you dismiss them.</p>}
      {first_at !== null && last_at !== null && (
        <p class="under">
          First <Ago time={first_at} />, last <Ago time={last_at} />
        </p>
      )}
      {rule != null && <ProposedRule upstream={upstream} rule={rule} next={`It applies to new calls.${thenRetry}`} />}
    </Problem>
  );
}

export function DecideCalls({ group: { upstream, state, step, job_id }, batchId }: GroupProps) {
  const filter = { upstream, state: state === 'held' ? null : state, like_job: job_id };
  return (
    <a class={step === 'search' ? 'button main' : 'button'} href={link('held', null, { ...filter, batch_id: batchId })}>
      Decide these calls
    </a>
  );
}

export function DismissGroup({ group: { job_id, state }, batchId }: GroupProps) {
  if (batchId !== undefined && !may('submit')) return null;
  return (
    <GroupAction
      request={{ path: pathsOf(batchId).dismiss, body: { filter: { like_job: job_id } } }}
      effect={isDismissed}
      note={state === 'held' ? staysHeld : undefined}
    >
      Dismiss
    </GroupAction>
  );
}
