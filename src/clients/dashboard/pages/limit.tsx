/** One rate limit: its state with the evidence, its use over time, and the controls. */

import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { parentLimit } from '../../../system/job-limit.ts';
import type {
  GetRateWindowData,
  RateLimit,
  RateWindow,
  RateWindowAudit,
  Upstream,
} from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { Chart } from '../chart.tsx';
import { count, counted, words } from '../format.ts';
import { List } from '../list.tsx';
import { Crumb, Figure } from '../markup.tsx';
import { Loaded } from '../notice.tsx';
import { type Polled, usePolled } from '../poll.ts';
import { readAll } from '../read-page.ts';
import { link } from '../route.ts';
import { State, StateOf } from '../state.tsx';
import { At } from '../time.tsx';
import { PauseButton, Usage, windowColumns } from './limits.tsx';

export function Limit({ name, partitionKey }: { readonly name: string; readonly partitionKey: string | undefined }) {
  const path = `/admin/rate-windows/${encodeURIComponent(name)}`;
  const definition = usePolled<RateLimit>(`/admin/rate-limits/${encodeURIComponent(parentLimit(name))}`);
  const paused = <PausedApis names={definition.data?.upstreams ?? []} />;
  return (
    <>
      <Crumb href={link('limits')}>Limits</Crumb>
      <Loaded from={usePolled<GetRateWindowData>(path, { partition_key: partitionKey })}>
        {(answer) =>
          'items' in answer ? (
            <Windows path={path} name={name} paused={paused} />
          ) : (
            <Window window={answer} definition={definition.data} paused={paused} />
          )
        }
      </Loaded>
      <Definition name={parentLimit(name)} polled={definition} />
      <Audit path={path} partitionKey={partitionKey} />
    </>
  );
}

/** A paused API closes its limits, and resuming a limit does not open it. */
function PausedApis({ names }: { readonly names: readonly string[] }) {
  const read = (path: string) => Array.fromAsync(readAll<Upstream>(path));
  // The query only keeps this answer apart from the first page of the same list.
  const { data = [] } = usePolled('/admin/upstreams', { pages: 'all' }, read);
  const covered = data.filter(({ name, paused }) => paused && names.includes(name));
  if (covered.length === 0) return null;
  return (
    <div class="buttons">
      {covered.map(({ name }) => (
        <PauseButton key={name} closed kind="upstreams" name={name} object={`the API ${name}`} />
      ))}
    </div>
  );
}

interface WithPaused {
  readonly paused: ComponentChildren;
}

/** A limit by partition has no window of its own. */
function Windows({ path, name, paused }: WithPaused & { readonly path: string; readonly name: string }) {
  return (
    <>
      <h1>{name}</h1>
      {paused}
      <section>
        <h2>The busiest partition key</h2>
        <Chart window={{ limit: name }} />
      </section>
      <section>
        <List
          path={path}
          caption="Windows by partition key"
          columns={windowColumns}
          keyOf={(window: RateWindow) => window.partition_key ?? ''}
          empty="No partition key has used this limit yet."
        />
      </section>
    </>
  );
}

interface WindowProps {
  readonly window: RateWindow;
  readonly definition: RateLimit | undefined;
}

function Window({ window, definition, paused }: WithPaused & WindowProps) {
  const { limit, partition_key, state, condition, cooldown, waiting_jobs, in_flight } = window;
  return (
    <>
      <div class="heading">
        <h1>
          {limit} <span class="soft">{partition_key}</span>
        </h1>
        {window.capacity === 0 ? (
          <RaiseLimit window={window} definition={definition} />
        ) : (
          <PauseButton kind="rate-windows" name={limit} partitionKey={partition_key} closed={state === 'paused'} />
        )}
      </div>
      <div class="lead">
        <p>
          <StateOf state={condition} />
          {cooldown?.job_id != null && (
            <a class="tiny" href={link('jobs', cooldown.job_id)}>
              See the job that began the cooldown
            </a>
          )}
        </p>
        {condition.state === 'paused' && paused}
      </div>
      <Chart window={window} />
      <dl class="figures">
        <Figure name="used">
          <Usage window={window} />
        </Figure>
        <Figure name="waiting">{counted(waiting_jobs, 'job')}</Figure>
        <Figure name="running">{counted(in_flight, 'call')}</Figure>
      </dl>
    </>
  );
}

/** A resume does not open a limit of 0. If the definition has another number, an account has set the 0. */
function RaiseLimit({ window: { partition_key: account }, definition }: WindowProps) {
  if (definition === undefined) return null;
  const { name, limit, upstreams } = definition;
  const isOfAccount = limit !== 0 && account !== null;
  const form = isOfAccount ? link('upstreams', upstreams[0], { account }) : link('limits', name, { edit: '' });
  return (
    <a class="button" href={form}>
      Set a limit above 0
    </a>
  );
}

function Definition({ name, polled }: { readonly name: string; readonly polled: Polled<RateLimit> }) {
  return (
    <section>
      <div class="heading">
        <h2>Definition</h2>
        <a class="button" href={link('limits', name, { edit: '' })}>
          Edit
        </a>
      </div>
      <Loaded from={polled}>
        {({ algorithm, upstreams, queues, updated_at }) => (
          <p class="soft">
            A {words(algorithm)} for {[...upstreams, ...queues].join(', ')}. Last changed <At time={updated_at} />.
          </p>
        )}
      </Loaded>
    </section>
  );
}

function Audit({ path, partitionKey }: { readonly path: string; readonly partitionKey: string | undefined }) {
  const result = useSignal<RateWindowAudit | undefined>(undefined);
  const { value: audit } = result;
  return (
    <section>
      <h2>Audit</h2>
      <p class="soft">
        Counts the recorded send times again, independently of the limit’s own counter. It goes back one hour, but not
        beyond the last change of the limit.
      </p>
      {audit !== undefined && (
        <p>
          Since <At time={audit.since} />:{' '}
          {audit.at === null
            ? 'no call to count.'
            : `at most ${counted(audit.max_starts, 'start')} in any ${audit.per} s`}
          {audit.at !== null && audit.bound !== null && (
            <>
              ; the bound is {count(audit.bound)}.{' '}
              <State
                is={audit.max_starts <= audit.bound ? 'succeeded' : 'failed'}
                word={audit.max_starts <= audit.bound ? 'kept since then' : 'exceeded'}
              />
            </>
          )}
        </p>
      )}
      <Action
        tenant={null}
        run={async () => {
          result.value = await call('GET', `${path}/audit`, { query: { partition_key: partitionKey } });
          return 'The audit is complete.';
        }}
      >
        Check the send times
      </Action>
    </section>
  );
}
