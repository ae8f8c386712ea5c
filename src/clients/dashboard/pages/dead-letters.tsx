/** Failed and held jobs of all batches: by cause, and one by one. */
import { useMemo, useRef } from 'preact/hooks';
import type { FailureGroups as Groups } from '../../library/generated/api-types.ts';
import { shownTenant } from '../access.ts';
import { Filters, useNames } from '../filters.tsx';
import { List } from '../list.tsx';
import { InOtherTenants } from '../other-tenants.tsx';
import { usePolled } from '../poll.ts';
import { hasSeveralTenants } from '../tenants.tsx';
import { FailureGroups } from './failure-groups.tsx';
import { jobColumns } from './job-columns.tsx';

const path = '/admin/dead-letter';
const ofGroups = ['upstream', 'state', 'reason', 'status'] as const;

export function DeadLetters({ filter }: { readonly filter: Readonly<Record<string, string>> }) {
  const polled = usePolled<Groups>(`${path}/groups`);
  // The options come from the first current answer, so that they do not change under the hand.
  const cachedAtMs = useRef(polled.atMs).current;
  const groups = useMemo(() => polled.data?.items ?? [], [polled.atMs === cachedAtMs]);
  const optionsOf = (name: 'reason' | 'status') => groups.map((group) => String(group[name] ?? '')).sort();
  const none = hasSeveralTenants.value
    ? `The tenant ${shownTenant.value} has no dead letter.`
    : 'There is no dead letter.';
  return (
    <>
      <div class="headline">
        <h1>Dead letters</h1>
        <p>
          Jobs that failed or need your decision. Failed jobs are deleted with their batch, by default 30 days after it
          ends. Held jobs stay.
        </p>
      </div>
      <Filters
        of={[
          { name: 'upstream', label: 'API (upstream)', options: useNames('upstreams') },
          { name: 'reason', label: 'Reason', options: optionsOf('reason'), areCodes: true },
          { name: 'status', label: 'HTTP status', options: optionsOf('status') },
        ]}
      />
      <FailureGroups
        from={polled}
        only={(group) => ofGroups.every((name) => !filter[name] || filter[name] === String(group[name]))}
        empty={Object.keys(filter).length > 0 ? 'No group fits these filters.' : none}
      />
      <section>
        <h2>Jobs</h2>
        <List
          path={path}
          query={filter}
          caption="Dead letters, newest first"
          columns={jobColumns()}
          keyOf={(job) => job.job_id}
          empty={
            <>
              No dead letter is listed.
              <InOtherTenants path={path} query={filter} />
            </>
          }
        />
      </section>
    </>
  );
}
