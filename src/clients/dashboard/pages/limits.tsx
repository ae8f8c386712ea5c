/** Rate limits and queues, each with its state, and the control that pauses or resumes work. */

import { useEffect, useState } from 'preact/hooks';
import { parentLimit } from '../../../system/job-limit.ts';
import type { Condition, Queue, RateLimit, RateWindow } from '../../library/generated/api-types.ts';
import { shownTenant } from '../access.ts';
import { Action, type ActionProps } from '../action.tsx';
import { call } from '../api.ts';
import { SmallChart } from '../chart.tsx';
import { count, duration, shortCount } from '../format.ts';
import { List } from '../list.tsx';
import { refreshes } from '../poll.ts';
import { link } from '../route.ts';
import { State, StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';
import { hasSeveralTenants } from '../tenants.tsx';
import { Ago, Sentence } from '../time.tsx';
import { type Warned, withWarnings } from '../warnings.ts';

/** The partitions of a limit share one request. */
const pendingLimits = new Map<string, Promise<RateLimit | undefined>>();

export function Limits() {
  return (
    <>
      <div class="heading">
        <h1>Limits</h1>
        <a class="button" href={link('new', 'limit')}>
          New limit
        </a>
      </div>
      <section>
        <List
          path="/admin/rate-windows"
          caption="Rate limits"
          columns={windowColumns}
          keyOf={(window) => `${window.limit} ${window.partition_key}`}
          empty="There is no rate limit yet. Without one, calls start as fast as the worker slots allow."
        />
      </section>
      <section>
        <h2>Queues</h2>
        <List
          path="/admin/queues"
          caption="Queues"
          columns={queueColumns}
          keyOf={(queue) => queue.name}
          empty="There is no queue."
        />
      </section>
    </>
  );
}

/** How much of a window is used. */
export function Usage({ window }: { readonly window: RateWindow }) {
  const { used, capacity, per, algorithm } = window;
  if (capacity === null) return <>no limit on starts</>;
  return (
    <>
      {count(used)} of {count(capacity)}{' '}
      <span class="note">
        {algorithm === 'token_bucket' ? <BucketRate window={window} /> : `per ${duration(per * 1000)}`}
      </span>
      <progress value={used} max={Math.max(1, capacity)} aria-label="Used" />
    </>
  );
}

export const windowColumns: Column<RateWindow>[] = [
  [
    'Limit',
    (window) => (
      <>
        <a href={link('limits', window.limit, { partition_key: window.partition_key })}>{window.limit}</a>
        {window.partition_key !== null && <span class="under">{window.partition_key}</span>}
      </>
    ),
  ],
  [
    'State',
    (window) => (
      <>
        <StateOf state={window.condition} />
        <PausedBy pause={window.pause} />
      </>
    ),
    'sentence',
  ],
  ['Used', (window) => <Usage window={window} />, 'bar'],
  ['Last periods', (window) => <SmallChart window={window} />, 'trend wide'],
  ['Waiting', (window) => shortCount(window.waiting_jobs), 'number wide'],
  [
    'Control',
    ({ limit }) => (
      <a class="button" href={link('limits', parentLimit(limit), { edit: '' })}>
        Edit
      </a>
    ),
    'control wide',
  ],
];

const queueColumns: Column<Queue>[] = [
  [
    'Queue',
    (queue) => (
      <>
        {queue.name}
        {queue.ordering === 'fifo' && <span class="under">one call at a time, in order</span>}
      </>
    ),
  ],
  [
    'State',
    ({ paused, pause }) => (
      <>
        <State is={paused ? 'paused' : 'open'} />
        <PausedBy pause={pause} />
      </>
    ),
  ],
  ['Control', ({ name, paused }) => <PauseButton kind="queues" name={name} closed={paused} />, 'control'],
];

/** Who has closed it, so that others know whom to ask. */
export function PausedBy({ pause }: { readonly pause: Queue['pause'] }) {
  if (pause === null) return null;
  return (
    <span class="under">
      <Ago time={pause.at} />
      {pause.by !== null && ` by ${pause.by}`}
      {pause.reason !== null && `: ${pause.reason}`}
    </span>
  );
}

interface PauseProps {
  readonly kind: 'upstreams' | 'queues' | 'rate-windows';
  readonly name: string;
  readonly closed: boolean;
  readonly partitionKey?: string | null;
  /** Of an upstream. */
  readonly condition?: Condition;
  /** For the page of something else, such as `the API crm`. */
  readonly object?: string;
}

/** Resuming an upstream ends its cooldown, against the wish of its API, so a dialog asks first. */
export function askIfCooling(condition: Condition | null | undefined): ActionProps['ask'] {
  if (condition?.state !== 'cooling') return undefined;
  return async () => (
    <p>
      <Sentence text={condition.cause ?? ''} /> Calls continue by themselves after the cooldown. If you resume now,
      Sluice sends a call at once, and the API may refuse it again.
    </p>
  );
}

/** The menu names one tenant, so an operator could take a pause for a pause of that tenant. */
function askForAllTenants(name: string): ActionProps['ask'] {
  return async () => (
    <p>
      <strong>This pause concerns all tenants that use {name}.</strong> To stop only the tenant {shownTenant.value},
      cancel its waiting jobs under Jobs, or pause a queue that no other tenant uses.
    </p>
  );
}

export function PauseButton({ kind, name, closed, partitionKey, condition, object }: PauseProps) {
  const [verb, done] = closed ? ['resume', 'Resumed'] : ['pause', 'Paused'];
  const body = partitionKey == null ? undefined : { partition_key: partitionKey };
  return (
    <Action
      tenant={null}
      ask={!closed && hasSeveralTenants.value ? askForAllTenants(name) : askIfCooling(condition)}
      run={async () => {
        const response = await call<Warned>('POST', `/admin/${kind}/${encodeURIComponent(name)}/${verb}`, { body });
        return withWarnings(`${done} ${name}.`, response);
      }}
    >
      {`${closed ? 'Resume' : 'Pause'} ${object ?? ''}`.trim()}
    </Action>
  );
}

/** The stated rate of a token bucket. A window has only the bucket's size, so the rate comes from the definition. */
function BucketRate({ window: { limit, capacity, per } }: { readonly window: RateWindow }) {
  const [rule, setRule] = useState<RateLimit>();
  useEffect(() => {
    if (parentLimit(limit) === limit) void readLimit(limit).then(setRule);
  }, [limit, capacity, per, refreshes.value]);
  return <>at once{rule?.limit != null && `, then ${count(rule.limit)} per ${duration(rule.per! * 1000)}`}</>;
}

function readLimit(name: string): Promise<RateLimit | undefined> {
  const reading =
    pendingLimits.get(name) ??
    call<RateLimit>('GET', `/admin/rate-limits/${encodeURIComponent(name)}`)
      .catch(() => undefined)
      .finally(() => pendingLimits.delete(name));
  pendingLimits.set(name, reading);
  return reading;
}
