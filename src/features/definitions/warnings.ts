/**
 * The one list of warnings about a definition that is allowed, but can do harm or is rarely meant. The response to a PUT or PATCH,
 * the log and `sluice check` all report this list. Each message names its field and its cure, and repeats no value that may be secret.
 * The checks read only the valid fields, so a definition need not have passed `check-definition.ts`.
 */

import { secretsIn } from '../../engine/decisions/credentials/fill-secrets.ts';
import { hasPlainReference, pathSecretsIn } from '../../engine/decisions/credentials/path-secrets.ts';
import { credentialsSchema, textsOf } from '../../engine/decisions/credentials/schema.ts';
import type { FiledKind } from '../../engine/decisions/definitions/difference.ts';
import { findHazards } from '../../engine/decisions/definitions/hazards.ts';
import { matchesStatus } from '../../engine/decisions/outcome/conditions.ts';
import { matchesMethod } from '../../engine/decisions/outcome/rules.ts';
import { packWarnings } from '../../engine/decisions/packs/pack-warnings.ts';
import { accountSchema } from '../../engine/model/definitions/account.ts';
import { rateLimitSchema, type Upstream, upstreamSchema } from '../../engine/model/definitions/definitions.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { gatewayTimeouts } from '../../system/job-values.ts';
import { membersOf } from '../../system/json/members.ts';
import { jsonPointer } from '../../system/json/schema-issues.ts';
import { retryWarnings } from './retry-warnings.ts';

export interface WarningOptions {
  /** The names in SLUICE_SECRETS. undefined: every name counts as listed. */
  readonly secrets?: ReadonlySet<string> | undefined;
  /** undefined: every secret counts as set. */
  readonly readSecret?: ((name: string) => string | undefined) | undefined;
  /** What `missing-paces.ts` has found for this definition. */
  readonly missingPaces?: readonly string[] | undefined;
}

type Check = (definition: unknown, options: WarningOptions) => Issue[];

const checks: Readonly<Record<FiledKind, readonly Check[]>> = {
  upstreams: [repeatWarnings, retryWarnings, addressWarnings, secretWarnings, packWarnings, missingPaceAt('/pace')],
  rate_limits: [limitWarnings, missingPaceAt('/limit')],
  queues: [],
  accounts: [accountWarnings],
};

/** A server or its gateway sends these also after the work is done. */
const ambiguousStatuses = [500, 502, ...gatewayTimeouts];

/** Pointers count from the definition. @param definition as it was given, without defaults */
export function findWarnings(kind: FiledKind, definition: unknown, options: WarningOptions = {}): Issue[] {
  // A change has been refused for a hazard that it introduces, so these were stored before.
  const hazards = kind === 'accounts' ? [] : findHazards(kind, definition, new Set());
  const unset = new Set<string>();
  // One step cures all uses of an unset secret, so only the first one is reported.
  return [...hazards, ...checks[kind].flatMap((check) => check(definition, options))].filter(
    ({ code, message }) => code !== 'missing_environment_variable' || (!unset.has(message) && unset.add(message)),
  );
}

const plainAddress: Issue = {
  pointer: '/base_url',
  code: 'plain_reference',
  message:
    'base_url has a ${ that is sent as plain text. A secret ${NAME} works only in the path of an upstream, and SLUICE_SECRETS must list NAME',
};

function addressWarnings(definition: unknown, options: WarningOptions): Issue[] {
  const { base_url = '' } = soundFields(upstreamSchema, definition);
  const names = pathSecretsIn(base_url, options.secrets);
  const unset = unsetSecrets('/base_url', names, options);
  return hasPlainReference(base_url, new Set(names)) ? [plainAddress, ...unset] : unset;
}

function accountWarnings(definition: unknown): Issue[] {
  const { base_url } = soundFields(accountSchema, definition);
  return hasPlainReference(base_url ?? '', new Set()) ? [plainAddress] : [];
}

/** A variable as a shell, a Windows batch file or a template writes it. It must be a whole word, because a password can have a `$`. */
const foreignVariable = /(?:^|[\s=])(?:\$[A-Z_][A-Z0-9_]*|%[A-Z_][A-Z0-9_]*%|\{\{ *[\w.]+ *\}\})(?:$|\s)/;
/** A shell leaves this when it replaces a variable that is not set. */
const schemeAlone = /^(?:bearer|token|basic)\s*$/i;

function secretWarnings(definition: unknown, options: WarningOptions): Issue[] {
  const { headers = {} } = soundFields(upstreamSchema, definition);
  const credentials = credentialsSchema.safeParse(membersOf(definition).credentials).data;
  const texts = [
    ...Object.entries(headers).map(([name, text]) => ({ path: ['headers', name], text })),
    ...(credentials ? textsOf(credentials) : []).map(([path, text]) => ({ path: ['credentials', ...path], text })),
  ];
  const cure = 'To use an environment variable, write ${NAME} with braces, and list NAME in SLUICE_SECRETS';
  return texts.flatMap(({ path, text }) => {
    const [pointer, field] = [jsonPointer(path), path.join('.')];
    if (foreignVariable.test(text)) {
      return [{ pointer, code: 'plain_reference', message: `a variable is sent as plain text in ${field}. ${cure}` }];
    }
    if (path[0] === 'headers' && /^authorization$/i.test(path[1]!) && schemeAlone.test(text)) {
      return [{ pointer, code: 'missing_token', message: `a token is missing in ${field}. ${cure}` }];
    }
    return unsetSecrets(pointer, secretsIn(text), options);
  });
}

function unsetSecrets(pointer: string, names: readonly string[], { readSecret }: WarningOptions): Issue[] {
  return names
    .filter((name) => readSecret !== undefined && readSecret(name) === undefined)
    .map((name) => ({
      pointer,
      code: 'missing_environment_variable',
      message: `the environment variable ${name} is not set, so calls will wait for it. Set it, and restart the service`,
    }));
}

function limitWarnings(definition: unknown): Issue[] {
  const { per_item, algorithm } = soundFields(rateLimitSchema, definition);
  // A call leaves as soon as a bucket has room for one job.
  if (per_item !== true || algorithm !== 'token_bucket') return [];
  const message =
    'a token bucket with per_item gains room for one job at a time, so a backlog leaves in packs of one. With "algorithm": "sliding_window", packs stay full';
  return [{ pointer: '/algorithm', code: 'starved_packs', message }];
}

function missingPaceAt(pointer: string): Check {
  return (_definition, { missingPaces = [] }) => {
    if (missingPaces.length === 0) return [];
    const names =
      missingPaces.length === 1 ? missingPaces[0] : `${missingPaces[0]} and ${missingPaces.length - 1} more`;
    const message = `"pace": "even" spreads no call to ${names}, because no limit of a minute or less covers all its queues and replicas. If the API refuses bursts, give the upstream a second limit with "per": 60 and the calls that the API accepts in a minute`;
    return [{ pointer, code: 'unspread_calls', message }]; // cspell:ignore unspread
  };
}

/** Finds the settings of an upstream under which a call can take effect twice. */
function repeatWarnings(definition: unknown): Issue[] {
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
    const message = `a POST can take effect twice, because ${subject} repeats it after a ${statuses.join(' or ')}, which can come after the API has done the work. Remove that status, unless you know that nothing was applied, as with a proxy that has not passed the call on`;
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
