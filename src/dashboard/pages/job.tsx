/** One job: why it waits or how it ended, then its calls, then what was sent and answered. */
import type { BatchProgress, Explanation, Job as JobData, Upstream } from '../../client/api-types.ts';
import { mayHaveTakenEffect } from '../../client/held-jobs.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { indentJson, shortId, words } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { State, StateOf } from '../state.tsx';
import { At, Sentence, Until } from '../time.tsx';
import { MayRepeat, WentThrough } from './held-calls.tsx';
import { nameOf } from './label.tsx';
import { Timeline } from './timeline.tsx';

export function Job({ id }: { readonly id: string }) {
  const path = `/v1/jobs/${id}`;
  return (
    <Loaded from={usePolled<JobData>(path)}>
      {(job) => (
        <>
          <p class="crumb">
            <BatchLink id={job.batch_id} />
          </p>
          <div class="heading">
            <h1>{nameOf(job)}</h1>
            <Controls path={path} job={job} />
          </div>
          <Why path={path} job={job} />
          <section>
            <h2>Calls</h2>
            <Timeline job={job} />
          </section>
          <section>
            <h2>Request</h2>
            <Request job={job} />
          </section>
          {job.response !== null && (
            <section>
              <h2>Answer</h2>
              <Body text={job.response.excerpt ?? ''} />
              {job.response.truncated && <p class="soft tiny">The answer is longer.</p>}
            </section>
          )}
        </>
      )}
    </Loaded>
  );
}

/** Names the batch as its own page does. */
function BatchLink({ id }: { readonly id: string }) {
  const { data } = usePolled<BatchProgress>(`/v1/batches/${id}`);
  return <a href={link('batches', id)}>Batch {data?.name ?? data?.correlation_id ?? shortId(id)}</a>;
}

function Why({
  path,
  job: { state, reason, response, suspect, batch_id, dismissed_at, ended_at },
}: {
  readonly path: string;
  readonly job: JobData;
}) {
  const { data } = usePolled<Explanation>(ended_at === null ? `${path}/explain` : undefined);
  return (
    <div class="lead">
      <p>
        <State is={state} />
        {reason !== null && `: ${words(reason)}`}
        {dismissed_at !== null && ' (dismissed)'}
        {response?.message != null && state === 'failed' && `, “${response.message}”`}
      </p>
      {suspect != null && (
        <p>
          <State is="unknown" word="suspect" />: the answer looks like an error, “{suspect.message}”.{' '}
          <a href={link('batches', batch_id)}>The batch</a> proposes a rule.
        </p>
      )}
      {data?.waiting_on.map(({ kind, name, partition_key, detail, until }) => (
        <p key={`${kind} ${name}`}>
          {reasons[kind]} {partition_key ?? name}
          {until !== null && (
            <>
              {' '}
              until <Until time={until} />
            </>
          )}
          <span class="under">
            <Sentence text={detail} />
          </span>
        </p>
      ))}
    </div>
  );
}

const reasons: Record<Explanation['waiting_on'][number]['kind'], string> = {
  window: 'Waits for the rate limit',
  stopped: 'Waits because the upstream refuses all calls:',
  token: 'Waits for an access token of',
  cooldown: 'Waits for the cooldown of',
  pace: 'Waits for the pace of',
  upstream_paused: 'Waits because someone paused the upstream',
  queue_paused: 'Waits because someone paused the queue',
  scheduled: 'Waits for its time',
  fifo: 'Waits for an earlier job in the queue',
  order: 'Waits for the earlier job',
  slot: 'Waits for a worker slot',
  lease: 'Runs on the worker',
  held: 'Waits for your decision:',
  ended: 'It is',
};

const unsuccessful = ['failed', 'held', 'cancelled', 'expired'];

function Controls({ path, job }: { readonly path: string; readonly job: JobData }) {
  const { state, reason, dismissed_at } = job;
  const isInDoubt = state === 'held' && mayHaveTakenEffect(reason);
  const act = (verb: string, done: string) => async () => {
    await call('POST', `${path}/${verb}`);
    return done;
  };
  return (
    <div class="buttons">
      {unsuccessful.includes(state) && (
        <Action
          main
          ask={isInDoubt ? async () => <MayRepeat jobs={1} /> : undefined}
          instead={<WentThrough job={job} />}
          run={act('retry', 'The job will run again, with the same idempotency key.')}
        >
          Retry
        </Action>
      )}
      {isInDoubt && <WentThrough asks job={job} />}
      {unsuccessful.includes(state) && dismissed_at === null && (
        <Action run={act('dismiss', 'Dismissed the job. It is no longer listed as a failure.')}>Dismiss</Action>
      )}
      {['scheduled', 'ready', 'held'].includes(state) && (
        <Action run={act('cancel', 'Cancelled the job.')}>Cancel</Action>
      )}
    </div>
  );
}

function Request({ job }: { readonly job: JobData }) {
  const { method, path, upstream, queue, partition_key, body, body_text, body_base64, headers, created_at, job_id } =
    job;
  return (
    <>
      <dl class="facts">
        <dt>Call</dt>
        <dd>
          <code>
            {method} {path}
          </code>
        </dd>
        <dt>API</dt>
        <dd>
          <a href={link('upstreams', upstream)}>{upstream}</a>
          {job.ended_at === null && may('admin') && <UpstreamState name={upstream} />}
        </dd>
        <dt>Queue</dt>
        <dd>{queue}</dd>
        {partition_key !== null && (
          <>
            <dt>Partition key</dt>
            <dd>{partition_key}</dd>
          </>
        )}
        {Object.entries(headers).map(([name, value]) => (
          <>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </>
        ))}
        <dt>Accepted</dt>
        <dd>
          <At time={created_at} />
        </dd>
        {nameOf(job) !== job.idempotency_key && (
          <>
            <dt>Key</dt>
            <dd>
              <code>{job.idempotency_key}</code>
            </dd>
          </>
        )}
        <dt>Job id</dt>
        <dd>
          <code>{job_id}</code>
        </dd>
      </dl>
      {body_base64 !== undefined && <Body text={body_base64} />}
      {(body !== undefined || body_text !== undefined) && <Body text={body_text ?? JSON.stringify(body, null, 2)} />}
    </>
  );
}

function UpstreamState({ name }: { readonly name: string }) {
  const { data, error } = usePolled<Upstream>(`/admin/upstreams/${encodeURIComponent(name)}`);
  return data === undefined || error !== undefined ? null : (
    <div>
      <StateOf state={data.condition} detail="brief" />
    </div>
  );
}

/** Shows untrusted content as plain text, and indents JSON. */
function Body({ text }: { readonly text: string }) {
  // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must reach it to scroll
  return <pre tabIndex={0}>{indentJson(text)}</pre>;
}
