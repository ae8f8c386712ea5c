/** Finds the settings of an upstream under which a call can take effect twice (`warnings.ts`). */

import { matchesStatus } from '../../engine/decisions/outcome/conditions.ts';
import { matchesMethod } from '../../engine/decisions/outcome/rules.ts';
import { type Upstream, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { gatewayTimeouts } from '../../system/job-values.ts';

/** A server or its gateway sends these also after the work is done. */
const ambiguousStatuses = [500, 502, ...gatewayTimeouts];

export function repeatWarnings(definition: unknown): Issue[] {
  const upstream = soundFields(upstreamSchema, definition);
  return upstream.idempotency_header === null ? keylessWarnings(upstream) : [];
}

function keylessWarnings({ on_unknown, retry_statuses, rules = [] }: Partial<Upstream>): Issue[] {
  const code = 'unsafe_repeat';
  if (on_unknown === 'resend') {
    const message =
      '"on_unknown": "resend" repeats a POST whose response is lost, so it can take effect twice. If that does harm, set on_unknown to null, list the paths that create nothing in "resend_paths", and add "lookups" to search for a record first';
    return [{ pointer: '/on_unknown', code, message }];
  }
  const warn = (pointer: string, subject: string, statuses: readonly number[]): Issue[] => {
    const message = `a POST can take effect twice, because ${subject} repeats it after a ${statuses.join(' or ')}, which can come after the API has done the work. Remove that status, unless the API documents that it has applied nothing`;
    return statuses.length > 0 ? [{ pointer, code, message }] : [];
  };
  const listed = ambiguousStatuses.filter((status) => retry_statuses?.includes(status));
  const ofRules = rules.flatMap((rule, at) => {
    const { then, status, header, body, contains } = rule;
    if (!matchesMethod(rule, 'POST') && !matchesMethod(rule, 'PATCH')) return [];
    // A rule with another condition quotes what the API says about the call.
    if (!['retry', 'unavailable', 'throttle'].includes(then) || (header ?? body ?? contains) !== undefined) return [];
    const matched = ambiguousStatuses.filter((each) => matchesStatus(status, each));
    return warn(`/rules/${at}`, `rule ${at}`, matched);
  });
  return [...warn('/retry_statuses', '"retry_statuses"', listed), ...ofRules];
}
