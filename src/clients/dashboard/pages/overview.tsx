/**
 * The first page: is anything wrong, what can be done, and what happened lately. A problem stands once, on its card, so the tables
 * show states without their causes. Only a fresh answer of the service can say that all is well.
 */

import { defaultTenant } from '../../../system/access.ts';
import type {
  ListBatchesData,
  ListUpstreamsData,
  Overview as OverviewData,
} from '../../library/generated/api-types.ts';
import { shownTenant } from '../access.ts';
import { Activity } from '../activity.tsx';
import { count, counted, shortCount } from '../format.ts';
import { Figure } from '../markup.tsx';
import { Failure, Loaded, problemText } from '../notice.tsx';
import { usePolled } from '../poll.ts';
import { readPage } from '../read-page.ts';
import { link } from '../route.ts';
import { Shape } from '../state.tsx';
import { type Column, Table } from '../table.tsx';
import { forTenant, hasSeveralTenants } from '../tenants.tsx';
import { batchColumns, NoBatch } from './batches.tsx';
import { upstreamColumns, windowColumns } from './glance.tsx';
import { Problems } from './problems.tsx';

const headlines = {
  ok: ['tick', 'ok', 'All is well'],
  notice: ['tick', 'ok', 'Nothing is urgent'],
  failing: ['clock', 'warn', 'Some calls are failing'],
  action: ['triangle', 'bad', 'Action is needed'],
  late: ['clock', 'calm', 'Waiting for an answer from Sluice …'],
} as const;

type Tenant = OverviewData['tenants'][number];

const tenantColumns: Column<Tenant>[] = [
  ['Tenant', ({ name }) => <a href={forTenant(name, link('batches'))}>{name}</a>],
  ['Waiting', countOf('ready'), 'number'],
  ['Scheduled', countOf('scheduled'), 'number'],
];

export function Overview() {
  const { data, error, isLate } = usePolled<OverviewData>('/admin/overview');
  const defined = usePolled<ListUpstreamsData>('/admin/upstreams', { limit: 1 });
  if (error !== undefined) {
    return (
      <>
        <Headline is="action" />
        <Failure>{problemText(error)}</Failure>
      </>
    );
  }
  if (data === undefined || (defined.data ?? defined.error) === undefined) return <p class="soft">Loading …</p>;
  if (defined.data?.items.length === 0) return <Empty {...data} />;
  const status = data.status === 'ok' && data.failing_jobs ? 'failing' : data.status;
  return (
    <>
      <Headline is={isLate && status !== 'action' ? 'late' : status} />
      {status === 'failing' && <p>{data.summary}</p>}
      <Problems {...data} />
      {data.more_problems > 0 && (
        <p>
          <a href={link('problems')}>Show all {count(data.problems.length + data.more_problems)} problems</a>
        </p>
      )}
      <Figures {...data} />
      {hasSeveralTenants.value && <p class="under">These numbers count all tenants.</p>}
      <WaitingTenants {...data} />
      <Activity />
      <div class="pair">
        <section>
          <div class="heading">
            <h2>APIs</h2>
            <a href={link('upstreams')}>All APIs</a>
          </div>
          <Table
            caption="APIs"
            columns={upstreamColumns('brief')}
            items={data.upstreams}
            keyOf={({ upstream }) => upstream}
            empty="No API has work."
          />
        </section>
        <section>
          <div class="heading">
            <h2>Rate limits</h2>
            <a href={link('limits')}>All limits</a>
          </div>
          <Table
            caption="Rate limits"
            columns={windowColumns('brief')}
            items={data.windows}
            keyOf={({ limit }) => limit}
            empty="No rate limit is defined in Sluice."
          />
        </section>
      </div>
      <LatestBatches />
    </>
  );
}

function Headline({ is }: { readonly is: keyof typeof headlines }) {
  const [shape, tone, text] = headlines[is];
  return (
    <header class="headline">
      <h1>
        <Shape is={shape} tone={tone} /> {text}
      </h1>
    </header>
  );
}

/** Without an upstream, nothing can be wrong with calls, and nothing can be sent. */
function Empty(data: OverviewData) {
  return (
    <>
      <header class="headline">
        <h1>No API is set up yet</h1>
        <p>Name the API that you want to call, give its quota, and send a test call.</p>
        <div class="buttons">
          <a class="button main" href={link('start')}>
            Set up an API
          </a>
        </div>
      </header>
      <Problems {...data} />
    </>
  );
}

function Figures({ jobs, workers }: OverviewData) {
  const figures = [
    ['Waiting', 'ready', 'due now'],
    ['Running', 'running', `in ${counted(workers.slots, 'worker slot')}`],
    ['Scheduled', 'scheduled', 'due later, or at the API'],
    ['Held', 'held', 'for your decision'],
  ] as const;
  return (
    <dl class="figures">
      {figures.map(([name, state, note]) => (
        <Figure key={name} name={name}>
          <a href={link('jobs', null, { state })}>{shortCount(jobs[state])}</a> <span class="note">{note}</span>
        </Figure>
      ))}
    </dl>
  );
}

function LatestBatches() {
  return (
    <section>
      <div class="heading">
        <h2>Latest batches{hasSeveralTenants.value && ` of the tenant ${shownTenant.value}`}</h2>
        <a href={link('batches')}>All batches</a>
      </div>
      <Loaded from={usePolled<ListBatchesData>('/v1/batches', { limit: 5, callbacks: 'false' }, readPage)}>
        {({ items }) => (
          <Table
            caption="Latest batches"
            columns={batchColumns('brief')}
            items={items}
            keyOf={({ batch_id }) => batch_id}
            empty={<NoBatch />}
          />
        )}
      </Loaded>
    </section>
  );
}

function countOf(state: 'ready' | 'scheduled') {
  return ({ name, [state]: jobs }: Tenant) =>
    jobs === 0 ? '0' : <a href={forTenant(name, link('jobs', null, { state }))}>{shortCount(jobs)}</a>;
}

/** The tenants with the most waiting jobs, so that an operator finds one that floods the service. */
function WaitingTenants({ tenants }: OverviewData) {
  if (tenants.every(({ name }) => name === defaultTenant)) return null;
  const title = 'Tenants with the most waiting jobs';
  return (
    <section>
      <h2>{title}</h2>
      <Table caption={title} columns={tenantColumns} items={tenants} keyOf={({ name }) => name} empty={null} />
    </section>
  );
}
