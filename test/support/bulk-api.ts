/** The bulk endpoint of the simulator, declared as an upstream with `packs`. */
import { bulkPath, packEntry } from '../../src/cli/demo/packs.ts';
import type { BulkOptions } from '../../src/testing/practice-api/bulk.ts';
import type { TestClient } from './client.ts';
import type { Scope } from './scope.ts';
import { type FaultMix, type Upstream, useUpstream } from './upstream.ts';

export interface BulkApiOptions extends Omit<BulkOptions, 'path'> {
  readonly name: string;
  readonly hasKeys: boolean;
  readonly maxItems: number;
  readonly seed: number;
  readonly faults: FaultMix;
  /** Goes over the defaults of the definition. */
  readonly definition?: object;
}

export async function addBulkApi(t: Scope, client: TestClient, options: BulkApiOptions): Promise<Upstream> {
  const { name, hasKeys, maxItems, seed, faults, definition, ...bulk } = options;
  const api = await useUpstream(t, { seed, faults, bulk: { path: bulkPath, ...bulk } });
  await client.putUpstream(name, api.url, {
    idempotency_header: hasKeys ? 'Idempotency-Key' : null,
    // A stall of the machine must not time out a call that is still to arrive.
    timeout_ms: 600_000,
    // A lower pace would only make the test longer.
    pace: 'off',
    packs: [{ ...packEntry, max_items: maxItems }],
    ...definition,
  });
  return api;
}

/** The fields of an item that sends this record. */
export function itemOf(record: { readonly id: string; readonly value?: unknown }) {
  return { path: bulkPath, body: { records: [record] } };
}
