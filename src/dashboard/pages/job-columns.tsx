/** A job as a row of a table: its call, its state, and the status and duration of its last attempt. */
import type { ComponentChildren } from 'preact';
import type { JobSummary } from '../../client/api-types.ts';
import { duration, shortId, words } from '../format.ts';
import { link } from '../route.ts';
import { State } from '../state.tsx';
import type { Column } from '../table.tsx';
import { At } from '../time.tsx';
import { callOf, nameOf } from './label.tsx';

/** @param checkbox for a list whose rows can be selected */
export function jobColumns(checkbox?: (job: JobSummary) => ComponentChildren): Column<JobSummary>[] {
  return [
    [
      'Job',
      (job) => (
        <>
          {checkbox?.(job)}
          <a href={link('jobs', job.job_id)}>{nameOf(job)}</a>
          <span class="under clipped">{callOf(job)}</span>
          <span class="under">
            <At time={job.created_at} />, {shortId(job.job_id)}
          </span>
        </>
      ),
      checkbox === undefined ? 'long' : 'long selectable',
    ],
    [
      'State',
      ({ state, reason, dismissed_at, failing_since, overtaken, overtaken_by }) => (
        <>
          <State is={state} />
          {dismissed_at !== null && <span class="note"> dismissed</span>}
          {reason !== null && <span class="under">{words(reason)}</span>}
          {overtaken && (
            <span class="under">
              overtaken
              {overtaken_by && (
                <>
                  {' '}
                  by <a href={link('jobs', overtaken_by)}>{shortId(overtaken_by)}</a>
                </>
              )}
            </span>
          )}
          {failing_since != null && (
            <span class="under">
              failing since <At time={failing_since} hasSeconds={false} />
            </span>
          )}
        </>
      ),
      'sentence',
    ],
    [
      'API',
      ({ upstream, partition_key, queue }) => (
        <>
          {upstream}
          <span class="under clipped">{partition_key}</span>
          {queue !== 'default' && <span class="under">queue {queue}</span>}
        </>
      ),
      'trend wide',
    ],
    [
      'Ordering key',
      ({ ordering_key }) =>
        ordering_key && (
          <a class="clipped" href={link('jobs', null, { ordering_key })}>
            {ordering_key}
          </a>
        ),
      'trend wide',
    ],
    ['Response', (job) => <LastCall job={job} />, 'number'],
  ];
}

export function LastCall({ job: { last_call, response } }: { readonly job: JobSummary }) {
  return (
    <>
      {last_call?.status ?? response?.status ?? '–'}
      {last_call?.duration_ms != null && <span class="under">{duration(last_call.duration_ms)}</span>}
    </>
  );
}
