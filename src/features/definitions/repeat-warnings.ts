/** Finds the settings of an upstream under which a call can take effect twice, or count as done too early (`warnings.ts`). */

import { matchesStatus } from '../../engine/decisions/outcome/conditions.ts';
import { isNeverRepeated } from '../../engine/decisions/outcome/doubts/effect.ts';
import { matchesMethod } from '../../engine/decisions/outcome/rules.ts';
import { type Upstream, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import { matchPath } from '../../engine/model/definitions/path-pattern.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { gatewayTimeouts } from '../../system/job-values.ts';
import { membersOf } from '../../system/json/members.ts';
import { listPresets } from './presets.ts';

/** These are valid names of a header, but their author means that there is none. */
const wordForNoHeader = /^(?:null|nil|none|false|off|no|undefined|disabled|[~0-])$/i;

const rightForms =
  'If the API has no idempotency keys, write "idempotency_header": null. If its documentation names such a header, write that name, as in "idempotency_header": "Idempotency-Key"';

/** A server or its gateway sends these also after the work is done. */
const ambiguousStatuses = [500, 502, ...gatewayTimeouts];

export function repeatWarnings(definition: unknown): Issue[] {
  const upstream = soundFields(upstreamSchema, definition);
  return [
    ...headerWarnings(membersOf(definition).idempotency_header),
    ...(upstream.reconcile ? [reconcileWarning(upstream)] : []),
    ...(upstream.idempotency_header === null ? keylessWarnings(upstream) : []),
    ...unjudgedRecordWarnings(upstream),
    ...repeatedPutWarnings(upstream),
  ];
}

function headerWarnings(header: unknown): Issue[] {
  const pointer = '/idempotency_header';
  if (header === undefined) {
    const message = `an upstream has no "idempotency_header": Sluice assumes that the API honours Idempotency-Key. If it does not, a repeated POST takes effect twice. ${rightForms}`;
    return [{ pointer, code: 'assumed_idempotency', message }];
  }
  if (typeof header !== 'string' || !wordForNoHeader.test(header)) return [];
  const message = `"idempotency_header" is the text "${header}": Sluice sends a header of that name and repeats calls, so a POST can take effect twice. ${rightForms}`;
  return [{ pointer, code: 'assumed_idempotency', message }];
}

function reconcileWarning({ lookups = [] }: Partial<Upstream>): Issue {
  const calls = `every call of the upstream${lookups.length > 0 ? ' that has no lookup' : ''}`;
  const message = `"reconcile" judges ${calls} by one search. A call for another kind of record can then take effect twice. Use "lookups" instead`;
  return { pointer: '/reconcile', code: 'one_search', message };
}

export function unjudgedRecordWarnings({ lookups = [], rules = [] }: Partial<Upstream>): Issue[] {
  return lookups.flatMap((entry, at) => {
    if (!rules.some((rule) => rule.follow && matchesMethod(rule, entry.method))) return [];
    const message = `an entry of "lookups" has no "rules", although the API works on after its response: the job of ${entry.method} ${entry.path} succeeds as soon as its record exists, also if the work fails later. Add rules that read the record, as in [{ "body": { "/status": "done" }, "then": "success" }, { "body": { "/status": "failed" }, "then": "fail" }]. If a record exists only after a success, write [{ "then": "success" }]`;
    return entry.rules ? [] : [{ pointer: `/lookups/${at}`, code: 'unjudged_record', message }];
  });
}

/** A lookup only takes the place of a hold, and a PUT counts as safe to repeat. */
function repeatedPutWarnings(upstream: Partial<Upstream>): Issue[] {
  const { lookups = [], packs = [], reconcile, idempotency_header = null, on_unknown = null } = upstream;
  // With `reconcile`, Sluice asks before each repeat.
  if (reconcile) return [];
  return lookups.flatMap(({ method, path }, at) => {
    const pack = packs.find((entry) => entry.method === method && matchPath(entry.path, path) !== null);
    // A pack is as unsafe as a POST, unless it is repeatable.
    const call = { method: pack?.repeatable === false ? 'POST' : method } as const;
    if (method !== 'PUT' || isNeverRepeated(call, { idempotency_header, on_unknown, key_ttl_s: Infinity })) return [];
    const message = `a PUT can create a record twice, because Sluice repeats PUT ${path} after a lost response, and does not use its entry of "lookups". To search for the record first, set "on_unknown": "hold". Sluice then also holds each other call in doubt that has no lookup`;
    return [{ pointer: `/lookups/${at}`, code: 'unused_lookup', message }];
  });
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
