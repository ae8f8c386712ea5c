/**
 * Reads the deprecated `fuse` of an upstream as rules. The definition keeps the field as it was written, so a program can read it,
 * change it and send it back. Only workers see the rules.
 */

import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Rule } from '../../model/definitions/rule.ts';

/** The upstream's own rules come first. A fuse never applies to a success or to 429. */
export function withFuseRules(upstream: Upstream): Upstream {
  const { fuse, success_statuses, retry_statuses } = upstream;
  const isSuccess = (status: number) => success_statuses?.includes(status) ?? (status >= 200 && status <= 299);
  // A 401 stops a lane without any rule.
  const stopping = fuse.statuses.filter((status) => status !== 401 && status !== 429 && !isSuccess(status));
  const rules: Rule[] = stopping.length === 0 ? [] : [{ status: stopping, then: 'stop' }];
  if (!fuse.statuses.includes(401) && !isSuccess(401) && !retry_statuses?.includes(401)) {
    rules.push({ status: 401, then: 'fail' });
  }
  return { ...upstream, rules: [...upstream.rules, ...rules] };
}
