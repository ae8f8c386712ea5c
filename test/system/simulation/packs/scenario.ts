/** Jobs for a bulk endpoint, and the definitions and items that their application gives to Sluice, with packs or without. */
import type { Story } from '../service/story.ts';

export interface Job {
  readonly atS: number;
  /** Why the API always refuses it. A rule calls the 409 for `exists` a success. Default: the job is good. */
  readonly flaw?: 'invalid' | 'exists';
  /** Its ordering key. */
  readonly record?: string;
  /** What happens to the first calls that carry it. */
  readonly faults?: readonly Fault[];
}

export interface Fault {
  /** `busy`: an error of the last element alone. `short`: a 200 without the first result. */
  readonly reply: number | 'reset' | 'timeout' | 'no connection' | 'busy' | 'short';
  /** Default: nothing. With `all but the last`, the body has the results. */
  readonly applies?: 'all' | 'all but the last';
}

export interface Endpoint {
  /** Beside a bad element, the last two apply the good ones. Only `partial` then answers 200. */
  readonly kind: 'all or nothing' | 'partial' | 'one status';
  /** The status for an invalid element. */
  readonly refusal: number;
  /** A refusal has no results. */
  readonly isTerse?: boolean;
  readonly reorders?: boolean;
  /** What happens to each call with more elements than `above`. */
  readonly slow?: Fault & { readonly above: number };
  /** Default: it has no idempotency keys. */
  readonly keyTtlS?: number;
}

export interface PackScenario extends Pick<Story, 'seed' | 'lostLeases'> {
  readonly endpoint: Endpoint;
  /** In the order of their times. */
  readonly jobs: readonly Job[];
  /** An upsert has `repeatable`, and a value has `supersede`. */
  readonly writes: 'create' | 'upsert' | 'value';
  readonly matchesBy: keyof typeof matches;
  /** Other members of the entry of `packs`. */
  readonly entry: { readonly max_items: number; readonly split_on?: readonly number[] };
  /** Other members of the upstream. */
  readonly upstream: { readonly retry: { readonly for_s?: number; readonly max_attempts?: number } };
  readonly outage?: Fault & { readonly fromS: number; readonly forS: number };
  /** A token bucket allows one call in this time. Good jobs must have caught up at `currentFromS`. */
  readonly quota?: { readonly periodS: number; readonly currentFromS?: number };
}

const matches = { key: { key: '/job' }, index: { index: '/index' }, position: {}, echo: { echoes: ['/job'] } };

/** What a person who knows the API changes in the entry, if the advice proposes it. */
export function correctionFor({ kind, slow }: Endpoint, advice: string): Partial<PackScenario['entry']> | undefined {
  const status = /add (\d+) to split_on/.exec(advice)?.[1];
  if (status && kind === 'all or nothing') return { split_on: [Number(status)] };
  return slow && /lower max_items/.test(advice) ? { max_items: slow.above } : undefined;
}

export function storyOf(scenario: PackScenario, hasPacks: boolean): Story {
  const { endpoint, jobs, writes, matchesBy, entry, upstream, quota } = scenario;
  const results = [{ list: '/results', ...matches[matchesBy], then: 'success', rules: rulesAt('/error') }];
  const bulk = { method: 'POST', path: '/bulk', items: '/inputs', key: '/job', repeatable: writes === 'upsert' };
  const rules = jobs.some(({ flaw }) => flaw === 'exists') ? [{ status: 409, then: 'success' }] : [];
  const api = {
    base_url: 'https://api.example.test',
    idempotency_header: endpoint.keyTtlS ? 'Idempotency-Key' : null,
    key_ttl_s: endpoint.keyTtlS,
    ...(hasPacks
      ? { rules, packs: [{ ...bulk, results, ...entry }] }
      : { rules: [...rules, ...rulesAt('/results/0/error').map((rule) => ({ ...rule, status: 200 }))] }),
    ...upstream,
  };
  const bucket = quota && { limit: 1, per: quota.periodS, algorithm: 'token_bucket', burst: 1, upstreams: ['api'] };
  return {
    ...scenario,
    definitions: { 'upstreams/api': api, ...(bucket && { 'rate-limits/quota': bucket }) },
    jobs: jobs.map((job, index) => ({ atS: job.atS, tenant: 'default', item: itemOf(job, index, writes === 'value') })),
  };
}

function rulesAt(pointer: string) {
  const meanings = { invalid: 'fail', exists: 'success', busy: 'retry' };
  return Object.entries(meanings).map(([error, then]) => ({ body: { [pointer]: error }, then }));
}

function itemOf({ record }: Job, job: number, supersede: boolean) {
  return {
    method: 'POST',
    path: '/bulk',
    body: { inputs: [{ job }] },
    label: String(job),
    idempotency_key: `key-${job}`,
    ordering_key: record ?? (supersede ? `record-${job}` : undefined),
    supersede,
  };
}
