/** The overview counts all tenants, but a list shows one, and an operator's own tenant is often empty. This leads to the work. */
import { useEffect } from 'preact/hooks';
import type { Overview } from '../library/generated/api-types.ts';
import type { Query } from '../library/transport.ts';
import { call, chosenTenant } from './api.ts';
import { shortCount } from './format.ts';
import { findInOtherTenants } from './other-tenants.tsx';
import type { Page } from './read-page.ts';
import { link, type Route, route } from './route.ts';
import { forTenant, hasSeveralTenants, isOtherTenant } from './tenants.tsx';

const firstRoute = route.peek();
/** Another tenant loads the page anew, which would empty a form. */
const pagesWithoutForms = ['', 'batches', 'jobs', 'dead-letters'];

/** Leaves a tenant without batches, unless the address names it or the visitor has moved on. */
export function useTenantWithWork(): void {
  const isList = pagesWithoutForms.includes(firstRoute.page) && firstRoute.id === undefined;
  const mayLeave = chosenTenant === undefined && isList && hasSeveralTenants.value;
  useEffect(() => {
    if (!mayLeave) return;
    void findBetterTenant('/v1/batches', {}).then((tenant) => {
      if (tenant !== undefined && route.value === firstRoute) location.replace(forTenant(tenant, location.hash));
    });
  }, [mayLeave]);
}

interface JobCountProps {
  readonly jobs: number;
  readonly filter: Route['query'];
  /** The overview's, if `filter` has only a state. */
  readonly tenants?: Overview['tenants'] | undefined;
}

/** A number of jobs of all tenants, as a link to their list in a tenant that has some. */
export function JobCount({ jobs, filter, tenants = [] }: JobCountProps) {
  const address = link('jobs', null, filter);
  const { state } = filter;
  const named = state === 'ready' || state === 'scheduled' ? tenants.filter((each) => each[state] > 0) : [];
  const known = named.find(({ name }) => !isOtherTenant(name)) ?? named[0];
  if (known !== undefined) return <a href={forTenant(known.name, address)}>{shortCount(jobs)}</a>;
  const open = async (event: MouseEvent) => {
    if (jobs === 0 || !hasSeveralTenants.value || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    const from = route.value;
    // The number of held jobs leaves out dismissed jobs, as the dead letters do.
    const tenant = await findBetterTenant(filter.state === 'held' ? '/admin/dead-letter' : '/v1/jobs', filter, true);
    if (route.value === from) location.assign(forTenant(tenant, address));
  };
  return (
    <a href={address} onClick={open}>
      {shortCount(jobs)}
    </a>
  );
}

/** Another tenant with an item in this list, if the shown tenant has none. */
async function findBetterTenant(path: string, query: Query, isCounted = false): Promise<string | undefined> {
  try {
    const { items } = await call<Page<unknown>>('GET', path, { query: { ...query, limit: 1 } });
    return items.length > 0 ? undefined : (await findInOtherTenants(path, query, isCounted)).tenants[0];
  } catch {
    // The page reports an outage itself.
    return undefined;
  }
}
