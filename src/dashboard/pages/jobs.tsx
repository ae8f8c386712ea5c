/** Jobs that fit a filter, newest first: where a person investigates, and where the search and the figures of other pages lead. */
import { useEffect, useState } from 'preact/hooks';
import type { JobSummary } from '../../client/api-types.ts';
import { jobStates } from '../../system/job-values.ts';
import { may } from '../access.ts';
import { Filters, useNames } from '../filters.tsx';
import { List } from '../list.tsx';
import { InOtherTenants } from '../other-tenants.tsx';
import { namedPeriods, PeriodFilter } from '../period-filter.tsx';
import { readPage } from '../read-page.ts';
import { link, type Route } from '../route.ts';
import { BulkActions } from './bulk-actions.tsx';
import { GroupAction } from './failure-groups.tsx';
import { isActionable } from './job-actions.ts';
import { headlineOf, jobColumns } from './job-columns.tsx';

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

/** Takes all held jobs of the pack, whatever the other filters say, because a part of them would break its seal. */
function RetryPack({ id }: { readonly id: string }) {
  if (!may('admin')) return null;
  return (
    <div class="buttons">
      <GroupAction label="Retry" path="/admin/dead-letter/redrive" filter={{ pack_id: id, state: 'held' }} />
    </div>
  );
}

function SelectableJobs({ filter }: { readonly filter: Route['query'] }) {
  const [selected, setSelected] = useState<readonly string[]>([]);
  const toggle = (id: string) =>
    setSelected((ids) => (ids.includes(id) ? ids.filter((each) => each !== id) : [...ids, id]));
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
      {filter.pack_id !== undefined && selected.length === 0 ? (
        <RetryPack id={filter.pack_id} />
      ) : (
        may('submit') && <BulkActions filter={filter} selected={selected} clearSelection={() => setSelected([])} />
      )}
      <List
        path="/v1/jobs"
        query={filter}
        caption="Jobs, newest first"
        columns={jobColumns(may('submit') ? checkbox : undefined)}
        keyOf={(job) => job.job_id}
        empty={
          <>
            {Object.keys(filter).length > 0 ? 'No job fits these filters.' : 'No job yet.'}
            <InOtherTenants path="/v1/jobs" query={filter} />
          </>
        }
      />
    </>
  );
}
