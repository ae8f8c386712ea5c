/** Adds to a drawn scenario what can go wrong in spite of idempotency keys, and a person's steps for jobs in doubt. */
import type { Dice } from '../dice.ts';
import type { Act, Fault, Scenario } from './scenario.ts';

const firstFaults: readonly Fault[] = [
  ...[502, 503, 504, 504, 504].map((reply): Fault => ({ reply, applies: 'all' })),
  { reply: 500, isStored: true, applies: 'all' },
  { reply: 500, isStored: true },
  { reply: 429, isStored: true },
];

export function withKeyHabits(dice: Dice, drawn: Scenario): Scenario {
  const { packs, upstream } = drawn;
  const jobs = drawn.jobs.map((job, nth) => ({
    ...job,
    ...dice.maybe(nth === 0 ? 0.9 : 0.25, { faults: [dice.pick(firstFaults), ...(job.faults ?? []).slice(1)] }),
  }));
  // A `retry` rule would repeat a stored error for all of `for_s`.
  const mayRetry = upstream.retry.for_s === undefined || !jobs.some(({ faults }) => faults?.[0]?.isStored);
  // Here a 409 does not say what the API has done with a pack.
  const without409 = (statuses?: readonly number[]) => statuses?.filter((status) => status !== 409);
  const scenario: Scenario = {
    ...drawn,
    jobs,
    ...(packs && { packs: { ...packs, split_on: without409(packs.split_on), statuses: without409(packs.statuses) } }),
    ...dice.maybe(packs ? 0 : 0.25, { on5xx: dice.pick(['hold', mayRetry ? 'retry' : 'hold']) }),
    upstream: { ...upstream, ...dice.maybe(0.15, { retry_statuses: [409, 500, 502, 503, 504] }) },
  };
  // So would `retry_statuses` with a refusal.
  if (scenario.api.refusal === 409) return { ...scenario, upstream };
  return dice.next() < 0.15 ? withLateRetry(scenario, dice.pick(['id', 'batch', 'redrive'])) : scenario;
}

/** The jobs fail in an outage. The person retries them while the API knows their keys, but it returns only after that time. */
export function withLateRetry(scenario: Scenario, by: 'id' | 'batch' | 'redrive'): Scenario {
  const retry = { ...scenario.upstream.retry, base_ms: 60_000, cap_ms: 60_000, max_attempts: 2, for_s: 150 };
  return {
    ...scenario,
    api: { ...scenario.api, keyTtlS: 400, outage: { reply: 502, fromS: 0.1, forS: 410, hits: 'all' } },
    upstream: { ...scenario.upstream, retry },
    acts: withAct(scenario, { atS: 380.01, does: 'retry', by, job: 0 }),
  };
}

export function withNextSteps(dice: Dice, scenario: Scenario): Scenario {
  // An erasure names a job by its first idempotency key.
  const mayReplace = !scenario.acts.some(({ does }) => does === 'erase');
  const acts = withAct(scenario, { atS: dice.pick([0.57, 0.57, 12.07, 22.07, 200.07]), does: 'replace', job: 0 });
  return { ...scenario, ...dice.maybe(mayReplace ? 0.3 : 0, { acts }), ...dice.maybe(0.6, { repairs: true }) };
}

function withAct({ acts }: Scenario, act: Act): Act[] {
  return [...acts, act].sort((a, b) => a.atS - b.atS);
}
