/** Worker processes: how busy they are, and their longest calls. */

import type { ListWorkersData, Overview, Worker } from '../../library/generated/api-types.ts';
import { counted, duration } from '../format.ts';
import { Loaded } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { link } from '../route.ts';
import { type Column, Table } from '../table.tsx';
import { Ago, nowMs } from '../time.tsx';
import { upstreamColumns, windowColumns } from './glance.tsx';

type Call = Worker['jobs'][number];

/** The longest calls say enough. */
const callsShown = 20;

export function Workers() {
  return (
    <>
      <h1>Workers</h1>
      <Loaded from={usePolled<ListWorkersData>('/admin/workers')}>
        {({ items }) => (
          <>
            <section>
              <Table
                caption="Worker processes"
                columns={processColumns}
                items={items}
                keyOf={(worker) => worker.worker_id}
                empty="No worker is running, so no call is made. Start a process with the role “worker”."
              />
            </section>
            <section>
              <h2>Longest calls</h2>
              <Table
                caption="Running calls, longest first"
                columns={callColumns}
                items={longestCalls(items)}
                keyOf={(call) => `${call.job_id} ${call.admitted_at}`}
                empty="No call is running."
              />
            </section>
          </>
        )}
      </Loaded>
      <HeldBack />
    </>
  );
}

/** Why jobs wait. */
function HeldBack() {
  const { data, error } = usePolled<Overview>('/admin/overview');
  if (data === undefined || error !== undefined || data.jobs.ready === 0) return null;
  const hasCause = ({ condition }: Overview['upstreams' | 'windows'][number]) => condition?.cause !== null;
  const upstreams = data.upstreams.filter((upstream) => hasCause(upstream) || upstream.stopped_accounts > 0);
  const explained = upstreams.map(({ condition }) => condition?.cause);
  const windows = data.windows.filter((window) => hasCause(window) && !explained.includes(window.condition?.cause));
  if (upstreams.length + windows.length === 0) return null;
  return (
    <section>
      <h2>What holds jobs back</h2>
      {upstreams.length > 0 && (
        <Table
          caption="APIs"
          columns={upstreamColumns('full')}
          items={upstreams}
          keyOf={({ upstream }) => upstream}
          empty=""
        />
      )}
      {windows.length > 0 && (
        <Table
          caption="Rate limits"
          columns={windowColumns('full')}
          items={windows}
          keyOf={({ limit }) => limit}
          empty=""
        />
      )}
    </section>
  );
}

function longestCalls(workers: readonly Worker[]): Call[] {
  const calls = workers.flatMap(({ jobs }) => jobs);
  return calls.sort((a, b) => a.admitted_at.localeCompare(b.admitted_at)).slice(0, callsShown);
}

const processColumns: Column<Worker>[] = [
  [
    'Process',
    (worker) => (
      <>
        {worker.host}
        <span class="under">process {worker.pid}</span>
      </>
    ),
  ],
  [
    'Slots in use',
    ({ running, concurrency }) => (
      <>
        {running} of {concurrency}
        <progress value={running} max={concurrency} aria-label="Slots in use" />
      </>
    ),
    'bar',
  ],
  ['Version', (worker) => worker.version, 'wide'],
  ['Started', (worker) => <Ago time={worker.started_at} />, 'wide'],
  ['Lease left', (worker) => duration(Date.parse(worker.lease_expires_at) - nowMs.value), 'number'],
];

const callColumns: Column<Call>[] = [
  [
    'API',
    (call) => (
      <>
        {call.job_id === null ? call.upstream : <a href={link('jobs', call.job_id)}>{call.upstream}</a>}
        {call.partition_key !== null && <span class="under">{call.partition_key}</span>}
        {call.pack_size !== undefined && <span class="under">a pack of {counted(call.pack_size, 'job')}</span>}
      </>
    ),
  ],
  ['Queue', (call) => call.queue, 'wide'],
  ['Attempt', (call) => call.attempt, 'number'],
  ['Running for', (call) => duration(nowMs.value - Date.parse(call.admitted_at)), 'number'],
];
