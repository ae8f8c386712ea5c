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
 * @param query undefined: `path` is one batch or job
 * @param isThorough the search goes on until it finds a tenant
 */
export async function findInOtherTenants(path: string, query?: Query, isThorough = false): Promise<Found> {
  const all = await likelyFirst(query ?? {});
  let unknown = all.length;
  for (let from = 0; ; from += maxAsked) {
    const asked = all.slice(from, from + maxAsked);
    const answers = await Promise.all(asked.map((tenant) => hasItem(tenant, path, query)));
    unknown -= answers.filter((has) => has !== undefined).length;
    const tenants = asked.filter((_, at) => answers[at]);
    if (!isThorough || tenants.length > 0 || asked.length < maxAsked) return { tenants, unknown };
  }
}

/** undefined: a later page may have one. */
async function hasItem(tenant: string, path: string, query: Query | undefined): Promise<boolean | undefined> {
  if (query === undefined)
    return call('GET', path, { tenant }).then(
      () => true,
      () => false,
    );
  const { items, next_cursor } = await call<Page<unknown>>('GET', path, { query: { ...query, limit: 1 }, tenant });
  if (items.length > 0) return true;
  return next_cursor === null ? false : undefined;
}

async function likelyFirst({ state }: Query): Promise<string[]> {
  if (otherTenants.value.length === 0) return [];
  const { tenants, problems } = await call<Overview>('GET', '/admin/overview', { query: { problems: 1_000 } });
  const waiting = tenants.map(({ name }) => name);
  const troubled = problems.flatMap(({ tenant }) => tenant ?? []);
  const named = state === 'ready' || state === 'scheduled' ? [waiting, troubled] : [troubled, waiting];
  return [...new Set([...named.flat(), ...otherTenants.value])].filter(isOtherTenant);
}

interface ElsewhereProps {
  readonly path: string;
  readonly query?: Query;
  /** Where the links lead. Default: this page. */
  readonly address?: string;
}

/** Names the other tenants that have such items, to an operator. It asks once, and the list itself reports an error. */
export function InOtherTenants({ path, query, address = location.hash }: ElsewhereProps) {
  const [found, setFound] = useState<Found>();
  const [isThorough, setThorough] = useState(false);
  const others = otherTenants.value.length;
  useEffect(
    () => void findInOtherTenants(path, query, isThorough).then(setFound, () => undefined),
    [others, isThorough],
  );
  if (others === 0) return null;
  const { tenants = [], unknown = 0 } = found ?? {};
  const have = tenants.length === 1 ? 'Another tenant has' : 'Other tenants have';
  const what = query === undefined ? 'it' : 'some';
  return (
    <>
      {query !== undefined && ` This list shows the tenant ${shownTenant.value}.`}
      {tenants.length > 0 && (
        <strong>
          {` ${have} ${what}: `}
          {tenants.map((tenant, at) => [
            at > 0 && ', ',
            <a key={tenant} href={forTenant(tenant, address)}>
              {tenant}
            </a>,
          ])}
          .
        </strong>
      )}
      {unknown > 0 && ` Further tenants that may have ${what}: ${count(unknown)}. `}
      {tenants.length === 0 && found !== undefined && others > maxAsked && !isThorough && (
        <button type="button" onClick={() => setThorough(true)}>
          Search them
        </button>
      )}
    </>
  );
}
