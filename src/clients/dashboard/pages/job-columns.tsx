/** A job as one line of a table: its record, its account, its state, and the status and duration of its last attempt. */
import type { ComponentChildren } from 'preact';
import type { JobSummary } from '../../library/generated/api-types.ts';
import { duration, shortId, words } from '../format.ts';
import { link } from '../route.ts';
import { JobState } from '../state.tsx';
import type { Column } from '../table.tsx';
import { At } from '../time.tsx';
import { callOf } from './label.tsx';

/** A UUID or a hash tells a person nothing. */
const generated = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}/i;

/** The label, or else the call and its record: the ordering key, or an idempotency key that a person can read. */
export function headlineOf(job: JobSummary): string {
  const { label, path, ordering_key, idempotency_key: key, key_source, job_id } = job;
  if (label?.trim()) return label.trim();
  const record = ordering_key ?? (key_source === 'given' && !generated.test(key) ? key : shortId(job_id));
  return path.split(/[/?&=]/).includes(record) ? callOf(job) : `${callOf(job)} · ${record}`;
}

/** @param checkbox for a list whose rows can be selected */
export function jobColumns(checkbox?: (job: JobSummary) => ComponentChildren): Column<JobSummary>[] {
  return [
    [
      'Job',
      (job) => (
        <>
          {checkbox?.(job)}
          <a href={link('jobs', job.job_id)} title={`${headlineOf(job)}\n${job.idempotency_key}`}>
            {headlineOf(job)}
          </a>
          {job.label?.trim() && <span class="under">{callOf(job)}</span>}
        </>
      ),
      checkbox === undefined ? 'job' : 'job selectable',
    ],
    [
      'API and account',
      ({ upstream, partition_key, queue }) => (
        <>
          {upstream}
          {partition_key && (
            <>
              {' · '}
              <a href={link('jobs', null, { upstream, partition_key })} title={partition_key}>
                {partition_key}
              </a>
            </>
          )}
          {queue !== 'default' && <span class="under">queue {queue}</span>}
        </>
      ),
      'account',
    ],
    [
      'State',
      ({ state, reason, dismissed_at, failing_since, overtaken, overtaken_by }) => (
        <>
          <JobState job={{ state, reason }} />
          {dismissed_at !== null && <span class="under">dismissed</span>}
          {reason !== null && reason !== 'following' && !overtaken && <span class="under">{words(reason)}</span>}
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
    ['Response', (job) => <LastCall job={job} />, 'number'],
    ['Accepted', ({ created_at }) => <At time={created_at} />, 'accepted'],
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
