/**
 * Tells `relay.ts` which responses to keep from an application that waits at Sluice's gateway (a *live call*).
 *
 * Sluice repeats such a call after a throttle, or with a new OAuth token. It can do so only while the application has
 * seen nothing, so a 429 is withheld. Sometimes only the body decides: a rule may say that a 200 with the text "rate
 * limited" is a throttle. The last two functions say from the status and the headers whether such a rule could match.
 */

import { contentTypeOf } from '../../decisions/outcome/answers/answer-text.ts';
import { isEventStream } from '../../decisions/outcome/answers/event-stream.ts';
import { matchesHeaders, matchesStatus } from '../../decisions/outcome/conditions.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { allowedThrottles } from '../../model/definitions/retry-time.ts';
import type { Rule } from '../../model/definitions/rule.ts';
import type { ClaimedJob } from '../../model/jobs/job.ts';
import type { ResponseHead } from '../../model/jobs/outcome.ts';

type LiveJob = Pick<ClaimedJob, 'throttles' | 'token'>;

/** Only a throttle and a new token repeat a live call. */
export function causesRepeat(meaning: Rule['then'], job: LiveJob, upstream: Upstream): boolean {
  if (meaning === 'throttle') return job.throttles < allowedThrottles(upstream);
  return meaning === 'stop' && job.token !== undefined;
}

/** Whether the body of this response could have the cause for a repeat. */
export function bodyMayCauseRepeat(head: ResponseHead, job: LiveJob, upstream: Upstream): boolean {
  if (head.status === 403 && causesRepeat('throttle', job, upstream)) return true;
  const isStream = isEventStream(contentTypeOf(head));
  return upstream.rules.some(({ then, status, header, body, contains }) => {
    if (!causesRepeat(then, job, upstream) || !matchesHeaders(header, head.headers)) return false;
    const asksBody = body !== undefined || contains !== undefined;
    // A stream with an error event counts as a 500.
    return (asksBody && matchesStatus(status, head.status)) || (isStream && matchesStatus(status, 500));
  });
}

/** The rules with `contains` that the body of this response could meet. */
export function rulesThatSearch(head: ResponseHead, { rules }: Upstream): Rule[] {
  const isStream = isEventStream(contentTypeOf(head));
  return rules.filter(
    ({ status, header, contains }) =>
      contains !== undefined &&
      matchesHeaders(header, head.headers) &&
      (matchesStatus(status, head.status) || (isStream && matchesStatus(status, 500))),
  );
}
