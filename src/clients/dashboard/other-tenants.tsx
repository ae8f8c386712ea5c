/** A list shows one tenant. An operator learns which other tenants have what they look for. */
import { useEffect, useState } from 'preact/hooks';
import type { Overview } from '../library/generated/api-types.ts';
import type { Query } from '../library/transport.ts';
import { shownTenant } from './access.ts';
import { call } from './api.ts';
import { count } from './format.ts';
import type { Page } from './read-page.ts';
import { forTenant, isOtherTenant, otherTenants } from './tenants.tsx';

/** At a time, because each tenant takes a request. */
const maxAsked = 20;

interface Found {
  readonly tenants: readonly string[];
  /** How many tenants were not asked, or have more jobs than one page reads. */
  readonly unknown: number;
}

/**
 * The other tenants for which the first page of this list has an item. The tenants that the overview names are asked first.
 * @param isCounted the overview has counted such items, so the search goes on until it finds a tenant
 */
export async function findInOtherTenants(path: string, query: Query, isCounted = false): Promise<Found> {
  const all = await likelyFirst(query);
  let unknown = all.length;
  for (let from = 0; ; from += maxAsked) {
    const asked = all.slice(from, from + maxAsked);
    const pages = await Promise.all(
      asked.map((tenant) =>
        call<Page<unknown>>('GET', path, { query: { ...query, limit: 1 }, headers: { 'sluice-tenant': tenant } }),
      ),
    );
    unknown -= pages.filter(({ items, next_cursor }) => items.length > 0 || next_cursor === null).length;
    const tenants = asked.filter((_, at) => pages[at]!.items.length > 0);
    if (!isCounted || tenants.length > 0 || asked.length < maxAsked) return { tenants, unknown };
  }
}

async function likelyFirst({ state }: Query): Promise<string[]> {
  if (otherTenants.value.length === 0) return [];
  const { tenants, problems } = await call<Overview>('GET', '/admin/overview', { query: { problems: 1_000 } });
  const waiting = tenants.map(({ name }) => name);
  const troubled = problems.flatMap(({ tenant }) => tenant ?? []);
  const named = state === 'ready' || state === 'scheduled' ? [waiting, troubled] : [troubled, waiting];
  return [...new Set([...named.flat(), ...otherTenants.value])].filter(isOtherTenant);
}

/** Names the other tenants that have such items. It asks once, and the list itself reports an error. */
export function InOtherTenants({ path, query }: { readonly path: string; readonly query: Query }) {
  const [found, setFound] = useState<Found>();
  const others = otherTenants.value.length;
  useEffect(() => void findInOtherTenants(path, query).then(setFound, () => undefined), [others]);
  if (others === 0) return null;
  const { tenants = [], unknown = 0 } = found ?? {};
  return (
    <>
      {' '}
      This list shows the tenant {shownTenant.value}.
      {tenants.length > 0 && (
        <strong>
          {tenants.length === 1 ? ' This tenant has some: ' : ' These tenants have some: '}
          {tenants.map((tenant, at) => [
            at > 0 && ', ',
            <a key={tenant} href={forTenant(tenant, location.hash)}>
              {tenant}
            </a>,
          ])}
          .
        </strong>
      )}
      {unknown > 0 && ` Other tenants that may have some: ${count(unknown)}.`}
    </>
  );
}
