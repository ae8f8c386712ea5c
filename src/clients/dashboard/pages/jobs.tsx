/** Jobs that fit a filter, newest first: where a person investigates, and where the search and the figures of other pages lead. */

import { useEffect, useState } from 'preact/hooks';
import { jobStates } from '../../../system/job-values.ts';
import type { BatchProgress, JobSummary, Overview } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { call } from '../api.ts';
import { Filters, useNames } from '../filters.tsx';
import { shortCount } from '../format.ts';
import { List } from '../list.tsx';
import { Figure } from '../markup.tsx';
import { InOtherTenants } from '../other-tenants.tsx';
import { namedPeriods, PeriodFilter } from '../period-filter.tsx';
import { usePolled } from '../poll.ts';
import { readPage } from '../read-page.ts';
import { link, type Route } from '../route.ts';
import { State, unsuccessful } from '../state.tsx';
import { hasSeveralTenants } from '../tenants.tsx';
import { JobsAction } from './bulk-actions.tsx';
import { isActionable } from './job-actions.ts';
import { headlineOf, jobColumns } from './job-columns.tsx';
import { MatchingAction } from './matching-action.tsx';

const unfinished = ['scheduled', 'ready', 'running', 'held'];

export function Jobs({ filter }: { readonly filter: Route['query'] }) {
  return (
    <>
      <div class="heading">
        <h1>Jobs</h1>
        <div class="buttons">
          <FailedOn day="today" />
          <FailedOn day="yesterday" />
        </div>
      </div>
      <JobCounts filter={filter} />
      <section class="filtered jobs">
        <Filters
          of={[
            { name: 'status', label: 'HTTP status' },
            { name: 'state', label: 'State', options: jobStates },
            { name: 'upstream', label: 'API (upstream)', options: useNames('upstreams') },
            { name: 'queue', label: 'Queue', options: useNames('queues') },
            { name: 'partition_key', label: 'Account' },
            { name: 'path_contains', label: 'Part of the path' },
            { name: 'ordering_key', label: 'Ordering key' },
            { name: 'metadata', label: 'Metadata (JSON)' },
          ]}
          custom={{ names: ['since', 'until'], fields: <PeriodFilter /> }}
        />
        <SelectableJobs key={JSON.stringify(filter)} filter={filter} />
      </section>
    </>
  );
}

/** The shortcuts of a day come from this many of its latest failures. */
const sampledFailures = 200;

/** A shortcut for each status. They are read once, so that they do not move under the hand. The list below shows an error. */
function FailedOn({ day }: { readonly day: 'today' | 'yesterday' }) {
  const query = { state: 'failed', ...namedPeriods()[day] };
  const [statuses, setStatuses] = useState<readonly number[]>([]);
  useEffect(() => {
    readPage<JobSummary>('/v1/jobs', { query: { ...query, limit: sampledFailures } }).then(
      ({ items }) => setStatuses([...new Set(items.flatMap((job) => job.last_call?.status ?? []))].sort()),
      () => undefined,
    );
  }, [query.since]);
  return (
    <>
      {statuses.map((status) => (
        <a key={status} class="button" href={link('jobs', null, { ...query, status: String(status) })}>
          HTTP {status} {day}
        </a>
      ))}
    </>
  );
}

function SelectableJobs({ filter }: { readonly filter: Route['query'] }) {
  const [selected, setSelected] = useState<readonly string[]>([]);
  const toggle = (id: string) =>
    setSelected((ids) => (ids.includes(id) ? ids.filter((each) => each !== id) : [...ids, id]));
  // The overview counts such jobs for all tenants, so even a full list may show only a part of that number.
  const isCounted =
    hasSeveralTenants.value &&
    'state' in filter &&
    Object.keys(filter).every((name) => ['state', 'upstream'].includes(name));
  const elsewhere = <InOtherTenants path="/v1/jobs" query={filter} />;
  const checkbox = (job: JobSummary) =>
    isActionable(job) && (
      <input
        type="checkbox"
        aria-label={`Select ${headlineOf(job)}`}
        checked={selected.includes(job.job_id)}
        onChange={() => toggle(job.job_id)}
      />
    );
  return (
    <>
      {selected.length === 0 ? (
        <FilterActions filter={filter} />
      ) : (
        <SelectionActions ids={selected} clear={() => setSelected([])} />
      )}
      {isCounted && <p class="soft">{elsewhere}</p>}
      <List
        path="/v1/jobs"
        query={filter}
        caption="Jobs, newest first"
        columns={jobColumns(may('submit') ? checkbox : undefined)}
        keyOf={(job) => job.job_id}
        empty={
          <>
            {Object.keys(filter).length > 0 ? 'No job fits these filters.' : 'No job yet.'}
            {!isCounted && elsewhere}
          </>
        }
      />
    </>
  );
}

/**
 * The jobs of the service or of one batch by state, as links to their lists. No other filter has counts. A list shows
 * one tenant, so the counts of the service fit it only if there is no other tenant.
 */
function JobCounts({ filter: { batch_id, state: _, ...others } }: { readonly filter: Route['query'] }) {
  const ofService = may('admin') && !hasSeveralTenants.value ? '/admin/overview' : undefined;
  const path = batch_id === undefined ? ofService : `/v1/batches/${encodeURIComponent(batch_id)}`;
  const isCounted = Object.keys(others).length === 0;
  const jobs = usePolled<Overview | BatchProgress>(isCounted ? path : undefined).data?.jobs;
  if (!isCounted || jobs === undefined) return null;
  return (
    <dl class="figures">
      {jobStates
        .filter((state) => jobs[state] > 0)
        .map((state) => (
          <Figure key={state} name={<State is={state} />}>
            <a href={link(batch_id === undefined ? 'jobs' : 'batches', batch_id, { state })}>
              {shortCount(jobs[state])}
            </a>
          </Figure>
        ))}
    </dl>
  );
}

/**
 * The buttons above the list of jobs. They name no number, because only their dialogs know how many jobs can be
 * changed.
 */
function FilterActions({ filter }: { readonly filter: Route['query'] }) {
  const { state, upstream, partition_key, pack_id } = filter;
  const failures = { state: pack_id === undefined ? 'failed' : 'held', ...filter };
  const isFiltered = Object.keys(filter).length > 0;
  if (!may('submit') && !may('erase')) return null;
  return (
    <div class="buttons">
      {may('submit') && state === 'held' && (
        <a class="button main" href={link('held', null, { upstream, partition_key })}>
          Decide the held calls
        </a>
      )}
      {may('submit') && unsuccessful.includes(failures.state) && (
        <>
          <MatchingAction verb="retry" filter={failures} />
          <MatchingAction verb="dismiss" filter={failures} />
        </>
      )}
      {may('submit') && isFiltered && (state === undefined || unfinished.includes(state)) && (
        <MatchingAction verb="cancel" filter={filter} />
      )}
      {may('erase') && isFiltered && state !== 'running' && <MatchingAction verb="erase" filter={filter} />}
    </div>
  );
}

function SelectionActions({ ids, clear }: { readonly ids: readonly string[]; readonly clear: () => void }) {
  // A job may have changed since it was selected.
  const read = async () =>
    (await Promise.all(ids.map((id) => call<JobSummary>('GET', `/v1/jobs/${id}`)))).filter(isActionable);
  return (
    <div class="buttons">
      <JobsAction verb="retry" read={read} after={clear}>
        Retry the selected jobs
      </JobsAction>
      <JobsAction verb="dismiss" read={read} after={clear}>
        Dismiss the selected jobs
      </JobsAction>
      <button type="button" onClick={clear}>
        Clear the selection
      </button>
    </div>
  );
}
