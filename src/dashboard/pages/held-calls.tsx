/** The question before held jobs are sent again, and its other answer: a receipt that says that the call went through. */
import type { FailureGroup, Job } from '../../client/api-types.ts';
import { Action } from '../action.tsx';
import { call } from '../api.ts';
import { counted } from '../format.ts';
import type { Page } from '../list.tsx';
import { link } from '../route.ts';
import { nameOf } from './label.tsx';

/** More calls than this do not fit into a dialog. */
const maxListed = 10;

export function MayRepeat({ jobs }: { readonly jobs: number }) {
  return (
    <p>
      <strong>{counted(jobs, 'held call')} may have taken effect already.</strong> A retry can repeat the effect. Look
      in the records of the API first. If a call went through, record that instead.
    </p>
  );
}

/** @param asks whether it asks first. Inside a dialog, the question has been asked */
export function WentThrough({ job, asks = false }: { readonly job: Job; readonly asks?: boolean }) {
  const key = job.idempotency_key;
  const run = async () => {
    await call('PUT', '/v1/receipts', { query: { key }, body: { note: 'Recorded in the dashboard' } });
    return `Recorded that ${nameOf(job)} went through. The job has succeeded, and is not sent again.`;
  };
  const ask = async () => (
    <p>The job ends as succeeded, without an answer and without a call. This cannot be undone.</p>
  );
  return (
    <Action run={run} ask={asks ? ask : undefined}>
      It went through
    </Action>
  );
}

/**
 * The first held jobs with the upstream and the reason of a group. A receipt is evidence for one call, so each has its own button.
 * @param batchId undefined: of all batches
 */
export async function heldCallsOf(group: FailureGroup, jobs: number, batchId: string | undefined) {
  const { upstream, reason, status } = group;
  const query = { state: 'held', limit: maxListed };
  const { items } = await (batchId === undefined
    ? call<Page<Job>>('GET', '/admin/dead-letter', {
        query: { ...query, upstream, reason: reason ?? undefined, status: status ?? undefined },
      })
    : call<Page<Pick<Job, 'job_id' | 'label'>>>('GET', `/v1/batches/${batchId}/items`, { query }));
  // A duplicate has its own label.
  const labels = new Map([...items, group].map((item) => [item.job_id, item.label]));
  const read = async ([id, label]: [string, string | null]) => ({
    ...(await call<Job>('GET', `/v1/jobs/${id}`)),
    label,
  });
  const listed = (await Promise.all([...labels].map(read)))
    .filter((job) => job.state === 'held' && job.upstream === upstream && job.reason === reason)
    .filter((job) => job.dismissed_at === null && !job.overtaken && (job.attempts.at(-1)?.status ?? null) === status);
  const all =
    batchId === undefined
      ? link('dead-letters', undefined, { upstream, state: 'held' })
      : link('batches', batchId, { state: 'held' });
  return (
    <>
      <ul class="held-calls">
        {listed.map((job) => (
          <li key={job.job_id}>
            <div>
              <a href={link('jobs', job.job_id)}>{nameOf(job)}</a>
              <span class="under">
                {job.method} {job.path}
              </span>
            </div>
            <WentThrough job={job} />
          </li>
        ))}
      </ul>
      {jobs > listed.length && (
        <p class="under">
          And {counted(jobs - listed.length, 'other call')}. <a href={all}>The list of held jobs</a> leads to each.
        </p>
      )}
    </>
  );
}
