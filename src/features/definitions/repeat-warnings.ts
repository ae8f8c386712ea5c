/** Finds the settings of an upstream under which a call can take effect twice (`warnings.ts`). */

import { matchesStatus } from '../../engine/decisions/outcome/conditions.ts';
import { matchesMethod } from '../../engine/decisions/outcome/rules.ts';
import { type Upstream, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { gatewayTimeouts } from '../../system/job-values.ts';
import { listPresets } from './presets.ts';

/** A server or its gateway sends these also after the work is done. */
const ambiguousStatuses = [500, 502, ...gatewayTimeouts];

export function repeatWarnings(definition: unknown): Issue[] {
  const upstream = soundFields(upstreamSchema, definition);
  return [
    ...(upstream.reconcile ? [reconcileWarning(upstream)] : []),
    ...(upstream.idempotency_header === null ? keylessWarnings(upstream) : []),
  ];
}

function reconcileWarning({ lookups = [] }: Partial<Upstream>): Issue {
  const calls = `every call of the upstream${lookups.length > 0 ? ' that has no lookup' : ''}`;
  const message = `"reconcile" judges ${calls} by one search. A call for another kind of record can then take effect twice. Use "lookups" instead`;
  return { pointer: '/reconcile', code: 'one_search', message };
}

function keylessWarnings({ base_url, on_unknown, reconcile, retry_statuses, rules = [] }: Partial<Upstream>): Issue[] {
  const code = 'unsafe_repeat';
  if (on_unknown === 'resend') {
    const message =
      '"on_unknown": "resend" repeats a POST whose response is lost, so it can take effect twice. If that does harm, remove on_unknown, and add "lookups" to search for the record first';
    return reconcile || isResentByPreset(base_url) ? [] : [{ pointer: '/on_unknown', code, message }];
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

/** A second call to such an API, a language model, changes no record. The preset's caveats name its price. */
function isResentByPreset(baseUrl: string | undefined): boolean {
  return listPresets()
    .flatMap(({ definitions }) => Object.values(definitions.upstreams))
    .some((upstream) => upstream.base_url === baseUrl && upstream.on_unknown === 'resend');
}
