/** The buttons above the list of jobs. They name no number, because only their dialogs know how many jobs can be changed. */
import type { JobSummary } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { call } from '../api.ts';
import { link, type Route } from '../route.ts';
import { unsuccessful } from '../state.tsx';
import { JobsAction } from './bulk-actions.tsx';
import { isActionable } from './job-actions.ts';
import { MatchingAction } from './matching-action.tsx';

const unfinished = ['scheduled', 'ready', 'running', 'held'];

export function FilterActions({ filter }: { readonly filter: Route['query'] }) {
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

export function SelectionActions({ ids, clear }: { readonly ids: readonly string[]; readonly clear: () => void }) {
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
