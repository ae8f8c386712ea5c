/**
 * The content of the demo: number of calls, limit, faults, definitions and items. The demo ends within 40 seconds on two cores,
 * including the start.
 */
import type { BatchInput, RateLimitDefinitionInput, UpstreamDefinitionInput } from '../../clients/library/index.ts';
import type { FaultMix } from '../../testing/practice-api/answers.ts';

export interface Scenario {
  readonly items: number;
  /** Starts per second. */
  readonly limit: number;
  readonly replicas: number;
  /** Name of the upstream and of the rate limit. */
  readonly name: string;
  /** The prefix of all idempotency keys. */
  readonly keyPrefix: string;
}

/** The period of the rate limit, in seconds. */
export const periodSeconds = 1;

/**
 * On a busy machine, a call can arrive long after its start. This margin costs little quota, because most responses prove sooner
 * that the call has arrived.
 */
export const slackMs = 1000;

export const faults = {
  throttled: 0.01,
  retryAfterSeconds: 1,
  failed: 0.1,
  slow: 0.05,
  slowMs: [200, 1500],
} as const satisfies FaultMix;

/** Describes `faults` for the output. */
export const faultsInWords = '1 % 429 with Retry-After 1, 10 % 500, 5 % slow';

/** With the same seed and a new database, every run has the same random faults. */
export const seed = 1;

/** The upstream's definition. 10 % of the calls fail, so it allows many short retries, and every job succeeds. */
export function upstreamDefinition(url: string): UpstreamDefinitionInput {
  return {
    base_url: url,
    idempotency_header: 'Idempotency-Key',
    key_ttl_s: 86_400,
    timeout_ms: 5000,
    retry: { max_attempts: 12, base_ms: 200, cap_ms: 2000, for_s: 0 },
    // The simulator listens on loopback, which an upstream must allow.
    allow_private_addresses: true,
  };
}

export function rateLimitDefinition(scenario: Scenario): RateLimitDefinitionInput {
  return {
    limit: scenario.limit,
    per: periodSeconds,
    algorithm: 'sliding_window',
    slack_ms: slackMs,
    upstreams: [scenario.name],
  };
}

/** The batch that shows all four verdicts: the third item repeats the first, the fourth reuses its key for another call. */
export function verdictBatch(scenario: Scenario): object {
  const [first, second] = [`${scenario.keyPrefix}verdict-1`, `${scenario.keyPrefix}verdict-2`];
  return {
    defaults: defaultsOf(scenario),
    items: [
      { idempotency_key: first, body: { amount: 5 } },
      { idempotency_key: second, body: { amount: 7 } },
      { idempotency_key: first, body: { amount: 5 } },
      { idempotency_key: first, body: { amount: 500 } },
      { idempotency_key: `${scenario.keyPrefix}verdict-3`, method: 'FETCH', body: { amount: 9 } },
    ],
  };
}

export function mainBatch(scenario: Scenario): BatchInput {
  const digits = String(scenario.items).length;
  return {
    defaults: defaultsOf(scenario),
    items: Array.from({ length: scenario.items }, (_, i) => ({
      idempotency_key: `${scenario.keyPrefix}order-${String(i + 1).padStart(digits, '0')}`,
      body: { amount: i + 1 },
    })),
  };
}

function defaultsOf(scenario: Scenario): NonNullable<BatchInput['defaults']> {
  return { upstream: scenario.name, method: 'POST', path: '/charges' };
}
