/** A second tenant, whose held jobs have the keys of the case. No advice is meant for these jobs. */
import assert from 'node:assert/strict';
import { lost } from '../../support/packed-jobs.ts';
import type { Script } from './script.ts';

export function neighbourHeaders({ case: { tenant } }: Script): Record<string, string> {
  return { 'sluice-tenant': tenant === 'default' ? 'shop' : 'default' };
}

/** Its upstream is its own, so that the events of the case do not reach its jobs. */
export async function addNeighbour(script: Script): Promise<void> {
  const { service } = script;
  await service.putUpstream('other', {
    base_url: 'https://other.example.test',
    idempotency_header: null,
    outage: null,
    tenants: ['default', 'shop'],
  });
  await script.send('PUT', '/admin/queues/other', {});
  const defaults = { upstream: 'other', queue: 'other', method: 'POST', path: '/orders', body: {} };
  const items = script.case.items.map(({ name }) => ({ idempotency_key: name }));
  await script.send('POST', '/v1/batches', { defaults, items }, [], neighbourHeaders(script));
  await service.work(lost);
  await assertNeighbourUntouched(script);
}

export async function assertNeighbourUntouched(script: Script): Promise<void> {
  const { items } = await script.send('GET', '/admin/dead-letter', undefined, [], neighbourHeaders(script));
  assert.equal(items.length, script.case.items.length, "A request has changed another tenant's job.");
}
