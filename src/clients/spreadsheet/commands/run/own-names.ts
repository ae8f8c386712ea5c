/**
 * Rewrites the engine's messages for the user of a run without a service. Such a run makes up names for its upstream
 * and rate limits, which the user has never seen. `run-<digest>` becomes the address of the API, `run-<digest>-60s`
 * becomes `--rate`, and `run-<digest>-in-flight` becomes `--concurrency`. Advice that needs a service is removed.
 */
import { withoutServiceAdvice } from '../../../in-process/error-advice.ts';
import type { RunOptions } from './options.ts';
import type { Target } from './target.ts';

export function ownNames(
  { upstream, scope }: Pick<Target, 'upstream' | 'scope'>,
  { concurrency }: Pick<RunOptions, 'concurrency'>,
): (text: string) => string {
  // With a service, `scope` is the name of the upstream, which the user knows. Without one, it is the API's address.
  if (upstream === undefined || upstream === scope) return (text) => text;
  const names = new RegExp(`${upstream}(-in-flight|-\\d+s)?`, 'g');
  const inFlight = concurrency === undefined ? 'the number of calls in flight' : '--concurrency';
  return (text) =>
    withoutServiceAdvice(text)
      .replace(`Setting "pace": "even" on ${upstream}`, '--pace even')
      .replace(names, (_name, limit?: string) => (!limit ? scope : limit === '-in-flight' ? inFlight : '--rate'));
}
