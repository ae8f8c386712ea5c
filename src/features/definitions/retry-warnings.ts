/** Says how soon an upstream's jobs give up, and warns if a stated number makes that sooner than by default (`warnings.ts`). */
import { backoffMs } from '../../engine/decisions/outcome/retry-policy.ts';
import { type Upstream, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import {
  allowedAttempts,
  boundsDoubts,
  hasUsualDayWithoutKeys,
  retryForSeconds,
  usualThrottles,
} from '../../engine/model/definitions/retry-time.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';

export function retryWarnings(written: unknown): Issue[] {
  const { max_attempts, max_throttles, for_s } = withDefaults(written).retry;
  const warnings: Issue[] = [];
  if (max_attempts !== null && for_s === null) {
    const message = `with "max_attempts", Sluice ${describeTries(written)}. Remove it, and Sluice tries for a day. If you want only these attempts, set "for_s" to 0`;
    warnings.push({ pointer: '/retry/max_attempts', code: 'gives_up_early', message });
  }
  if (max_throttles !== null && max_throttles <= usualThrottles && for_s !== 0) {
    const message = `with "max_throttles", a job fails when it is throttled more than ${max_throttles} times. Remove it, and the job's retry period begins after ${usualThrottles} throttles`;
    warnings.push({ pointer: '/retry/max_throttles', code: 'gives_up_early', message });
  }
  return warnings;
}

/** How long a single job is tried if each of its calls fails at once. */
export function describeTries(written: unknown): string {
  const upstream = withDefaults(written);
  const { retry } = upstream;
  const attempts = allowedAttempts(upstream);
  const forSeconds = retryForSeconds(upstream);
  let pauseSeconds = 0;
  for (let failures = 1; failures < attempts; failures++) pauseSeconds += backoffMs(retry, failures, 1) / 1000;
  if (attempts === 1) {
    const once = 'sends a failing job once';
    return forSeconds > 0 ? `${once}, and tries for ${inWords(forSeconds)} if it cannot connect` : once;
  }
  const isBound = boundsDoubts(upstream) || (hasUsualDayWithoutKeys(upstream) && upstream.resend_paths !== undefined);
  const exception = isBound ? `, but only ${attempts} times if each call can take effect` : '';
  if (forSeconds >= pauseSeconds) return `tries a failing job for ${inWords(forSeconds)}${exception}`;
  return `tries a failing job ${attempts} times, with pauses of up to ${inWords(pauseSeconds)} in total`;
}

export function withDefaults(written: unknown): Upstream {
  const defaults = upstreamSchema.parse({ base_url: 'https://example.com' });
  return { ...defaults, ...soundFields(upstreamSchema, written) } as Upstream;
}

export function inWords(seconds: number): string {
  const [size, unit] = seconds >= 7200 ? [3600, 'h'] : seconds >= 120 ? [60, 'min'] : [1, 's'];
  return `${Number((seconds / size).toPrecision(3))} ${unit}`;
}
