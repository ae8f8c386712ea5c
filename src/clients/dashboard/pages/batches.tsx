/** Batches, newest first: what each is, how far it is, what it waits for, and how much has failed. */
import { useEffect, useState } from 'preact/hooks';
import { refusedWords } from '../../library/advice/refused-words.ts';
import type { BatchProgress, BatchSummary } from '../../library/generated/api-types.ts';
import { call } from '../api.ts';
import { Filters, useNames } from '../filters.tsx';
import { count, counted, percent, shortId } from '../format.ts';
import { List } from '../list.tsx';
import { InOtherTenants } from '../other-tenants.tsx';
import { hasUnsentItems, ProgressBar, sharesOf } from '../progress.tsx';
import { link } from '../route.ts';
import { type Detail, JobState, State, StateOf } from '../state.tsx';
import type { Column } from '../table.tsx';
import { Ago, Until } from '../time.tsx';
import { LastCall } from './job-columns.tsx';
import { callOf } from './label.tsx';

const states = ['unfinished', 'with_failures', 'completed', 'cancelled'];

export function Batches({ filter }: { readonly filter: Readonly<Record<string, string>> }) {
  return (
    <>
      <h1>Batches</h1>
      <section class="filtered">
        <Filters
          of={[
            { name: 'search', label: 'Name or id' },
            { name: 'upstream', label: 'API', options: useNames('upstreams') },
            { name: 'state', label: 'State', options: states, areCodes: true },
          ]}
        />
        <List
          path="/v1/batches"
          query={{ callbacks: 'false', ...filter }}
          caption="Batches, newest first"
          columns={batchColumns('full')}
          keyOf={(batch) => batch.batch_id}
          empty={Object.keys(filter).length > 0 ? 'No batch fits these filters.' : <NoBatch />}
        />
      </section>
    </>
  );
}

export function NoBatch() {
  return (
    <>
      No batch yet. Run a table, or submit one from your program.
      <InOtherTenants path="/v1/batches" query={{}} address={link('batches')} />
    </>
  );
}

/** More upstreams are only counted. */
const maxUpstreams = 3;

export function batchColumns(detail: Detail): Column<BatchSummary>[] {
  return [
    ['Batch', (batch) => <Name {...batch} />],
    ['State', (batch) => <BatchState batch={batch} detail={detail} />, 'sentence'],
    ['Result', (batch) => (batch.job === undefined ? <Done {...batch} /> : <LastCall job={batch.job} />), 'bar'],
  ];
}

function BatchState({ batch, detail }: { readonly batch: BatchSummary; readonly detail: Detail }) {
  const { condition, eta, has_cancelled_jobs = false, has_suspects, job, name, waits_for_person } = batch;
  const isCall = name === null && job?.ended_at && !has_suspects;
  const exact = useExactCounts(batch, has_cancelled_jobs && !isCall);
  if (isCall) return <JobState job={job} />;
  const isFlawed = has_suspects || (exact !== undefined && hasUnsentItems(exact));
  return (
    <>
      <StateOf state={condition} detail={detail} isFlawed={isFlawed} />
      {waits_for_person && (
        <span class="under">
          <State is="held" word="waits for you" />
        </span>
      )}
      {has_suspects && <span class="under">suspect successes</span>}
      {eta !== null && (
        <span class="under">
          ends <Until time={eta.at} />
          {eta.limited_by !== null && `, limited by ${eta.limited_by}`}
        </span>
      )}
    </>
  );
}

function Name({ batch_id, name, correlation_id, upstreams, created_at, job }: BatchSummary) {
  const [title, ...otherNames] = [name, job && callOf(job), job?.label, name === null && correlation_id].filter(
    Boolean,
  );
  const facts = [
    ...otherNames,
    ...(upstreams.length > maxUpstreams ? [counted(upstreams.length, 'API')] : upstreams),
    ...(title === undefined ? [] : [shortId(batch_id)]),
  ];
  return (
    <>
      <a href={link('batches', batch_id)}>{title ?? shortId(batch_id)}</a>
      <span class="under">
        {facts.map((fact) => `${fact}, `)}
        <Ago time={created_at} />
      </span>
    </>
  );
}

/** The list stops counting failures here. */
const maxFailed = 1_000;

function Done(batch: BatchSummary) {
  const { progress, counts, failed_jobs, has_cancelled_jobs = false, status } = batch;
  const exact = useExactCounts(batch, failed_jobs >= maxFailed || status === 'cancelled' || has_cancelled_jobs);
  const failed = exact === undefined ? failed_jobs : exact.jobs.failed + exact.jobs.expired;
  const jobs = Math.max(1, counts.accepted + counts.duplicate);
  return (
    <>
      {status === 'cancelled' || (exact && hasUnsentItems(exact))
        ? exact && `${count(exact.jobs.cancelled)} cancelled of `
        : progress !== null && `${percent(progress)} of `}
      {counted(counts.total, 'item')}{' '}
      {failed > 0 && (
        <span class="note failures">
          {count(failed)}
          {failed === maxFailed && exact === undefined && '+'} failed
          {batch.condition.state === 'completed' && ', and replaced'}
        </span>
      )}
      {progress !== null && (
        <ProgressBar {...(exact ? sharesOf(exact) : { failed: failed / jobs, cancelled: 0 })} ended={progress} />
      )}
      {counts.rejected + counts.conflict > 0 && <span class="under">{refusedWords(counts, count)}</span>}
    </>
  );
}

/** Where the list's figures would mislead. Counting is expensive, so it is repeated only after 5 % of progress. */
function useExactCounts({ batch_id, progress }: BatchSummary, isNeeded: boolean): BatchProgress | undefined {
  const [exact, setExact] = useState<BatchProgress>();
  useEffect(() => {
    if (isNeeded) void call<BatchProgress>('GET', `/v1/batches/${batch_id}`).then(setExact, () => undefined);
  }, [isNeeded, Math.floor(20 * (progress ?? 0))]);
  return isNeeded ? exact : undefined;
}
