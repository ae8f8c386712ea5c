/**
 * The quota that the API behind each preset enforces, and a load that uses it up. They run in the time of a test
 * (test/system/simulation/windows/preset-quotas.test.ts). `strict-api.ts` judges the requests themselves.
 */
import { findPreset } from '../../src/features/definitions/presets.ts';
import type { ApiCall, ApiJob, ApiQuota } from './simulated-api.ts';

/** Jobs as a client submits them. */
export interface PresetJobs {
  readonly count: number;
  readonly upstream?: string;
  readonly partitionKey?: string;
  readonly cost?: number;
  readonly costs?: Readonly<Record<string, number>>;
  readonly body?: string;
}

export interface PresetLoad {
  /** The last quota is the one that the calls use up. */
  readonly quotas: readonly ApiQuota[];
  readonly jobs: readonly PresetJobs[];
  /** How long it runs at full load. */
  readonly seconds: number;
  readonly latencyMs?: number;
  readonly answer?: (job: ApiJob) => object;
}

const second = { kind: 'sliding', perMs: 1_000 } as const;
const tenSeconds = { kind: 'sliding', perMs: 10_000 } as const;
const minute = { kind: 'sliding', perMs: 60_000 } as const;
const hour = { kind: 'sliding', perMs: 3_600_000 } as const;
const key = ({ job }: ApiCall) => job.partitionKey;
const ofUpstream =
  (name: string) =>
  ({ job }: ApiCall) =>
    job.upstream === name ? name : null;
const bodyOf = ({ body }: ApiJob) => JSON.parse(body!) as { max_completion_tokens: number };
const tokensIn = ({ body }: ApiJob) => Math.ceil(body!.length / 4);
/** 5 to 90 % of the estimate, by chance but the same in every run. */
const share = ({ idempotencyKey }: ApiJob) => 0.05 + 0.85 * ((Number(idempotencyKey.replace(/\D/g, '')) * 0.618) % 1);
const prompt = (more: object) => JSON.stringify({ ...more, messages: 'x'.repeat(1_200) });
/** So many jobs in each of two partitions. */
const inTwo = (count: number, more: Partial<PresetJobs> = {}) =>
  ['a', 'b'].map((partitionKey) => ({ count, partitionKey, ...more }));

export const loads: Readonly<Record<string, PresetLoad>> = {
  openai: {
    quotas: [
      { ...minute, limit: 500 },
      { ...minute, limit: 200_000, cost: ({ job }) => Math.max(bodyOf(job).max_completion_tokens, tokensIn(job)) },
    ],
    jobs: [{ count: 200, body: prompt({ max_completion_tokens: 4_000 }) }],
    seconds: 120,
  },
  anthropic: {
    quotas: [
      { kind: 'bucket', perMs: 60_000, limit: 2_000_000, cost: ({ job }) => tokensIn(job) },
      { kind: 'bucket', perMs: 60_000, limit: 400_000, cost: ({ job }) => Math.ceil(400 * share(job)) },
      { kind: 'bucket', perMs: 60_000, limit: 1_000 },
    ],
    jobs: [{ count: 1_600, body: prompt({ max_tokens: 64_000 }) }],
    seconds: 30,
    latencyMs: 2_000,
    answer: (job) => ({ usage: { input_tokens: tokensIn(job), output_tokens: Math.ceil(400 * share(job)) } }),
  },
  gemini: {
    quotas: [
      { ...minute, limit: 1_000_000, cost: ({ job }) => tokensIn(job) },
      { ...minute, limit: 150 },
    ],
    jobs: [{ count: 460, body: prompt({}) }],
    seconds: 120,
    answer: (job) => ({ usageMetadata: { promptTokenCount: tokensIn(job) } }),
  },
  shopify: {
    quotas: [
      { kind: 'bucket', perMs: 1_000, limit: 100, burst: 2_000, key, cost: ({ job }) => Math.ceil(120 * share(job)) },
    ],
    jobs: inTwo(100, { costs: { shopify: 120 } }),
    seconds: 20,
    answer: (job) => ({ extensions: { cost: { actualQueryCost: Math.ceil(120 * share(job)) } } }),
  },
  hubspot: { quotas: [{ ...tenSeconds, limit: 190 }], jobs: [{ count: 600 }], seconds: 20 },
  stripe: {
    quotas: [
      { kind: 'in_flight', limit: 50 },
      { ...second, limit: 20, key: ofUpstream('stripe-files') },
      { ...second, limit: 100 },
    ],
    jobs: [
      { count: 200, upstream: 'stripe-files' },
      { count: 500, upstream: 'stripe' },
    ],
    seconds: 4,
  },
  salesforce: { quotas: [{ kind: 'in_flight', limit: 25 }], jobs: [{ count: 100 }], seconds: 6, latencyMs: 2_000 },
  amazon: {
    quotas: [{ kind: 'bucket', perMs: 60_000, limit: 30, key }],
    jobs: inTwo(100),
    seconds: 60,
  },
  gmail: {
    quotas: [{ ...minute, limit: 6_000, key, cost: () => 100 }],
    jobs: inTwo(200, { cost: 100 }),
    seconds: 120,
  },
  github: {
    quotas: [
      { kind: 'in_flight', limit: 100 },
      { ...minute, limit: 80, key: ofUpstream('github-content') },
      { ...minute, limit: 900, cost: () => 5 },
    ],
    jobs: [
      { count: 300, upstream: 'github-content', costs: { github: 5 } },
      { count: 560, costs: { github: 5 } },
    ],
    seconds: 120,
  },
  twilio: { quotas: [{ kind: 'in_flight', limit: 100, key }], jobs: inTwo(300), seconds: 3, latencyMs: 1_000 },
  klaviyo: {
    quotas: [
      { ...second, limit: 10, key },
      { ...minute, limit: 150, key },
    ],
    jobs: inTwo(460),
    seconds: 120,
  },
  ses: { quotas: [{ ...second, limit: 14 }], jobs: [{ count: 150 }], seconds: 6 },
  notion: { quotas: [{ ...second, limit: 3, key }], jobs: inTwo(50), seconds: 8 },
  airtable: {
    quotas: [
      { ...second, limit: 50 },
      { ...second, limit: 5, key },
    ],
    jobs: inTwo(50),
    seconds: 5,
  },
  slack: {
    quotas: [
      { ...minute, limit: 300 },
      { ...second, limit: 1, key },
    ],
    jobs: inTwo(50),
    seconds: 12,
    answer: () => ({ ok: true }),
  },
  xero: {
    quotas: [
      { kind: 'in_flight', limit: 5, key },
      { ...minute, limit: 60, key },
    ],
    jobs: inTwo(200),
    seconds: 120,
  },
  quickbooks: {
    quotas: [
      { kind: 'in_flight', limit: 10, key },
      { ...minute, limit: 500, key },
      { ...second, limit: 10, key },
    ],
    jobs: inTwo(100),
    seconds: 5,
  },
  monday: {
    quotas: [
      { ...minute, limit: 1_000 },
      { ...minute, limit: 5_000_000, cost: ({ job }) => Math.ceil(30_000 * share(job)) },
    ],
    jobs: [{ count: 1_100, costs: { 'monday-complexity': 30_000 } }],
    seconds: 120,
    answer: (job) => ({ data: { complexity: { query: Math.ceil(30_000 * share(job)) } } }),
  },
  meta: { quotas: [{ ...hour, limit: 1_000 }], jobs: [{ count: 2_200 }], seconds: 7_200 },
  'microsoft-graph': { quotas: [{ ...tenSeconds, limit: 150, key }], jobs: inTwo(460), seconds: 20 },
};

/** The definitions of a preset, by its name. */
export const definitionsOf = (name: string) => findPreset(name)!.definitions;
