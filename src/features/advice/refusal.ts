/** Proposes a rule for a response that Sluice has misjudged. `stated-limit.ts` finds the rule. Pure. */
import {
  challengeRule,
  isRouterPage,
  type PlainRefusal,
  routerRule,
  statedLimitRule,
} from '../../engine/decisions/reports/stated-limit.ts';
import { type Part, rule, say, type Words, words } from './say.ts';

/** A PATCH replaces a list whole. */
export const keepRules = 'A PATCH must repeat the other rules.';

/** The rule to add before a retry of the jobs that got this response. null: none is proposed. */
export function adviceOnRefusal(upstream: string, refusal: PlainRefusal | null | undefined): Part {
  const stop = challengeRule(refusal);
  if (stop !== null)
    return words`Ask the API's owner to let these calls through. So that jobs wait for that instead of failing, add ${rule(stop)} to the rules of ${upstream}. ${keepRules}`;
  if (refusal?.outage != null)
    return say('These 404 pages came in a row after successes, as in a deployment.', routerAdvice(upstream, refusal));
  const throttle = statedLimitRule(refusal);
  return throttle && statedLimitAdvice(upstream, throttle);
}

/** Comes before the advice to resume or retry. */
export function statedLimitAdvice(upstream: string, proposed: object): Words {
  return words`The response looks like a rate limit. If it is one, ${putFirst(upstream, proposed)}`;
}

function routerAdvice(upstream: string, refusal: PlainRefusal): Part {
  if (!isRouterPage(refusal)) return "The API's own errors are pages too, so check the paths.";
  const proposed = routerRule(refusal);
  if (proposed === null) return 'The upstream has its rule for them.';
  return words`The API's own errors differ, as far as Sluice has seen. If the paths are right, ${putFirst(upstream, proposed)}`;
}

export function putFirst(upstream: string, proposed: object): Words {
  return words`put ${rule(proposed)} first in the rules of ${upstream}. ${keepRules}`;
}
