/** Recognises, by its header, a bot filter that refuses a call with a 4xx. `bot-filter.ts` has those that respond with a 2xx. */
import type { Rule } from '../../../model/definitions/rule.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { matchesHeaders } from '../conditions.ts';

export interface BotFilter {
  readonly name: string;
  readonly rule: Rule;
}

const challenges: ReadonlyArray<readonly [name: string, header: string, value: string]> = [
  ['Cloudflare', 'cf-mitigated', 'challenge'],
  ['Vercel', 'x-vercel-mitigated', 'challenge'],
  ['Vercel', 'x-vercel-mitigated', 'deny'],
  ['AWS WAF', 'x-amzn-waf-action', 'captcha'],
];

export const challengeHeaders: readonly string[] = challenges.map(([, header]) => header);

/** The call has not reached the API, so the rule may repeat it. */
export function findChallenge({ status, headers }: Pick<UpstreamAnswer, 'status' | 'headers'>): BotFilter | undefined {
  if (status < 400 || status > 499) return undefined;
  return challenges
    .map(([name, header, value]): BotFilter => ({ name, rule: { status, header: { [header]: value }, then: 'stop' } }))
    .find(({ rule }) => matchesHeaders(rule.header, headers));
}

export function filterMessage({ name }: BotFilter): string {
  return `a bot filter or firewall (${name}) has responded in place of the API`;
}
