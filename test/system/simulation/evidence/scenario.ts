/** Shops that write to one API, and the definitions and items that their application gives to Sluice. */
import type { Story } from '../service/story.ts';

export interface Scenario extends Pick<Story, 'seed' | 'lostLeases'> {
  /** The tenant of each shop. A shop has its own account and records. */
  readonly tenants: readonly string[];
  readonly hasHostPerShop?: boolean;
  /** In the order of their times. The jobs of one time and tenant are a batch. */
  readonly jobs: readonly Job[];
  /** The idempotency key of a job is this text and its index. */
  readonly keyPrefix: string;
  readonly api: Api;
  /** What the person does without a look at the API, in the order of the times. */
  readonly acts: readonly Act[];
  readonly readsOverview?: boolean;
  /** The person also takes care of jobs that have ended. */
  readonly repairs?: boolean;
  /** A rule says this about a 500, a 502 and a 504. */
  readonly on5xx?: 'retry' | 'hold';
  /** Before the first edit. */
  readonly setting?: Setting;
  readonly lookups?: { readonly hasRules?: boolean; readonly absentAfterS?: number };
  readonly follow?: { readonly get: string; readonly every_s: number; readonly for_s: number };
  readonly packs?: Packs;
  readonly isFifo?: boolean;
  readonly limits?: readonly Limit[];
  /** From this time, no good job may wait for more than a few calls of the first limit. */
  readonly currentFromS?: number;
  /** Other members of the upstream. */
  readonly upstream: { readonly retry: { readonly for_s?: number }; readonly retry_statuses?: readonly number[] };
}

export interface Job {
  readonly atS: number;
  /** An index into `tenants`. */
  readonly shop: number;
  /** A value is an order with `supersede`. A refund is a POST, and the stock a PUT, that no search, pack or operation covers. */
  readonly kind: 'order' | 'value' | 'refund' | 'stock';
  /** Default: its idempotency key. */
  readonly reference?: string;
  readonly orderingKey?: string;
  readonly priority?: number;
  readonly expiresAfterS?: number;
  /** Why the API refuses it: once if it is busy, and otherwise always. The rules call `exists` a success. */
  readonly flaw?: 'invalid' | 'exists' | 'busy';
  /** An operation takes as long as its slowest job. */
  readonly takesS?: number;
  /** The API forgets the operation at its end. */
  readonly vanishes?: 'applied' | 'dropped';
  /** What happens to the first calls that carry it. */
  readonly faults?: readonly Fault[];
}

export interface Fault {
  /** `page`: a 200 that is no JSON. `short`: a 200 that lacks a result. A 202 names no operation. */
  readonly reply: number | 'reset' | 'timeout' | 'no connection' | 'page' | 'short';
  /** Default: nothing. With `all but the last`, the body has the results. */
  readonly applies?: 'all' | 'all but the last';
  /** The API stores this error under the idempotency key of the call. */
  readonly isStored?: boolean;
  /** An earlier call under the same key has caused it. */
  readonly cause?: 'running call' | 'stored error';
}

export interface Api {
  /** Beside a bad element, the last two apply the good ones. Only `partial` then reports a success. */
  readonly bulk: 'all or nothing' | 'partial' | 'one status';
  /** The status for an invalid element. */
  readonly refusal: number;
  /** A refusal has no results. */
  readonly isTerse?: boolean;
  readonly reorders?: boolean;
  /** It answers orders with a 202. A poll shows the progress in its body, or only in its status. */
  readonly operations?: { readonly showsBy: 'body' | 'status'; readonly keptS?: number };
  /** Which records the search shows beside the good ones. `unfinished` includes `failed`. */
  readonly stores?: 'failed' | 'unfinished';
  /** `single` gives one record or a 404, and so does `path`, which has no route for a reference with a slash. */
  readonly search: 'exact' | 'single' | 'path' | 'paged' | 'fuzzy' | 'unfiltered' | 'forbidden';
  /** Each order names its branch in the query, and a search finds only the orders of one branch. */
  readonly hasBranches?: boolean;
  readonly searchLagS?: number;
  /** The API finishes a call this long after it has lost the response. Until then, a repeat under its key gets a 409. */
  readonly lateS?: number;
  /** Default: it has no idempotency keys. */
  readonly keyTtlS?: number;
  /** Default: the credentials never expire. */
  readonly token?: { readonly lifeS: number; readonly isLifeStated: boolean };
  /** What happens to each call with more elements than `above`. */
  readonly slow?: Fault & { readonly above: number };
  /** What happens to the first polls and searches. null: nothing. */
  readonly questionFaults?: readonly (Fault | null)[];
  readonly outage?: Fault & {
    readonly fromS: number;
    readonly forS: number;
    readonly hits: 'all' | 'calls' | 'questions';
  };
}

export type Act = { readonly atS: number } & (
  | { readonly does: 'cancel'; readonly by: 'id' | 'filter' | 'batch'; readonly job: number }
  | { readonly does: 'retry'; readonly by: 'id' | 'filter' | 'batch' | 'redrive'; readonly job: number }
  | { readonly does: 'erase' | 'replace'; readonly job: number }
  | { readonly does: 'edit'; readonly to: Setting }
);

/** The parts of the upstream that the person edits. */
export interface Setting {
  readonly lacksLookups?: boolean;
  /** `other` is a host with its own records. */
  readonly baseUrl?: 'usual' | 'slash' | 'other';
  /** A mistake in `follow.get`. */
  readonly wrongGet?: string | null;
}

export interface Packs {
  readonly matchesBy: keyof typeof lists;
  readonly max_items: number;
  readonly repeatable?: boolean;
  readonly split_on?: readonly number[];
  readonly statuses?: readonly number[];
}

export interface Limit {
  readonly limit: number;
  readonly per: number;
  readonly max_in_flight?: number;
  readonly by_partition?: boolean;
  readonly algorithm?: string;
  readonly burst?: number;
}

const meanings = { invalid: 'fail', exists: 'success', busy: 'retry' };
const rulesAt = (pointer: string, thens: Record<string, string> = meanings) =>
  Object.entries(thens).map(([value, then]) => ({ body: { [pointer]: value }, then }));
const listOf = (list: string, then: string, match: object) => [{ list, then, ...match, rules: rulesAt('/error') }];
const lists = {
  key: { results: listOf('/results', 'success', { key: '/name' }) },
  index: { results: listOf('/results', 'success', { index: '/index' }) },
  echo: { results: listOf('/results', 'success', { echoes: ['/name'] }) },
  position: { results: listOf('/results', 'success', {}) },
  'errors by key': { results: listOf('/errors', 'fail', { key: '/name' }), unlisted: 'success' },
  'errors by index': { results: listOf('/errors', 'fail', { index: '/index' }), unlisted: 'success' },
  nothing: { results: [], unlisted: 'success' },
};

/** The personal data of a job, which the API quotes. */
export const nameOf = (job: number) => `customer-${job}-name`;
export const keyOf = ({ keyPrefix }: Scenario, job: number) => `${keyPrefix}${job}`;
/** A replacement adds letters to the key, and counts as the same job. */
export const jobOfKey = ({ keyPrefix }: Scenario, key: string) => Number.parseInt(key.slice(keyPrefix.length), 10);
export const referenceOf = (scenario: Scenario, job: number) => scenario.jobs[job]!.reference ?? keyOf(scenario, job);
export const isOrder = ({ kind }: Job) => kind === 'order' || kind === 'value';

export function settingAt({ setting, acts }: Scenario, atS: number): Setting {
  return Object.assign({}, setting, ...acts.map((act) => act.does === 'edit' && act.atS <= atS && act.to));
}

export function storyOf(scenario: Scenario, beginMs: number): Story {
  const { seed, lostLeases, tenants, jobs, isFifo, limits = [] } = scenario;
  return {
    seed,
    lostLeases,
    personComesAfterS: 300 + Math.max(...jobs.map(({ takesS = 0 }) => takesS)),
    definitions: Object.fromEntries([
      ['upstreams/api', { tenants: ['*'], accounts: 'optional', ...upstreamOf(scenario, scenario.setting ?? {}) }],
      ['queues/default', isFifo ? { ordering: 'fifo' } : {}],
      ...tenants.map((_, shop) => [`upstreams/api/accounts/shop-${shop}`, accountOf(scenario, shop)]),
      ...limits.map((limit, nth) => [`rate-limits/limit-${nth}`, { ...limit, upstreams: ['api'] }]),
    ]),
    jobs: jobs.map(({ atS, shop }, job) => ({ atS, tenant: tenants[shop]!, item: itemOf(scenario, job, beginMs) })),
  };
}

export function upstreamOf(scenario: Scenario, { lacksLookups, baseUrl, wrongGet }: Setting): object {
  const { api, jobs, lookups, follow, packs, on5xx, upstream } = scenario;
  const call = { method: 'POST', path: '/orders' };
  const search = api.search === 'path' ? '/orders/{key}' : '/orders?reference={key}';
  const list = api.search === 'single' || api.search === 'path' ? undefined : '/data';
  const lookup = lookups && {
    ...call,
    key: '/inputs/0/reference',
    record_key: '/reference',
    get: api.hasBranches ? `${search}${api.search === 'path' ? '?' : '&'}branch={query:branch}` : search,
    list,
    absent_after_s: lookups.absentAfterS,
    ...((lookups.hasRules || follow) && { rules: rulesAt('/status', { done: 'success', failed: 'fail' }) }),
  };
  const { matchesBy, ...entry } = packs ?? {};
  return {
    base_url: `https://${baseUrl === 'other' ? 'other' : 'api'}.example.test${baseUrl === 'slash' ? '/' : ''}`,
    idempotency_header: api.keyTtlS ? 'Idempotency-Key' : null,
    key_ttl_s: api.keyTtlS,
    rules: [
      ...(follow
        ? [
            {
              status: 202,
              then: 'follow',
              follow: { ...follow, get: wrongGet ?? follow.get, rules: endingsOf(scenario) },
            },
          ]
        : []),
      ...(jobs.some(({ flaw }) => flaw === 'exists') ? [{ status: 409, then: 'success' }] : []),
      ...(on5xx ? [500, 502, 504].map((status) => ({ status, then: on5xx })) : []),
      ...(packs ? [] : rulesAt('/results/0/error').map((rule) => ({ ...rule, status: 200 }))),
    ],
    ...(lookup && !lacksLookups && { lookups: [lookup] }),
    ...(packs && { packs: [{ ...call, items: '/inputs', key: '/name', ...lists[matchesBy!], ...entry }] }),
    ...upstream,
  };
}

function endingsOf({ api, jobs }: Scenario): object[] {
  const mayBeBusy = api.bulk !== 'partial' && jobs.some(({ flaw }) => flaw === 'busy');
  if (api.operations!.showsBy === 'body')
    return rulesAt('/status', { done: 'success', failed: 'fail', ...(mayBeBusy && { busy: 'retry' }) });
  return [
    { status: 200, then: 'success' },
    { status: 422, then: 'fail' },
    ...(mayBeBusy ? [{ status: 423, then: 'retry' }] : []),
  ];
}

function accountOf({ tenants, api, hasHostPerShop }: Scenario, shop: number): object {
  const token_url = `https://login.example.test/token?shop=${shop}`;
  return {
    tenant: tenants[shop],
    credentials: api.token
      ? { type: 'oauth2_client_credentials', token_url, client_id: `client-${shop}`, client_secret: 'simulated' }
      : { type: 'header', name: 'x-token', value: `token_${shop}_Infinity` },
    ...(hasHostPerShop && { base_url: `https://shop-${shop}.example.test` }),
  };
}

/** The API stores `job`, so the judge knows which job has written a record. */
export function itemOf(scenario: Scenario, job: number, beginMs: number) {
  const { atS, shop, kind, orderingKey, priority, expiresAfterS } = scenario.jobs[job]!;
  const orders = scenario.api.hasBranches ? `/orders?branch=b${job % 2}` : '/orders';
  const reference = isOrder(scenario.jobs[job]!) ? referenceOf(scenario, job) : undefined;
  return {
    method: kind === 'stock' ? 'PUT' : 'POST',
    path: { order: orders, value: orders, refund: '/refunds', stock: '/stock' }[kind],
    body: { inputs: [{ job, name: nameOf(job), reference }] },
    label: String(job),
    idempotency_key: keyOf(scenario, job),
    partition_key: `shop-${shop}`,
    ordering_key: orderingKey,
    supersede: kind === 'value',
    priority,
    ...(expiresAfterS && { expires_at: new Date(beginMs + (atS + expiresAfterS) * 1000).toISOString() }),
  };
}
