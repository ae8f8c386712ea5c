/** Shops that write to an API that answers 202, and the definitions and items that their application gives to Sluice. */
import type { Story } from '../../service/story.ts';
import type { Fault } from '../scenario.ts';

export interface Job {
  readonly atS: number;
  /** An index into `tenants`. Each shop has its own account, operations and records. */
  readonly shop: number;
  /** An operation takes as long as its slowest job. */
  readonly takesS: number;
  /** An operation refuses it: always if it is invalid, and once if it is busy. */
  readonly flaw?: 'invalid' | 'busy';
  /** At the end of its operation, the API forgets that operation. */
  readonly vanishes?: 'applied' | 'dropped';
  /** Its ordering key. */
  readonly record?: string;
  /** What happens to the first calls that carry it. */
  readonly faults?: readonly CallFault[];
  /** What a user does to it. After a cancel, the user retries the job without a look at the API. */
  readonly act?: { readonly kind: 'cancel' | 'erase'; readonly afterS: number; readonly retriesAfterS?: number };
}

export interface CallFault extends Pick<Fault, 'reply'> {
  /** The operation begins, but Sluice does not get its address. */
  readonly isAccepted?: boolean;
}

export interface OperationScenario extends Pick<Story, 'seed' | 'lostLeases'> {
  readonly tenants: readonly string[];
  readonly hasHostPerShop?: boolean;
  /** In the order of their times. */
  readonly jobs: readonly Job[];
  /** `single` has no packs. An endpoint with lists applies the good elements beside a bad one. */
  readonly endpoint: 'single' | keyof typeof entries;
  /** A value has `supersede`. */
  readonly writes: 'create' | 'value';
  /** What ends the doubt after a lost 202. Under a known idempotency key, the API names the same operation again. */
  readonly recovery: 'person' | 'lookups' | 'keys';
  /** Default: the upstream has no `follow` rule. */
  readonly follow?: { readonly get: string; readonly every_s: number; readonly for_s: number };
  readonly isFifo?: boolean;
  /** Default: the credentials never expire. */
  readonly token?: { readonly lifeS: number; readonly isLifeStated: boolean };
  /** What happens to the first polls and lookups. null: nothing. */
  readonly questionFaults?: readonly (Fault | null)[];
  readonly outage?: Fault & { readonly fromS: number; readonly forS: number; readonly methods: readonly string[] };
  readonly limits?: readonly Limit[];
  /** Other members of the upstream. */
  readonly upstream: { readonly retry: { readonly for_s?: number; readonly max_attempts?: number } };
}

export interface Limit {
  readonly limit: number;
  readonly per: number;
  readonly max_in_flight?: number;
  readonly by_partition: boolean;
}

const rules = [
  { body: { '/error': 'invalid' }, then: 'fail' },
  { body: { '/error': 'busy' }, then: 'retry' },
];
const entries = {
  'all or nothing': { results: [], unlisted: 'success', split_on: [422] },
  'all or nothing, undeclared': { results: [], unlisted: 'success' },
  'lists by key': { results: [{ list: '/results', key: '/name', then: 'success', rules }] },
  'lists by position': { results: [{ list: '/results', echoes: ['/name'], then: 'success', rules }] },
  'lists errors by key': { results: [{ list: '/errors', key: '/name', then: 'fail', rules }], unlisted: 'success' },
  'lists errors by index': {
    results: [{ list: '/errors', index: '/index', then: 'fail', rules }],
    unlisted: 'success',
  },
};
export const bulkEndpoints = Object.keys(entries) as (keyof typeof entries)[];

/** The personal data of a job, which the API quotes. */
export const nameOf = (job: number) => `customer-${job}-name`;

export function originOf({ hasHostPerShop }: OperationScenario, shop: number): string {
  return `https://${hasHostPerShop ? `shop-${shop}` : 'api'}.example.test`;
}

export function storyOf(scenario: OperationScenario): Story {
  const { seed, lostLeases, tenants, jobs, isFifo, limits = [] } = scenario;
  return {
    seed,
    lostLeases,
    personComesAfterS: 300 + Math.max(...jobs.map(({ takesS }) => takesS)),
    definitions: Object.fromEntries([
      ['upstreams/api', upstreamOf(scenario)],
      ['queues/default', isFifo ? { ordering: 'fifo' } : {}],
      ...tenants.map((_, shop) => [`upstreams/api/accounts/shop-${shop}`, accountOf(scenario, shop)]),
      ...limits.map((limit, nth) => [`rate-limits/limit-${nth}`, { ...limit, upstreams: ['api'] }]),
    ]),
    jobs: jobs.map(({ atS, shop }, job) => ({ atS, tenant: tenants[shop]!, item: itemOf(scenario, job) })),
  };
}

function upstreamOf({ endpoint, recovery, follow, upstream }: OperationScenario): object {
  const call = { method: 'POST', path: '/documents' };
  const search = { key: '/inputs/0/name', get: '/documents?name={key}', list: '/data', record_key: '/name' };
  const endings = [
    { body: { '/status': 'done' }, then: 'success' },
    { body: { '/status': 'failed' }, then: 'fail' },
  ];
  return {
    base_url: 'https://api.example.test',
    idempotency_header: recovery === 'keys' ? 'Idempotency-Key' : null,
    ...(follow && { rules: [{ status: 202, then: 'follow', follow: { ...follow, rules: endings } }] }),
    ...(recovery === 'lookups' && { lookups: [{ ...call, ...search, absent_after_s: 0 }] }),
    ...(endpoint !== 'single' && {
      packs: [{ ...call, items: '/inputs', key: '/name', max_items: 4, ...entries[endpoint] }],
    }),
    ...upstream,
  };
}

function accountOf(scenario: OperationScenario, shop: number): object {
  const token_url = `https://login.example.test/token?shop=${shop}`;
  return {
    tenant: scenario.tenants[shop],
    credentials: scenario.token
      ? { type: 'oauth2_client_credentials', token_url, client_id: `client-${shop}`, client_secret: 'simulated' }
      : { type: 'header', name: 'x-token', value: `token_${shop}_Infinity` },
    ...(scenario.hasHostPerShop && { base_url: originOf(scenario, shop) }),
  };
}

function itemOf({ jobs, writes }: OperationScenario, job: number) {
  const { shop, record } = jobs[job]!;
  return {
    method: 'POST',
    path: '/documents',
    body: { inputs: [{ job, name: nameOf(job) }] },
    label: String(job),
    idempotency_key: `key-${job}`,
    partition_key: `shop-${shop}`,
    ordering_key: record,
    supersede: writes === 'value',
  };
}
