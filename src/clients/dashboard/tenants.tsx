/**
 * An operator's choice of tenant. It stands before the `#` of the address, so every link keeps it. Another tenant therefore loads
 * the page anew, and no list, selection or draft of one tenant appears under the next.
 */
import { computed, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { defaultTenant } from '../../system/access.ts';
import type { ListTenantsData } from '../library/generated/api-types.ts';
import { keyTenant, may, shownTenant } from './access.ts';
import { call } from './api.ts';
import { refreshes } from './poll.ts';
import { link, route } from './route.ts';

/** One page of the list. The address can name any other tenant. */
const maxTenants = 1_000;
const listed = signal<readonly string[]>([]);
const tenants = computed(() => [...new Set([...listed.value, shownTenant.value])]);

export const hasSeveralTenants = computed(() => tenants.value.length > 1);

export const otherTenants = computed(() => tenants.value.filter(isOtherTenant));

export function isOtherTenant(tenant: string | null | undefined): boolean {
  return tenant != null && tenant !== shownTenant.value;
}

/** Makes the result of `link` lead to this tenant's page. */
export function forTenant(tenant: string | null | undefined, address: string): string {
  return isOtherTenant(tenant) ? `?tenant=${tenant}${address}` : address;
}

/** Stands beside each button that sends or changes jobs. @param tenant null: the button concerns no single tenant */
export function ActsFor({ tenant = shownTenant.value }: { readonly tenant?: string | null | undefined }) {
  if (tenant === null || (tenant === keyTenant.value && !isOtherTenant(tenant))) return null;
  return <strong class="acts-for">for the tenant {tenant}</strong>;
}

export function TenantSwitch() {
  const { page, id } = route.value;
  // The options are not polled, so that they do not change under the hand. The page itself reports an outage.
  useEffect(() => {
    if (!may('admin')) return;
    call<ListTenantsData>('GET', '/admin/tenants', { query: { limit: maxTenants } }).then(
      ({ items }) => {
        listed.value = items.map(({ name }) => name);
      },
      () => undefined,
    );
  }, [page, refreshes.value]);
  if (!hasSeveralTenants.value)
    return shownTenant.value === defaultTenant ? null : <p class="tenant">Tenant {shownTenant.value}</p>;
  const isOfOneTenant = id !== undefined && (page === 'jobs' || page === 'batches');
  return (
    <label class="tenant">
      Tenant
      <select
        value={shownTenant.value}
        onChange={({ currentTarget: select }) => {
          const address = forTenant(select.value, isOfOneTenant ? link(page) : location.hash);
          // This page keeps its tenant: the visitor may stay for an upload, or come back to it.
          select.value = shownTenant.value;
          location.assign(address);
        }}
      >
        {tenants.value.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  );
}
