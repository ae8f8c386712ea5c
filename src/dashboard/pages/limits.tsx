/** Everything that can close work: rate limits, upstreams and queues, each with its state and the control that opens it. */

import type { Condition, Queue, RateWindow, Upstream } from '../../client/api-types.ts';
import { Action, type ActionProps } from '../action.tsx';
import { call } from '../api.ts';
import { SmallChart } from '../chart.tsx';
import { count, counted, duration, shortCount } from '../format.ts';
import { List } from '../list.tsx';
import { link } from '../route.ts';
import { State, StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';
import { Ago } from '../time.tsx';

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
        <div class="heading">
          <h2>Upstreams</h2>
          <a class="button" href={link('new', 'upstream')}>
            New upstream
          </a>
        </div>
        <List
          path="/admin/upstreams"
          caption="Upstreams"
          columns={upstreamColumns}
          keyOf={(upstream) => upstream.name}
          empty="There is no upstream yet. An upstream is an API that Sluice calls."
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
export function Usage({ window: { used, capacity, per } }: { readonly window: RateWindow }) {
  if (capacity === null) return <>no limit on starts</>;
  return (
    <>
      {count(used)} of {count(capacity)}
      <span class="under">per {duration(per * 1000)}</span>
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
  ],
  ['Used', (window) => <Usage window={window} />, 'bar usage'],
  ['Last periods', (window) => <SmallChart window={window} />, 'trend wide'],
  ['Waiting', (window) => shortCount(window.waiting_jobs), 'number wide'],
  [
    'Control',
    ({ limit }) => (
      <a class="button" href={link('limits', limit, { edit: '' })}>
        Edit
      </a>
    ),
    'control wide',
  ],
];

/** The pace of the whole upstream, or else the slowest one. */
function Paces({ paces }: Pick<Upstream, 'paces'>) {
  if (paces.length === 0) return null;
  const pace =
    paces.find(({ partition_key }) => partition_key === null) ??
    paces.reduce((a, b) => (b.per_second < a.per_second ? b : a));
  return (
    <span class="under">
      {pace.partition_key !== null && `${pace.partition_key}: `}
      {pace.per_second >= 10
        ? `${count(Math.round(pace.per_second))} calls per second`
        : `one call every ${duration(1000 / pace.per_second)}`}
      {paces.length > 1 && ` (and ${counted(paces.length - 1, 'other account')})`}
    </span>
  );
}

/** Whether resuming the upstream would change its condition. */
export function canResume({ paused, condition }: Upstream): boolean {
  return paused || ['stopped', 'outage', 'cooling', 'probing'].includes(condition.state);
}

const upstreamColumns: Column<Upstream>[] = [
  [
    'Upstream',
    (upstream) => (
      <>
        <a href={link('upstreams', upstream.name)}>{upstream.name}</a>
        <span class="under">{upstream.base_url}</span>
      </>
    ),
  ],
  [
    'State',
    ({ condition, pause, paces }) => (
      <>
        <StateOf state={condition} />
        <PausedBy pause={pause} />
        {condition.state === 'open' && <Paces paces={paces} />}
      </>
    ),
  ],
  [
    'Control',
    (upstream) => (
      <PauseButton kind="upstreams" name={upstream.name} closed={canResume(upstream)} condition={upstream.condition} />
    ),
    'control',
  ],
];

const queueColumns: Column<Queue>[] = [
  [
    'Queue',
    (queue) => (
      <>
        {queue.name}
        {queue.ordering === 'fifo' && <span class="under">one job at a time, in order</span>}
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

/** Who has closed it, so that others know whom to ask. (A replica of an older version does not say.) */
export function PausedBy({ pause }: { readonly pause: Queue['pause'] | undefined }) {
  if (pause == null) return null;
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
}

/** Resuming an upstream ends its cooldown, against the wish of its API, so a dialog asks first. */
export function askIfCooling(condition: Condition | null | undefined): ActionProps['ask'] {
  if (condition?.state !== 'cooling') return undefined;
  return async () => (
    <p>
      {condition.cause} Calls continue by themselves after that. If you resume now, Sluice sends a call at once, and the
      API may refuse it again.
    </p>
  );
}

export function PauseButton({ kind, name, closed, partitionKey, condition }: PauseProps) {
  const [verb, done] = closed ? ['resume', 'Resumed'] : ['pause', 'Paused'];
  const body = partitionKey == null ? undefined : { partition_key: partitionKey };
  return (
    <Action
      ask={askIfCooling(condition)}
      run={async () => {
        await call('POST', `/admin/${kind}/${encodeURIComponent(name)}/${verb}`, { body });
        return `${done} ${name}.`;
      }}
    >
      {closed ? 'Resume' : 'Pause'}
    </Action>
  );
}
