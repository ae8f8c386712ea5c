/** The tenants with the most waiting jobs, so that an operator finds one that floods the service. */
import { defaultTenant } from '../../../system/access.ts';
import type { Overview } from '../../library/generated/api-types.ts';
import { shortCount } from '../format.ts';
import { link } from '../route.ts';
import { type Column, Table } from '../table.tsx';
import { forTenant } from '../tenants.tsx';

type Tenant = Overview['tenants'][number];

function countOf(state: 'ready' | 'scheduled') {
  return ({ name, [state]: jobs }: Tenant) =>
    jobs === 0 ? '0' : <a href={forTenant(name, link('jobs', null, { state }))}>{shortCount(jobs)}</a>;
}

const columns: Column<Tenant>[] = [
  ['Tenant', ({ name }) => <a href={forTenant(name, link('batches'))}>{name}</a>],
  ['Waiting', countOf('ready'), 'number'],
  ['Scheduled', countOf('scheduled'), 'number'],
];

export function WaitingTenants({ tenants }: Overview) {
  if (tenants.every(({ name }) => name === defaultTenant)) return null;
  const title = 'Tenants with the most waiting jobs';
  return (
    <section>
      <h2>{title}</h2>
      <Table caption={title} columns={columns} items={tenants} keyOf={({ name }) => name} empty={null} />
    </section>
  );
}
