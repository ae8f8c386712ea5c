/** One rate limit: its state with the evidence, its use over time, and the controls. */
import { useSignal } from '@preact/signals';
import type { GetRateWindowData, RateLimit, RateWindow, RateWindowAudit } from '../../client/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { Chart } from '../chart.tsx';
import { count, counted } from '../format.ts';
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
      <Definition name={name} />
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

/** Only the figures that operators change in an incident; everything else stays as it is. */
function Definition({ name }: { readonly name: string }) {
  const path = `/admin/rate-limits/${encodeURIComponent(name)}`;
  const limit = useSignal<string | undefined>(undefined);
  const per = useSignal<string | undefined>(undefined);
  return (
    <section>
      <h2>Change the limit</h2>
      <Loaded from={usePolled<RateLimit>(path)}>
        {({ name: _name, revision: _revision, updated_at, ...definition }) => (
          <>
            <div class="fields">
              <label>
                Starts
                <input
                  inputMode="numeric"
                  value={limit.value ?? definition.limit ?? ''}
                  placeholder="no limit"
                  onInput={(event) => {
                    limit.value = event.currentTarget.value;
                  }}
                />
              </label>
              <label>
                per seconds
                <input
                  inputMode="numeric"
                  value={per.value ?? definition.per}
                  onInput={(event) => {
                    per.value = event.currentTarget.value;
                  }}
                />
              </label>
              <Action
                run={async () => {
                  const changed = {
                    limit: numberIn(limit.value, definition.limit),
                    per: numberIn(per.value, definition.per),
                  };
                  await call('PUT', path, { body: { ...definition, ...changed } });
                  limit.value = per.value = undefined;
                  return `Changed ${name}. The new limit applies to every worker.`;
                }}
              >
                Change
              </Action>
            </div>
            <p class="soft tiny">
              {definition.algorithm.replaceAll('_', ' ')}, for{' '}
              {[...definition.upstreams, ...definition.queues].join(', ')}. Last changed <At time={updated_at} />.
            </p>
          </>
        )}
      </Loaded>
    </section>
  );
}

/** Passes invalid input on, so that the service reports the error. An empty field means no limit. */
function numberIn(text: string | undefined, before: number | null): number | string | null {
  if (text === undefined) return before;
  if (text.trim() === '') return null;
  return Number.isNaN(Number(text)) ? text : Number(text);
}

function Audit({ path, partitionKey }: { readonly path: string; readonly partitionKey: string | undefined }) {
  const result = useSignal<RateWindowAudit | undefined>(undefined);
  const { value: audit } = result;
  return (
    <section>
      <h2>Audit</h2>
      <p class="soft">
        Counts the recorded send times of the last hour again, independently of the limit’s own counter.
      </p>
      {audit !== undefined && (
        <p>
          At most {count(audit.max_starts)} starts in any {audit.per} s
          {audit.bound !== null && (
            <>
              ; the bound is {count(audit.bound)}.{' '}
              <State
                is={audit.max_starts <= audit.bound ? 'succeeded' : 'failed'}
                word={audit.max_starts <= audit.bound ? 'kept' : 'exceeded'}
              />
            </>
          )}
        </p>
      )}
      <Action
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
