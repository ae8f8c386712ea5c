/** Shops that write to an API without idempotency keys, and the definitions and items that their application gives to Sluice. */
import type { Story } from '../service/story.ts';

export interface Call {
  /** An order has a reference, by which the API finds it. A refund has none. The stock is a PUT. */
  readonly kind: 'order' | 'refund' | 'stock';
  readonly atS: number;
  /** An index into `tenants`. Each shop has its own account and records. */
  readonly shop: number;
  /** Unique for its tenant. */
  readonly key: string;
  /** Of an order. Default: its key. */
  readonly reference?: string;
  /** The calls of a shop that have this mark share an ordering key. */
  readonly isOrdered?: boolean;
  /** What happens to its first requests. */
  readonly faults: readonly Fault[];
}

export interface Fault {
  /** `page`: a 200 that is no JSON. */
  readonly reply: number | 'reset' | 'timeout' | 'no connection' | 'page';
  /** The API applies the call after this time. Default: never. */
  readonly appliesAfterS?: number;
}

export interface Search {
  /** `fuzzy` also lists longer references. `unfiltered` lists the three newest orders. `single` gives one order, or a 404. */
  readonly kind: 'exact' | 'single' | 'fuzzy' | 'unfiltered' | 'forbidden';
  readonly lagS: number;
  /** What happens to the first searches. null: nothing. */
  readonly faults: readonly (Fault | null)[];
}

export interface EvidenceScenario extends Pick<Story, 'seed' | 'lostLeases' | 'cancelsAtS'> {
  /** The tenant of each shop. */
  readonly tenants: readonly string[];
  readonly hasHostPerShop?: boolean;
  /** In the order of their times. */
  readonly calls: readonly Call[];
  readonly search: Search;
  readonly outage?: Fault & {
    readonly fromS: number;
    readonly forS: number;
    readonly hits: 'all' | 'calls' | 'searches';
  };
  readonly asksWith: readonly ('lookups' | 'reconcile')[];
  /** The definition says when an order is absent. `reconcile` can only say "at once". */
  readonly absentAfterS?: number;
  /** Other members of the upstream. */
  readonly upstream: { readonly retry: { readonly for_s?: number; readonly max_attempts?: number } };
  readonly definitions?: Story['definitions'];
}

export function storyOf(scenario: EvidenceScenario): Story {
  const { tenants, hasHostPerShop, calls, upstream, definitions } = scenario;
  const accounts = tenants.map((tenant, shop) => [
    `upstreams/api/accounts/shop-${shop}`,
    {
      tenant,
      credentials: { type: 'header', name: 'x-token', value: `token-of-shop-${shop}` },
      ...(hasHostPerShop && { base_url: `https://shop-${shop}.example.test` }),
    },
  ]);
  const api = { base_url: 'https://api.example.test', idempotency_header: null, ...searchesOf(scenario), ...upstream };
  return {
    ...scenario,
    definitions: { 'upstreams/api': api, ...Object.fromEntries(accounts), ...definitions },
    jobs: calls.map((call, index) => ({ atS: call.atS, tenant: tenants[call.shop]!, item: itemOf(call, index) })),
  };
}

function searchesOf({ asksWith, search, absentAfterS }: EvidenceScenario): object {
  const get = '/orders?reference={key}';
  const list = search.kind === 'single' ? undefined : '/data';
  const order = { method: 'POST', path: '/orders', key: '/order/reference', record_key: '/reference' };
  const isEmpty = { status: 200, body: { '/data': { empty: true } } };
  return {
    ...(asksWith.includes('lookups') && { lookups: [{ ...order, get, list, absent_after_s: absentAfterS }] }),
    ...(asksWith.includes('reconcile') && {
      reconcile: { path: get, ...(list && absentAfterS !== undefined && { absent_when: [isEmpty] }) },
    }),
  };
}

/** The API stores `call`, so the judge knows which job has written a record. */
function itemOf({ kind, shop, key, reference = key, isOrdered }: Call, call: number) {
  const request = {
    order: { method: 'POST', path: '/orders', body: { call, order: { reference } } },
    refund: { method: 'POST', path: '/refunds', body: { call } },
    stock: { method: 'PUT', path: '/stock/7', body: { call } },
  }[kind];
  const account = `shop-${shop}`;
  return {
    ...request,
    label: String(call),
    idempotency_key: key,
    partition_key: account,
    ...(isOrdered && { ordering_key: account }),
  };
}
