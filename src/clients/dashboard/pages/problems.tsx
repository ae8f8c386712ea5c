/** The problems that the service has found, as cards. The service orders them, and names what cures each. */

import type { Condition, FailureGroups, Overview, OverviewProblem } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { count, counted } from '../format.ts';
import { Crumb } from '../markup.tsx';
import { asksIfWanted, ifStillWanted, NextStep } from '../next-step.tsx';
import { Loaded } from '../notice.tsx';
import { type Polled, usePolled } from '../poll.ts';
import { Problem } from '../problem.tsx';
import { link } from '../route.ts';
import type { StateName } from '../state.tsx';
import { forTenant, hasSeveralTenants, isOtherTenant } from '../tenants.tsx';
import { Ago, Sentence } from '../time.tsx';
import { type Warned, withWarnings } from '../warnings.ts';
import { GroupAction, runsAgain } from './group-action.tsx';
import { askIfCooling } from './limits.tsx';
import { SuspectGroup } from './suspect-group.tsx';

const pageSize = 50;
/** The most that one response has. */
const maxProblems = 1_000;

/** For a page that picks its own problems. It stays empty for a key without the scope `admin`. */
export function useAllProblems(): Polled<Overview> {
  return usePolled<Overview>(may('admin') ? '/admin/overview' : undefined, { problems: maxProblems });
}

export function AllProblems({ skip }: { readonly skip: number }) {
  const pageLink = (text: string, from: number) => (
    <a class="button" href={link('problems', null, { skip: from > 0 ? String(from) : null })}>
      {text}
    </a>
  );
  return (
    <>
      <Crumb href={link('')}>Overview</Crumb>
      <h1>All problems</h1>
      <Loaded from={usePolled<Overview>('/admin/overview', { problems: pageSize, skip })}>
        {({ problems, more_problems: more, upstreams }) => (
          <section>
            <p class="soft">
              {problems.length === 0
                ? `Sluice has found no ${skip > 0 ? 'further ' : ''}problem.`
                : `${count(skip + 1)} to ${count(skip + problems.length)} of ${count(skip + problems.length + more)}, the most urgent first.`}
            </p>
            <Problems problems={problems} upstreams={upstreams} />
            <div class="buttons">
              {skip > 0 && pageLink('Previous', skip - pageSize)}
              {more > 0 && pageLink('Next', skip + pageSize)}
            </div>
          </section>
        )}
      </Loaded>
    </>
  );
}

/** Suspect successes are shown as their group, with its rule. The snapshot covers all tenants, so the visitor may not see that group. */
export function Problems({ problems, upstreams }: Pick<Overview, 'problems' | 'upstreams'>) {
  const hasSuspects = problems.some(({ kind }) => kind === 'suspect_successes');
  const left = new Set(usePolled<FailureGroups>(hasSuspects ? '/admin/dead-letter/groups' : undefined).data?.suspects);
  const cards = problems.map((problem) => {
    const { kind, upstream, job_id, tenant, limit, partition_key, queue } = problem;
    const hasGroup = kind === 'suspect_successes' && !isOtherTenant(tenant);
    const groups = [...left].filter((group) => hasGroup && group.upstream === upstream);
    const group = groups.find((each) => each.job_id === job_id) ?? groups[0];
    if (group === undefined) {
      const condition = upstreams.find((each) => each.upstream === upstream)?.condition;
      // The title has counts and times, and a card with a new key would lose the focus.
      const key = JSON.stringify([kind, tenant, upstream, limit, partition_key, queue]);
      return <Found key={key} problem={problem} condition={condition} />;
    }
    left.delete(group);
    return <SuspectGroup key={JSON.stringify([upstream, group.rule])} group={group} />;
  });
  return <>{cards}</>;
}

interface FoundProps {
  readonly problem: OverviewProblem;
  /** The condition of its upstream. */
  readonly condition?: Condition | null | undefined;
}

function Found({ problem, condition }: FoundProps) {
  const { title, advice, cure, since, tenant, jobs, step } = problem;
  const more = details(problem);
  return (
    <Problem state={stateOf(problem)} title={title} action={<Cure problem={problem} condition={condition} />}>
      {step !== undefined && <NextStep advised={problem} />}
      <p>
        {tenant != null && hasSeveralTenants.value && <strong>Tenant {tenant}. </strong>}
        {stateOf(problem) === 'outage' &&
          Boolean(jobs) &&
          `${counted(jobs!, 'job')} ${jobs === 1 ? 'is' : 'are'} waiting. `}
        {step === undefined && <Sentence text={cure?.advice ?? advice} />}{' '}
        {more !== undefined && more !== curePage(problem) && forTenant(tenant, more) !== location.hash && (
          <a href={forTenant(tenant, more)}>Details</a>
        )}
        {since !== null && (
          <span class="began">
            <Ago time={since} />
          </span>
        )}
      </p>
    </Problem>
  );
}

function stateOf({ kind, needs_action, until }: OverviewProblem): StateName {
  // Only an outage is a cooldown without an end.
  if (kind === 'cooling') return until === null ? 'outage' : 'cooling';
  if (kind === 'failed' || kind === 'held' || kind === 'paused' || kind === 'slowed') return kind;
  return needs_action ? 'stopped' : 'waiting';
}

/** The button that cures a problem: it opens a form or a page, or it sends a request. */
export function Cure({ problem, condition }: FoundProps) {
  const { cure, needs_action } = problem;
  const page = curePage(problem);
  if (page === undefined && problem.fix === null) return null;
  return (
    <div class="buttons">
      {(page === undefined || cure!.action === 'upstream_settings') && (
        <Request problem={problem} condition={condition} main={page === undefined && needs_action} />
      )}
      {page !== undefined && (
        <a class={needs_action ? 'button main' : 'button'} href={forTenant(problem.tenant, page)}>
          {cure!.label}
        </a>
      )}
    </div>
  );
}

/** undefined: the problem has no cure, or a request cures it. */
function curePage({ kind, cure, upstream, partition_key, limit }: OverviewProblem): string | undefined {
  if (cure === null) return undefined;
  switch (cure.action) {
    case 'request':
      return undefined;
    case 'account_credentials':
      return link('upstreams', upstream, { account: partition_key, renew: '' });
    case 'accounts':
      return link('upstreams', upstream, { troubled: '' });
    case 'upstream_settings':
      return link('upstreams', upstream, kind === 'stopped' ? { renew: '' } : { edit: '' });
    case 'limit_settings':
      return link('limits', limit, { partition_key });
    case 'held_jobs':
      return link('dead-letters', null, { upstream, state: 'held' });
    case 'suspects':
      return link('dead-letters', null, { upstream });
    case 'workers':
      return link('workers');
  }
}

/** The end of a cooldown has a risk. The advice for a limit names the risk of its reset. */
function askFirst({ problem: { kind, limit, cure }, condition }: FoundProps) {
  if (kind !== 'cooling') return undefined;
  return limit === null ? askIfCooling(condition) : async () => <p>{cure?.advice}</p>;
}

function Request({ problem, condition, main }: FoundProps & { readonly main: boolean }) {
  const { kind, fix } = problem;
  if (fix === null) return null;
  const { method, path, body } = fix;
  const headers = { ...fix.headers } as Record<string, string>;
  if (path === '/admin/resume') return <ResumeAfterRestore />;
  if (kind === 'failed')
    return (
      <GroupAction
        main={main}
        request={fix}
        effect={runsAgain}
        note={asksIfWanted(problem) ? ifStillWanted : undefined}
      >
        {fix.label}
      </GroupAction>
    );
  return (
    <Action
      tenant={headers['Sluice-Tenant'] ?? null}
      main={main}
      ask={askFirst({ problem, condition })}
      run={async () => {
        const response = await call<Warned | null>(method, path, { body, headers });
        return withWarnings(`Done: ${fix.label.toLowerCase()}. The page updates within a few seconds.`, response ?? {});
      }}
    >
      {fix.label}
    </Action>
  );
}

function ResumeAfterRestore() {
  const choice = (unfinished: 'check' | 'send', label: string, effect: string) => (
    <Action
      tenant={null}
      main={unfinished === 'check'}
      ask={async () => <p>{effect}</p>}
      run={async () =>
        withWarnings('Calls go on.', await call<Warned>('POST', '/admin/resume', { body: { unfinished } }))
      }
    >
      {label}
    </Action>
  );
  return (
    <>
      {choice(
        'check',
        'Check and resume',
        'Choose this if the original database went on after the backup. Each unfinished job that could take effect twice goes under its idempotency key, makes its lookup, or is held for you. Submit the lost batches again first.',
      )}
      {choice(
        'send',
        'Send without a check',
        'Choose this only if all processes were stopped before the copy, as in a planned move. A call that was made since the copy is made again, and can take effect twice.',
      )}
    </>
  );
}

/** The page that says more. */
function details({ kind, upstream, limit, partition_key, job_id }: OverviewProblem): string | undefined {
  if (kind === 'failed' || kind === 'held') return link('dead-letters', null, { upstream, state: kind });
  if (kind === 'suspect_successes') return link('dead-letters', null, { upstream });
  if (limit !== null) return link('limits', limit, { partition_key });
  if (job_id !== null) return link('jobs', job_id);
  if (kind === 'no_workers' || kind === 'not_starting') return link('workers');
  return upstream === null ? undefined : link('upstreams', upstream);
}
