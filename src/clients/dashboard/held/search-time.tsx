/** From when a search proves that the listed calls had no effect. Only a job's advice has that time, so this asks a few jobs. */
import type { Explanation, JobSummary } from '../../library/generated/api-types.ts';
import { call, type Request } from '../api.ts';
import { usePolled } from '../poll.ts';
import { At } from '../time.tsx';
import { latestOfEachKind } from './calls.ts';

const maxAsked = 10;

export function SearchTime({ jobs }: { readonly jobs: readonly JobSummary[] }) {
  const ids = latestOfEachKind(jobs).map(({ job_id }) => job_id);
  const asked = ids.slice(0, maxAsked);
  const { data: times = [] } = usePolled(`search times of ${asked.join()}`, {}, (_, request) =>
    Promise.all(asked.map((id) => readSearchTime(id, request))),
  );
  const known = times.filter((time) => time !== undefined).sort();
  const latest = known.at(-1);
  return (
    <p>
      <strong>The API may still apply a call that has timed out.</strong>{' '}
      {latest !== undefined && (
        <>
          A search or an export before <At time={latest} /> proves no absence.{' '}
        </>
      )}
      {known.length < ids.length &&
        'Search no earlier than ten minutes after the last call, or later if the API can be slower.'}
    </p>
  );
}

/** undefined: the job's step is no retry after a search by hand, or is for another job. */
async function readSearchTime(id: string, request: Request): Promise<string | undefined> {
  const { advised_requests = [], step_job_id = id } = await call<Explanation>('GET', `/v1/jobs/${id}/explain`, request);
  return step_job_id === id ? advised_requests.find(({ search_after }) => search_after)?.search_after : undefined;
}
