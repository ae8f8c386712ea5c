/** One job: why it waits or how it ended, then its calls, then what was sent and answered. */

import type {
  BatchProgress,
  Explanation,
  Job as JobData,
  Replacement,
  Upstream,
} from '../../library/generated/api-types.ts';
import { mayHaveTakenEffect } from '../../library/held-jobs.ts';
import { isNotFound } from '../../library/not-found.ts';
import { may, mayPutReceipts } from '../access.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { indentJson, shortId, words } from '../format.ts';
import { NameLink } from '../menu.tsx';
import { NextStep } from '../next-step.tsx';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { JobState, State, StateOf, unsuccessful } from '../state.tsx';
import { At, Sentence, Until } from '../time.tsx';
import { Callbacks } from './callbacks.tsx';
import { WentThrough } from './held-calls.tsx';
import { canRetry, isActionable } from './job-actions.ts';
import { Retry } from './job-retry.tsx';
import { callOf, nameOf } from './label.tsx';
import { NewKeyActions, Replace } from './new-key.tsx';
import { NotHere } from './not-here.tsx';
import { isSingleCall } from './single-call.ts';
import { callsShown, Timeline } from './timeline.tsx';

export function Job({ id }: { readonly id: string }) {
  const path = `/v1/jobs/${id}`;
  const polled = usePolled<JobData>(path, { last_attempts: callsShown + 1 });
  const { data: batch } = usePolled<BatchProgress>(polled.data && `/v1/batches/${polled.data.batch_id}`);
  if (isNotFound(polled.error)) return <NotHere kind="job" path={path} />;
  return (
    <Loaded from={polled}>
      {(job) => (
        <>
          <p class="crumb">
            <Parent id={job.batch_id} batch={batch} />
          </p>
          <div class="heading">
            <h1>{nameOf(job)}</h1>
            <Controls key={job.job_id} path={path} job={job} />
          </div>
          <Why path={path} job={job} />
          {job.ordering_key != null && <Order job={job} />}
          <section>
            <h2>Calls</h2>
            <Timeline job={job} />
          </section>
          <section>
            <h2>Request</h2>
            <Request job={job} />
          </section>
          {job.metadata != null && (
            <section>
              <h2>Metadata</h2>
              <Body text={JSON.stringify(job.metadata)} />
            </section>
          )}
          {job.response !== null && !job.erased_at && (
            <section>
              <h2>Answer</h2>
              {job.response.excerpt === null && packOf(job) !== null ? (
                <p class="empty">No element of the response to its pack is stored for this job.</p>
              ) : (
                <Body text={job.response.excerpt ?? ''} />
              )}
              {job.response.truncated && <p class="soft tiny">The answer is longer.</p>}
            </section>
          )}
          {batch?.counts.total === 1 && <Callbacks batch={batch} />}
        </>
      )}
    </Loaded>
  );
}

/** The id of the pack of its last call. */
function packOf({ attempts }: JobData): string | null {
  return attempts.at(-1)?.pack_id ?? null;
}

function Parent({ id, batch }: { readonly id: string; readonly batch: BatchProgress | undefined }) {
  if (batch?.callback_of !== undefined)
    return <a href={link('batches', batch.callback_of)}>Callback of batch {shortId(batch.callback_of)}</a>;
  if (batch !== undefined && isSingleCall(batch)) return <a href={link('jobs')}>Jobs</a>;
  return <a href={link('batches', id)}>Batch {batch?.name ?? batch?.correlation_id ?? shortId(id)}</a>;
}

function Order({ job: { ordering_key, previous_job_id, next_job_id } }: { readonly job: JobData }) {
  return (
    <section>
      <div class="heading">
        <h2>Ordering key {ordering_key}</h2>
        <a href={link('jobs', null, { ordering_key })}>All jobs of this key</a>
      </div>
      <dl class="facts">
        <dt>Job before</dt>
        <dd>{previous_job_id ? <AdjacentJob id={previous_job_id} /> : 'none'}</dd>
        <dt>Job after</dt>
        <dd>{next_job_id ? <AdjacentJob id={next_job_id} /> : 'none'}</dd>
      </dl>
    </section>
  );
}

function AdjacentJob({ id }: { readonly id: string }) {
  const { data: job } = usePolled<JobData>(`/v1/jobs/${id}`, { last_attempts: 1 });
  if (job === undefined) return <a href={link('jobs', id)}>{shortId(id)}</a>;
  return (
    <>
      <a href={link('jobs', id)}>{nameOf(job)}</a> <JobState job={job} />
      <span class="under">
        {callOf(job)}, <At time={job.created_at} />
      </span>
    </>
  );
}

function Why({ path, job }: { readonly path: string; readonly job: JobData }) {
  const { state, reason, response, suspect, batch_id, dismissed_at, ended_at } = job;
  const { data } = usePolled<Explanation>(ended_at === null || canRetry(job) ? `${path}/explain` : undefined);
  const waits = ended_at === null ? data?.waiting_on : undefined;
  return (
    <div class="lead">
      <p>
        <JobState job={job} />
        {reason !== null && reason !== 'following' && `: ${words(reason)}`}
        {dismissed_at !== null && ' (dismissed)'}
        {response?.message != null && state === 'failed' && `, “${response.message}”`}
      </p>
      <p class="under">
        {callOf(job)} at {job.upstream}
        {job.partition_key !== null && `, account ${job.partition_key}`}
        {job.ordering_key !== null && `, record ${job.ordering_key}`}
      </p>
      {job.in_doubt && state !== 'held' && (
        <p>
          <strong>In doubt:</strong> an earlier call may have taken effect, and nothing has decided it.
        </p>
      )}
      <WhyNoRetry job={job} />
      {job.last_replacement && <LastReplacement {...job.last_replacement} />}
      {state === 'cancelled' && job.retry_polls && (
        <p>The API has accepted its call, so the work may go on. A retry polls again.</p>
      )}
      {suspect != null && (
        <p>
          <State is="unknown" word="suspect" />: the answer looks like an error, “{suspect.message}”.{' '}
          <a href={link('batches', batch_id)}>The batch</a> proposes a rule.
        </p>
      )}
      {data?.pack && <p>{data.pack}</p>}
      {data?.failing && (
        <p>
          <Sentence text={data.failing} />
        </p>
      )}
      {waits?.map(({ kind, name, partition_key, detail, until }) => (
        <p key={`${kind} ${name}`}>
          {kind === 'scheduled' && reason === 'following' ? 'Waits for its next poll' : reasons[kind]}{' '}
          {partition_key ?? name}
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
      {canRetry(job) && data?.step && data.advice && <NextStep advised={data} />}
    </div>
  );
}

function LastReplacement({ job_id, idempotency_key: key, state }: Replacement) {
  if (state === null) return <p>Its last replacement is deleted.</p>;
  return (
    <p>
      Its last replacement is <a href={link('jobs', job_id)}>{key}</a>: <State is={state} />
    </p>
  );
}

function WhyNoRetry({ job }: { readonly job: JobData }) {
  const { state, overtaken, overtaken_by, superseded_by, replaced_by, dismissed_at } = job;
  if (job.erased_at) {
    return (
      <p>
        Erased: <At time={job.erased_at} />
        <span class="under">Its request and answers were removed, so it cannot be retried.</span>
      </p>
    );
  }
  const successor = superseded_by ?? replaced_by;
  if (successor != null) {
    return (
      <p>
        {superseded_by ? 'Superseded' : 'Replaced'} by <a href={link('jobs', successor)}>job {shortId(successor)}</a>,
        so it is not sent again.
      </p>
    );
  }
  if (!overtaken) return null;
  return (
    <p>
      Overtaken by{' '}
      {overtaken_by ? (
        <a href={link('jobs', overtaken_by)}>job {shortId(overtaken_by)}</a>
      ) : (
        'a job that has since been deleted'
      )}
      .
      <span class="under">
        A retry could overwrite a newer value. Submit the record’s current value if the API lacks it.
        {dismissed_at === null && ` Then dismiss this job${state === 'held' ? ', which blocks its ordering key' : ''}.`}
      </span>
    </p>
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
  retries: 'Lets other jobs go first at',
  fifo: 'Waits for an earlier job in the queue',
  order: 'Waits for the earlier job',
  slot: 'Waits for a worker slot',
  lease: 'Runs on the worker',
  held: 'Waits for your decision:',
  ended: 'It is',
};

function Controls({ path, job }: { readonly path: string; readonly job: JobData }) {
  const { state, dismissed_at } = job;
  const pack_id = packOf(job);
  const isInDoubt = state === 'held' && mayHaveTakenEffect(job);
  const isFailing = state === 'scheduled' && job.last_call != null && job.reason !== 'following';
  const { data: advised } = usePolled<Explanation>(canRetry(job) ? `${path}/explain` : undefined);
  const act = (verb: string, done: string) => async () => {
    await call('POST', `${path}/${verb}`);
    return done;
  };
  return (
    <div class="buttons">
      {may('submit') && canRetry(job) && advised !== undefined && <Retry path={path} job={job} advised={advised} />}
      {isInDoubt && pack_id !== null && (
        <a class="button" href={link('jobs', null, { pack_id })}>
          Jobs of its pack
        </a>
      )}
      {(isInDoubt || (job.in_doubt && isActionable(job))) && mayPutReceipts() && <WentThrough job={job} />}
      {may('submit') && unsuccessful.includes(state) && dismissed_at === null && !job.erased_at && (
        <Action run={act('dismiss', 'Dismissed the job. It is no longer listed as a failure.')}>Dismiss</Action>
      )}
      {may('submit') && ['scheduled', 'ready', 'held'].includes(state) && (
        <Action run={act('cancel', 'Cancelled the job.')}>Cancel</Action>
      )}
      {may('submit') && canRetry(job) && advised !== undefined && <NewKeyActions job={job} advised={advised} />}
      {may('submit') && isFailing && <Replace job={job} />}
    </div>
  );
}

function Request({ job }: { readonly job: JobData }) {
  const { upstream, queue, partition_key, body, body_text, body_base64, headers, created_at, job_id } = job;
  return (
    <>
      <dl class="facts">
        <dt>Call</dt>
        <dd>
          <code>{callOf(job)}</code>
        </dd>
        <dt>API</dt>
        <dd>
          <NameLink page="upstreams" name={upstream} />
          {job.ended_at === null && may('admin') && <UpstreamState name={upstream} />}
        </dd>
        <dt>Queue</dt>
        <dd>{queue}</dd>
        {partition_key !== null && (
          <>
            <dt>Partition key</dt>
            <dd>
              <a href={link('jobs', null, { upstream, partition_key })}>{partition_key}</a>
            </dd>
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
        <Identifier name="Key" value={nameOf(job) === job.idempotency_key ? null : job.idempotency_key} />
        <Identifier name="API’s request id" value={job.last_call?.request_id} />
        <Identifier name="Correlation id" value={job.correlation_id} />
        <Identifier name="Job id" value={job_id} />
      </dl>
      {body_base64 !== undefined && <Body text={body_base64} />}
      {(body !== undefined || body_text !== undefined) && <Body text={body_text ?? JSON.stringify(body, null, 2)} />}
    </>
  );
}

function Identifier({ name, value }: { readonly name: string; readonly value: string | null | undefined }) {
  return value == null ? null : (
    <>
      <dt>{name}</dt>
      <dd>
        <code>{value}</code>
      </dd>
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
