/** A service with keys, an API, and a browser in which an operator has entered the admin key. */
import { randomBytes } from 'node:crypto';
import type { Test } from 'tap';
import { SluiceClient } from '../../../src/clients/library/index.ts';
import { adminKey, useComposedService } from '../../support/composed-service.ts';
import { useUpstream } from '../../support/upstream.ts';
import { openBrowser } from './browser.ts';

export async function useOperator(t: Test) {
  t.setTimeout?.(300_000);
  const { url, client } = await useComposedService(
    t,
    {},
    { SLUICE_ENCRYPTION_KEYS: randomBytes(32).toString('base64') },
  );
  const api = await useUpstream(t);
  const visitor = await openBrowser(t, { width: 1100, height: 900 });
  await visitor.page.addInitScript(`sessionStorage['sluice-api-key'] ??= '${adminKey}'`);
  const as = (tenant: string) => new SluiceClient({ baseUrl: url, apiKey: adminKey, tenant });
  return {
    ...visitor,
    url,
    client,
    api,
    as,
    button: (name: string) => visitor.page.getByRole('button', { name, exact: true }),
    field: (label: string) => visitor.page.getByLabel(label, { exact: true }),
    tenantsOf: async (name: string) =>
      (await client.call<{ tenants: string[] }>('GET', `/admin/upstreams/${name}`)).tenants,
    submit: (tenant: string, jobs: number, defaults: object = {}) =>
      as(tenant).submitBatch({
        defaults: { upstream: 'crm', path: `/${tenant}`, ...defaults },
        items: Array.from({ length: jobs }, (_, n) => ({ idempotency_key: `key-${n}` })),
      }),
  };
}
