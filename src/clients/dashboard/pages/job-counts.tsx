/**
 * The jobs of the service or of one batch by state, as links to their lists. No other filter has counts. A list shows
 * one tenant, so the counts of the service fit it only if there is no other tenant.
 */

import { jobStates } from '../../../system/job-values.ts';
import type { BatchProgress, Overview } from '../../library/generated/api-types.ts';
import { may } from '../access.ts';
import { shortCount } from '../format.ts';
import { usePolled } from '../poll.ts';
import { link, type Route } from '../route.ts';
import { State } from '../state.tsx';
import { hasSeveralTenants } from '../tenants.tsx';

export function JobCounts({ filter: { batch_id, state: _, ...others } }: { readonly filter: Route['query'] }) {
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
          <div key={state}>
            <dt>
              <State is={state} />
            </dt>
            <dd>
              <a href={link(batch_id === undefined ? 'jobs' : 'batches', batch_id, { state })}>
                {shortCount(jobs[state])}
              </a>
            </dd>
          </div>
        ))}
    </dl>
  );
}
