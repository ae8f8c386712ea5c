/**
 * Reads from a response how much of the API's own quota is left. `X-RateLimit-Remaining: 12` and
 * `X-RateLimit-Reset: 30` become 12 calls for the next 30,000 ms. A quota of tokens is divided by the cost of this
 * call. Of several quotas, the one with the fewest calls counts.
 *
 * The upstream's `rate_headers` selects the form of the headers (`rate-header-forms.ts`). ../../targets/quota/quota.ts
 * decides what follows for later calls.
 */

import type { RateHeaderForm } from '../../../model/definitions/definitions.ts';
import type { ClaimedJob } from '../../../model/jobs/job.ts';
import type { ResponseHead } from '../../../model/jobs/outcome.ts';
import { parseHttpDate, parseRetryAfter, waitsInHeaders } from '../retry-after.ts';
import { type CostUnit, type Headers, listOf, mentionsQuota, type Reset, readers } from './rate-header-forms.ts';

/** The part of a quota that is left, by one response. */
export interface QuotaLeft extends Reset {
  /** Calls like this one that the upstream would still take. 0 only if nothing is left, even for a smaller call. */
  readonly calls: number;
  /** Calls of a full quota, or null if the header does not say. */
  readonly size: number | null;
  /** The headers that say so. */
  readonly header: string;
  /** Only if the response also reports tokens: the calls that are left whatever they cost, and the tokens. */
  readonly requests?: number;
  readonly tokens?: readonly { readonly limit: string | null; readonly left: number; readonly resetMs: number }[];
}

interface Context {
  /** Time of day in milliseconds since 1970, for times in a response without Date. */
  readonly nowMs: number;
  /** How long the call took. A reset that has passed meanwhile is valid, and its `resetMs` is negative. */
  readonly callMs?: number;
  /** Upper limit for the reset time, in milliseconds. */
  readonly capMs: number;
  /** What a call costs where the quota counts something other than calls, such as tokens. */
  readonly cost: number;
  /** What a call costs where a quota counts only its input or only its output. Default: `cost` for input, 1 for output. */
  readonly input?: number;
  readonly output?: number;
  /** The rate limits under which the job names these costs. */
  readonly limits?: Partial<Record<CostUnit, string>>;
}

/**
 * An API may report separate quotas for input and output tokens, but a job states its costs by rate limit. This sorts
 * those costs into input and output. A rate limit counts output if the word "output" is in all its `settle_from`
 * pointers, such as `/usage/output_tokens`, or, without pointers, in its name. If no limit counts output, the output
 * costs 1, so only an empty output quota pauses the calls.
 */
export function costsByUnit(job: Pick<ClaimedJob, 'cost' | 'costs' | 'settleFrom'>): Omit<Context, 'nowMs' | 'capMs'> {
  const costs = { cost: job.cost, input: job.cost, output: 1 };
  const limits: Context['limits'] = {};
  for (const [limit, cost] of Object.entries(job.costs ?? {})) {
    const pointers = job.settleFrom !== null && Object.hasOwn(job.settleFrom, limit) ? job.settleFrom[limit]! : [limit];
    const unit = pointers.every((text) => text.includes('output')) ? 'output' : 'input';
    if (cost >= costs[unit]) limits[unit] = limit;
    costs[unit] = Math.max(costs[unit], cost);
    costs.cost = Math.max(costs.cost, cost);
  }
  return { ...costs, limits };
}

/** More than any fleet has slots for. */
const maxCalls = 2_147_483_647;

/**
 * The form `auto` guesses what a header means. So it distrusts a reset that is over an hour away, and a call asks the
 * API again after five minutes.
 */
const longestGuessMs = 3_660_000;
const askAgainMs = 300_000;

/** Returns the quota with the fewest remaining calls, or null if the response reports no valid quota. */
export function readQuota(form: RateHeaderForm, headers: Headers, context: Context): QuotaLeft | null {
  if (form === 'off' || !mentionsQuota(headers)) return null;
  const fromMs = parseHttpDate(listOf(headers, 'date'), context.nowMs) ?? context.nowMs;
  const { cost, input = cost, output = 1, capMs, callMs = 0, limits = {} } = context;
  const perCall = { calls: 1, cost, input, output };
  const isGuess = (resetMs: number) => form === 'auto' && resetMs > longestGuessMs;
  const waitMs = (resetMs: number) => Math.min(isGuess(resetMs) ? askAgainMs : resetMs, capMs);
  const quotas: QuotaLeft[] = [];
  const tokens: NonNullable<QuotaLeft['tokens']>[number][] = [];
  let requests = maxCalls;
  // Convert each reported quota into a number of calls like this one.
  for (const { unit, remaining, size, reset, header } of readers[form](headers, fromMs)) {
    // Skip a quota that is incomplete, or whose reset is already past. A reset of 0 is valid if something is left.
    if (remaining === null || reset === null || reset.resetMs + callMs < (remaining < 1 ? 1 : 0)) continue;
    // Zero in every header states no quota. It would let only one call run at a time.
    if (size === 0 && reset.resetMs <= 0) continue;
    const calls = (amount: number) => Math.min(Math.max(1, Math.floor(amount / perCall[unit])), maxCalls);
    const left = Math.floor(remaining);
    quotas.push({ calls: left === 0 ? 0 : calls(left), size: size === null ? null : calls(size), ...reset, header });
    // Also keep requests and tokens apart, because later calls may have other costs.
    if (unit === 'calls' || (unit === 'output' && limits.output === undefined)) requests = Math.min(requests, left);
    else tokens.push({ limit: limits[unit] ?? null, left, resetMs: waitMs(reset.resetMs) });
  }
  // The quota with the fewest calls decides. Of two equal ones, it is the one that resets later.
  const [tightest, ...others] = quotas.sort((a, b) => a.calls - b.calls || b.resetMs - a.resetMs);
  if (tightest === undefined) return null;
  const { calls, resetMs, header } = tightest;
  const amounts = tokens.length === 0 ? {} : { requests, tokens };
  if (isGuess(resetMs)) return { calls, size: Math.max(1, calls), resetMs: waitMs(resetMs), header, ...amounts };
  // A quota that resets later still applies after this reset.
  const lasting = others.filter((other) => other.resetMs > resetMs).map((other) => other.calls);
  const size = tightest.size === null ? null : Math.min(tightest.size, ...lasting);
  return { ...(resetMs > capMs ? { calls, resetMs: capMs, header } : tightest), size, ...amounts };
}

/** No limiter refuses a call with these statuses. */
const neverForPoints = [404, 408, 409];

/**
 * Whether Retry-After only repeats the reset of a quota with calls left, as Flask-Limiter does on every response. Both
 * headers are rounded to seconds, and a server may also send a Date that is a second old. The result does not
 * depend on `rate_headers`, which is off by default.
 *
 * A wrong `true` fails a backlog, so two cases give `false`. In the last tenth of a quota, a refused call may need more
 * points than are left. And a short wait may equal a reset by chance: two seconds, or a minute for a 503, which often
 * asks for that much.
 */
export function repeatsReset({ status, headers }: ResponseHead, nowMs: number): boolean {
  const wait = parseRetryAfter(waitsInHeaders(headers), { responseDate: headers.date, nowMs, capMs: Infinity });
  if (wait.kind !== 'delay' || wait.ms <= (status === 503 ? 60_000 : 2_000)) return false;
  const quotas = readers.auto(headers, parseHttpDate(listOf(headers, 'date'), nowMs) ?? nowMs);
  const lastPart = status >= 400 && status <= 499 && !neverForPoints.includes(status) ? 0.1 : 0;
  if (quotas.some(({ remaining, size }) => (remaining ?? 0) < Math.max(1, (size ?? 0) * lastPart))) return false;
  return quotas.some(({ reset }) => reset && reset.resetMs >= wait.ms - 1_000 && reset.resetMs <= wait.ms + 2_000);
}
