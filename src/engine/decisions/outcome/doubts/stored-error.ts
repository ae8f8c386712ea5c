/**
 * Some APIs store the first response to an idempotency key even if it is an error, and replay it to each repeat. Stripe
 * then answers a 500 with the header `Idempotent-Replayed: true`. No repeat under that key can succeed, and the replay
 * says nothing about the API's present health.
 *
 * This file recognises a replayed error by its headers. It then decides as if the job had no attempts left.
 */

import { storedPhrases } from '../../../../system/stored-phrases.ts';
import type { Upstream } from '../../../model/definitions/definitions.ts';
import { allowedAttempts, allowedThrottles } from '../../../model/definitions/retry-time.ts';
import type { ResponseHead } from '../../../model/jobs/outcome.ts';
import type { Reading } from '../meaning.ts';
import type { SettledJob, Settlement } from '../settlement.ts';

/** The value counts too, because some APIs mark a first response with `false` or `Original`. */
const replayMarkers: readonly { readonly name: RegExp; readonly value: RegExp }[] = [
  // Stripe and Mollie; with a prefix, SparkPost, Chargebee and fiskaly.
  { name: /(?:^|-)idempoten(?:t|cy)-replay(?:ed)?$/, value: /^true$/i },
  // Common in middleware that an application has written itself.
  { name: /^x-idempotency-cached$/, value: /^true$/i },
  // infinitypaul/idempotency-laravel.
  { name: /^idempotency-status$/, value: /^repeated$/i },
  // square1/laravel-idempotency spells it so. The value is the key.
  { name: /^idempotency-relayed$/, value: /^(?!false$)./i },
];

export function isStoredError({ status, headers }: ResponseHead): boolean {
  if (status < 400) return false;
  return Object.entries(headers).some(([name, values = []]) => {
    const marker = replayMarkers.find((each) => each.name.test(name));
    return marker !== undefined && [values].flat().some((value) => marker.value.test(value.trim()));
  });
}

/** @param decide the usual decision about this response */
export function decideStoredError(
  job: SettledJob,
  upstream: Upstream,
  { meaning, rule, status }: Reading,
  decide: (job: SettledJob) => Settlement,
): Settlement {
  const wouldRepeat = meaning === 'retry' || meaning === 'throttle';
  // A 401 is about the credentials, and a 409 may mean that the first call still runs.
  if (wouldRepeat && rule === null && status !== 401 && status !== 409) {
    return {
      ...decide(withNothingLeft(job, upstream)),
      code: 'replayed',
      isFutile: true,
      throttle: null,
      mayBeLost: false,
    };
  }
  const usual = decide(job);
  // An attempt stores only one code, so a code of the usual decision stays. The exception is a job with an unknown
  // outcome. It needs `replayed`, which lets a person retry it with a fresh key.
  if (usual.code === undefined || job.outcomeUnknown) return { ...usual, code: 'replayed' };
  return usual.code === 'unavailable' ? { ...usual, error: usual.error ?? storedPhrases.replay } : usual;
}

/** The job as if it had spent its attempts, its throttles and its time. `for_s` does not apply to a job with its own attempts. */
function withNothingLeft(job: SettledJob, upstream: Upstream): SettledJob {
  const maxAttempts = job.maxAttempts ?? allowedAttempts(upstream);
  return { ...job, maxAttempts, attemptsUsed: maxAttempts, throttles: allowedThrottles(upstream) };
}
