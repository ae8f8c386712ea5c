/** One rate limit: its state with the evidence, its use over time, and the controls. */
import { useSignal } from '@preact/signals';
import { parentLimit } from '../../../system/job-limit.ts';
import type { GetRateWindowData, RateLimit, RateWindow, RateWindowAudit } from '../../library/generated/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { Chart } from '../chart.tsx';
import { count, counted, words } from '../format.ts';
import { List } from '../list.tsx';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { State, StateOf } from '../state.tsx';
import { At } from '../time.tsx';
import { PauseButton, Usage, windowColumns } from './limits.tsx';

export function Limit({ name, partitionKey }: { readonly name: string; readonly partitionKey: string | undefined }) {
  const path = `/admin/rate-windows/${encodeURIComponent(name)}`;
  return (
    <>
      <p class="crumb">
        <a href={link('limits')}>Limits</a>
      </p>
      <Loaded from={usePolled<GetRateWindowData>(path, { partition_key: partitionKey })}>
        {(answer) => ('items' in answer ? <Windows path={path} name={name} /> : <Window window={answer} />)}
      </Loaded>
      <Definition name={parentLimit(name)} />
      <Audit path={path} partitionKey={partitionKey} />
    </>
  );
}

/** A limit by partition has no window of its own. */
function Windows({ path, name }: { readonly path: string; readonly name: string }) {
  return (
    <>
      <h1>{name}</h1>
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

function Window({ window }: { readonly window: RateWindow }) {
  const { limit, partition_key, state, condition, cooldown, waiting_jobs, in_flight } = window;
  return (
    <>
      <div class="heading">
        <h1>
          {limit} <span class="soft">{partition_key}</span>
        </h1>
        <PauseButton kind="rate-windows" name={limit} partitionKey={partition_key} closed={state === 'paused'} />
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
      </div>
      <Chart window={window} />
      <dl class="figures">
        <div>
          <dt>used</dt>
          <dd>
            <Usage window={window} />
          </dd>
        </div>
        <div>
          <dt>waiting</dt>
          <dd>{counted(waiting_jobs, 'job')}</dd>
        </div>
        <div>
          <dt>running</dt>
          <dd>{counted(in_flight, 'call')}</dd>
        </div>
      </dl>
    </>
  );
}

function Definition({ name }: { readonly name: string }) {
  return (
    <section>
      <div class="heading">
        <h2>Definition</h2>
        <a class="button" href={link('limits', name, { edit: '' })}>
          Edit
        </a>
      </div>
      <Loaded from={usePolled<RateLimit>(`/admin/rate-limits/${encodeURIComponent(name)}`)}>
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
