/**
 * Failed and held jobs by cause, with the upstream's own message. A group is retried or dismissed as a whole, after a
 * dry run has counted its jobs. Used for one batch and for all dead letters.
 */
import type { FailureGroup, FailureGroups as Groups } from '../../client/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted, words } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import { Ago } from '../time.tsx';

interface GroupsProps {
  readonly path: string;
  readonly retryPath: string;
  readonly dismissPath: string;
  /** The text to show if there are no groups. */
  readonly empty?: string;
  /** Selects the groups to show. Default: all. */
  readonly only?: (group: FailureGroup) => boolean;
}

export function FailureGroups({ path, empty, only = () => true, ...actions }: GroupsProps) {
  return (
    <Loaded from={usePolled<Groups>(path)}>
      {({ items }) =>
        !items.some(only)
          ? empty !== undefined && <p class="empty">{empty}</p>
          : items.filter(only).map((group) => <Group key={group.job_id} group={group} {...actions} />)
      }
    </Loaded>
  );
}

function Group({ group, retryPath, dismissPath }: Omit<GroupsProps, 'path'> & { readonly group: FailureGroup }) {
  const { upstream, reason, status, message, jobs, job_id, first_at, last_at } = group;
  const filter = { like_job: job_id };
  return (
    <Problem
      state="failed"
      title={`${counted(jobs, 'job')}: ${message ?? words(reason ?? 'unknown cause')}`}
      action={
        <div class="buttons">
          <GroupAction label="Retry" path={retryPath} filter={filter} />
          <GroupAction label="Dismiss" path={dismissPath} filter={filter} />
        </div>
      }
    >
      <p>
        {[upstream, status, reason === null ? null : words(reason)].filter((part) => part !== null).join(', ')}.{' '}
        {jobs > 1 && message !== null && 'The message is that of one job. '}
        <a href={link('jobs', job_id)}>See one</a>
      </p>
      {first_at !== null && last_at !== null && (
        <p class="under">
          First <Ago time={first_at} />, last <Ago time={last_at} />
        </p>
      )}
    </Problem>
  );
}

interface GroupActionProps {
  readonly label: 'Retry' | 'Dismiss';
  readonly path: string;
  readonly filter: Readonly<Record<string, unknown>>;
  readonly main?: boolean;
}

interface Changed {
  readonly redriven?: number;
  readonly retried?: number;
  readonly dismissed?: number;
  readonly skipped: number;
}

/** Retries or dismisses all jobs that match. */
export function GroupAction({ label, path, filter, main = false }: GroupActionProps) {
  const send = async (dryRun: boolean) => {
    const answer = await call<Changed>('POST', path, { body: { filter, dry_run: dryRun } });
    return {
      jobs: counted(answer.redriven ?? answer.retried ?? answer.dismissed ?? 0, 'job'),
      skipped: answer.skipped,
    };
  };
  const done =
    label === 'Retry' ? 'will run again, with the same idempotency keys' : 'will no longer be listed as failures';
  return (
    <Action
      main={main}
      ask={async () => {
        const { jobs, skipped } = await send(true);
        return (
          <>
            <p>
              {jobs} {done}.{skipped > 0 && ` ${counted(skipped, 'job')} cannot be changed now.`}
            </p>
            <p class="under">
              This applies to all jobs with{' '}
              {Object.entries(filter)
                .map(([name, value]) => (name === 'like_job' ? 'this cause' : `${name} “${words(String(value))}”`))
                .join(', ')}
              .
            </p>
          </>
        );
      }}
      run={async () => `${(await send(false)).jobs} ${done}.`}
    >
      {label}
    </Action>
  );
}
