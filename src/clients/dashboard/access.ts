/** What the visitor's key allows. The dashboard shows only pages and buttons that the key can use; the service enforces it. */
import { computed, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { defaultTenant } from '../../system/access.ts';
import type { Me } from '../library/generated/api-types.ts';
import { apiKey, baseUrl, call, chosenTenant, keyRefusal, needsKey, type Request, storeKey } from './api.ts';
import { type Polled, usePolled } from './poll.ts';
import { link, route } from './route.ts';

export type Scope = Me['scopes'][number];

const isOpen = apiKey.value === undefined && !needsKey.value;
/** undefined: the service has not accepted a key yet, so the tab holds no data. */
const scopes = signal<readonly Scope[] | 'all' | undefined>(isOpen ? 'all' : undefined);
export const keyTenant = signal(defaultTenant);
/** The tenant whose data the pages show. */
export const shownTenant = computed(() => chosenTenant ?? keyTenant.value);

export function may(...needed: readonly Scope[]): boolean {
  const { value } = scopes;
  return value !== undefined && (value === 'all' || needed.every((scope) => value.includes(scope)));
}

export function mayPutReceipts(): boolean {
  return may('submit') || may('receipts');
}

/** Asks the service once. It has data as soon as `may` can answer. */
export function useAccess(): Polled<true> {
  const isKnown = scopes.value !== undefined;
  const { data, error } = usePolled<Me>(isKnown || needsKey.value ? undefined : '/v1/me', {}, readKey);
  useEffect(() => {
    if (data === undefined) return;
    keyTenant.value = data.tenant;
    scopes.value = data.scopes;
  }, [data]);
  return isKnown ? { data: true } : { ...(error && { error }) };
}

/** The first request fails if the key may not act for the chosen tenant. */
async function readKey(path: string, request: Request): Promise<Me> {
  const me = await call<Me>('GET', path, request);
  return chosenTenant === undefined ? me : call<Me>('GET', path, { ...request, tenant: null });
}

/** Another key may belong to another tenant. A reload drops all that the tab holds, and ends its workers and requests. */
export function enterKey(key: string): void {
  // A browser sends no request with such a header.
  keyRefusal.value = /[^ -~]/.test(key) ? 'no key has such characters, so copy it again' : undefined;
  if (keyRefusal.value !== undefined) return;
  storeKey(key);
  if (scopes.value === undefined || key === apiKey.value) {
    apiKey.value = key;
    needsKey.value = false;
    return;
  }
  // The address can name a tenant, a batch, an upstream or a search.
  history.replaceState(null, '', baseUrl + link(route.value.page === 'run' ? 'run' : ''));
  location.reload();
}
