/** One batch: progress, finish time and what determines it; what stands in its way; its failures; its items. */

import { refusedWords } from '../../library/advice/refused-words.ts';
import type { BatchItem, BatchProgress } from '../../library/generated/api-types.ts';
import { isNotFound } from '../../library/not-found.ts';
import { may } from '../access.ts';
import { Action } from '../action.tsx';
import { call, download } from '../api.ts';
import { count, counted, percent, shortId } from '../format.ts';
import { List } from '../list.tsx';
import { Crumb, Figure } from '../markup.tsx';
import { NameLink } from '../menu.tsx';
import { Loaded } from '../notice.tsx';
import { onDemand } from '../on-demand.tsx';
import { usePolled } from '../poll.ts';
import { hasUnsentItems, jobCount, ProgressBar, sharesOf } from '../progress.tsx';
import type { Page } from '../read-page.ts';
import { link } from '../route.ts';
import { DownloadTable } from '../run/download-table.tsx';
import { State, type StateName, StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';
import { Ago, At, Until } from '../time.tsx';
import { BatchProblems } from './batch-problems.tsx';
import { Callbacks } from './callbacks.tsx';
import { nameOf } from './label.tsx';
import { NotHere } from './not-here.tsx';
import { JudgeAgain } from './proposed-rule.tsx';
import { isSingleCall } from './single-call.ts';
import { isStopped } from './stopped.tsx';

const Job = onDemand(async () => (await import('./job.tsx')).Job);

export function Batch({ id, filter }: { readonly id: string; readonly filter: Readonly<Record<string, string>> }) {
  const path = `/v1/batches/${id}`;
  const polled = usePolled<BatchProgress>(path);
  if (isNotFound(polled.error)) return <NotHere kind="batch" path={path} />;
  if (polled.data !== undefined && isSingleCall(polled.data)) return <OnlyJob path={path} />;
  return (
    <>
      <Crumb href={link('batches')}>Batches</Crumb>
      <Loaded from={polled}>
        {(batch) => (
          <>
            <div class="heading">
              <h1>{batch.name ?? batch.correlation_id ?? `Batch ${shortId(id)}`}</h1>
              <div class="buttons">
                <DownloadTable batch={batch} />
                <Download path={path} batch={batch} />
                {batch.suspects > 0 && <JudgeAgain batchId={id} />}
                <Cancel path={path} batch={batch} />
              </div>
            </div>
            <Progress batch={batch} />
          </>
        )}
      </Loaded>
      <BatchProblems batchId={id} />
      {polled.data !== undefined && <Callbacks batch={polled.data} />}
      <section>
        <div class="heading">
          <h2>
            {filter.failed === 'true' ? 'Failed items' : 'Items'}
            {filter.state !== undefined && ` in the state ${filter.state}`}
            {filter.verdict !== undefined && ` with the verdict ${filter.verdict}`}
            {filter.like_item !== undefined && ', for one cause'}
          </h2>
          {(filter.state ?? filter.verdict ?? filter.failed) === undefined ? (
            <a href={link('batches', id, { failed: 'true' })}>Only failed items</a>
          ) : (
            <a href={link('batches', id)}>All items</a>
          )}
        </div>
        <List
          path={`${path}/items`}
          query={filter}
          caption="Items"
          columns={itemColumns}
          keyOf={(item) => item.index}
          empty="No such item."
        />
      </section>
    </>
  );
}

function OnlyJob({ path }: { readonly path: string }) {
  return (
    <Loaded from={usePolled<Page<BatchItem>>(`${path}/items`)}>
      {({ items: [item] }) => item?.job_id && <Job id={item.job_id} />}
    </Loaded>
  );
}

function Progress({ batch }: { readonly batch: BatchProgress }) {
  const { batch_id, condition, upstreams, progress, jobs, counts, eta, created_at, completed_at } = batch;
  const refused = refusedWords(counts, count);
  const total = jobCount(jobs);
  const ended = jobs.succeeded + jobs.failed + jobs.cancelled + jobs.expired;
  const states = (Object.keys(jobs) as StateName[]).filter((state) => jobs[state as keyof typeof jobs] > 0);
  return (
    <>
      <div class="lead">
        <p>
          {batch.only_failing ? (
            <State is="held" word="Each remaining job keeps failing, or waits behind one that does." />
          ) : (
            <StateOf
              state={condition}
              detail={isStopped(batch) ? 'brief' : 'full'}
              isFlawed={batch.suspects > 0 || hasUnsentItems(batch)}
            />
          )}
        </p>
        <Replaced batch={batch} />
        {batch.waits_for_person && (
          <p>
            <State is="held" word="This batch waits for you." />
          </p>
        )}
        <ProgressBar {...sharesOf(batch)} />
        <p>
          {batch.status === 'cancelled'
            ? `${count(jobs.cancelled)} of ${counted(total, 'job')} cancelled.`
            : `${count(ended)} of ${counted(total, 'job')}, ${percent(progress)}.`}{' '}
          {eta !== null && (
            <>
              Ends at about <Until time={eta.at} />
              {eta.limited_by !== null && (
                <>, limited by {may('admin') ? <a href={link('limits')}>{eta.limited_by}</a> : eta.limited_by}</>
              )}
              .
            </>
          )}
          {completed_at !== null && (
            <>
              Ended at <At time={completed_at} />.
            </>
          )}
        </p>
        {refused !== '' && <p>Items that were not accepted, and have no job: {refused}.</p>}
        {batch.repeated > 0 && (
          <p>
            {counted(batch.repeated, 'call')} (POST or PATCH) {batch.repeated === 1 ? 'was' : 'were'} sent again after a
            lost response or a 5xx.
            <span class="under">If the API ignores idempotency keys, each may have taken effect twice.</span>
          </p>
        )}
      </div>
      <dl class="figures">
        {states.map((state) => (
          <Figure
            key={state}
            name={
              <State is={state} word={state === 'scheduled' && batch.following ? 'scheduled, or at the API' : state} />
            }
          >
            <a href={link('batches', batch_id, { state })}>{count(jobs[state as keyof typeof jobs])}</a>
          </Figure>
        ))}
        {batch.suspects > 0 && <Figure name="suspect">{count(batch.suspects)}</Figure>}
        {(['rejected', 'conflict'] as const)
          .filter((verdict) => counts[verdict] > 0)
          .map((verdict) => (
            <Figure key={verdict} name={verdict === 'conflict' ? 'in conflict' : verdict}>
              <a href={link('batches', batch_id, { verdict })}>{count(counts[verdict])}</a>
            </Figure>
          ))}
        {upstreams.length > 0 && (
          <Figure name="sent to">
            {upstreams.map((name, at) => (
              <span key={name}>
                {at > 0 && ', '}
                <NameLink page="upstreams" name={name} />
              </span>
            ))}
          </Figure>
        )}
        <Figure name="id">{shortId(batch_id)}</Figure>
        <Figure name="submitted">
          <Ago time={created_at} />
        </Figure>
      </dl>
    </>
  );
}

/** A batch with failures has the condition `completed` only if each of them was replaced. */
function Replaced({ batch: { condition, conclusion, jobs } }: { readonly batch: BatchProgress }) {
  const failed = jobs.failed + jobs.expired;
  if (condition.state !== 'completed' || failed === 0) return null;
  const [were, replacements] = failed === 1 ? ['was', 'replacement has'] : ['were', 'replacements have'];
  return (
    <p>
      {counted(failed, 'unsuccessful job')} {were} replaced
      {conclusion === 'success' && `, and the ${replacements} succeeded`}.
    </p>
  );
}

function Download({ path, batch }: { readonly path: string; readonly batch: BatchProgress }) {
  const { batch_id, jobs, counts } = batch;
  if (jobs.succeeded + jobs.failed === 0) return null;
  return (
    <Action
      tenant={null}
      run={async () => {
        await download(`${path}/answers`, `answers-${batch_id}.ndjson`, 'application/x-ndjson');
        const refused = refusedWords(counts, count);
        return `Saved the answers, one JSON line for each item with a job.${refused && ` These items have no line: ${refused}.`}`;
      }}
    >
      Download answers
    </Action>
  );
}

function Cancel({ path, batch: { status, jobs, counts } }: { readonly path: string; readonly batch: BatchProgress }) {
  const left = jobs.scheduled + jobs.ready + jobs.held;
  if (status === 'completed' || status === 'cancelled' || !may('submit')) return null;
  return (
    <Action
      ask={async () => (
        <p>
          {counts.duplicate > 0 && 'Up to '}
          {counted(left, 'job')} will not start. Running calls finish. You can retry the cancelled jobs later.
          {jobs.held > 0 &&
            ` This includes ${counted(jobs.held, 'held job')}, for which you can then record no answer.`}
        </p>
      )}
      run={async () => {
        await call('POST', `${path}/cancel`);
        return 'Cancelled the batch.';
      }}
    >
      Cancel the batch
    </Action>
  );
}

const itemColumns: Column<BatchItem>[] = [
  [
    'Item',
    (item) => {
      const name = nameOf(item) ?? `item ${item.index}`;
      return item.job_id === null ? name : <a href={link('jobs', item.job_id)}>{name}</a>;
    },
    'long',
  ],
  ['Verdict', ({ verdict }) => verdict, 'trend wide'],
  [
    'State',
    ({ job_state: state, errors, message, ignored }) =>
      state === null ? (
        errors[0]?.message
      ) : (
        <>
          <State is={state} />
          {ignored && <span class="under">Duplicate; its {ignored.join(', ')} had no effect</span>}
          {state === 'failed' && message != null && <span class="under clipped">{message}</span>}
        </>
      ),
    'sentence',
  ],
  ['Response', ({ response_status: status }) => status ?? '–', 'number'],
];
