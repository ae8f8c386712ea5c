/**
 * The one list of warnings about a definition that is allowed, but can do harm or is rarely meant. The response to a PUT or PATCH,
 * the log and `sluice check` all report this list. Each message names its field and its cure, and repeats no value that may be secret.
 * The checks read only the valid fields, so a definition need not have passed `check-definitions.ts`.
 */

import { secretsIn } from '../../engine/decisions/credentials/fill-secrets.ts';
import { hasPlainReference, pathSecretsIn } from '../../engine/decisions/credentials/path-secrets.ts';
import { credentialsSchema, textsOf } from '../../engine/decisions/credentials/schema.ts';
import { missingPeriod } from '../../engine/decisions/definitions/check-definitions.ts';
import type { FiledKind } from '../../engine/decisions/definitions/difference.ts';
import { packWarnings } from '../../engine/decisions/packs/pack-warnings.ts';
import { accountSchema } from '../../engine/model/definitions/account.ts';
import {
  longestBaseUrl,
  type RateLimit,
  rateLimitSchema,
  upstreamSchema,
} from '../../engine/model/definitions/definitions.ts';
import { soundFields } from '../../engine/model/definitions/sound-fields.ts';
import type { Issue } from '../../system/errors.ts';
import { membersOf } from '../../system/json/members.ts';
import { jsonPointer } from '../../system/json/schema-issues.ts';
import { repeatWarnings } from './repeat-warnings.ts';

export interface WarningOptions {
  /** The names in SLUICE_SECRETS. undefined: every name counts as listed. */
  readonly secrets?: ReadonlySet<string> | undefined;
  /** undefined: every secret counts as set. */
  readonly readSecret?: ((name: string) => string | undefined) | undefined;
  /** What `unspread.ts` has found for this definition. */
  readonly unspread?: readonly string[] | undefined;
}

type Check = (definition: unknown, options: WarningOptions) => Issue[];

const checks: Readonly<Record<FiledKind, readonly Check[]>> = {
  upstreams: [repeatWarnings, addressWarnings, lengthWarnings, secretWarnings, packWarnings, unspreadAt('/pace')],
  rate_limits: [limitWarnings, unspreadAt('/limit')],
  queues: [],
  accounts: [accountWarnings, lengthWarnings],
};

/** Pointers count from the definition. @param definition as it was given, without defaults */
export function findWarnings(kind: FiledKind, definition: unknown, options: WarningOptions = {}): Issue[] {
  const unset = new Set<string>();
  // One step cures all uses of an unset secret, so only the first one is reported.
  return checks[kind]
    .flatMap((check) => check(definition, options))
    .filter(
      ({ code, message }) => code !== 'missing_environment_variable' || (!unset.has(message) && unset.add(message)),
    );
}

/** Errors in both modes. A stored address stays valid, so that its definition can still be changed. */
export function newAddressIssues(given: unknown, stored: object | undefined): Issue[] {
  return membersOf(given).base_url === membersOf(stored).base_url ? [] : lengthWarnings(given);
}

function lengthWarnings(definition: unknown): Issue[] {
  const { base_url } = membersOf(definition);
  if (typeof base_url !== 'string' || base_url.length <= longestBaseUrl) return [];
  const message = `a new base_url can have at most ${longestBaseUrl} characters, and this one has ${base_url.length}`;
  return [{ pointer: '/base_url', code: 'invalid', message }];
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
  const limit = soundFields(rateLimitSchema, definition);
  const warnings: Issue[] = [];
  if (missingPeriod(definition, limit) === '/per') {
    const message =
      'a rate limit has no "per": a stored limit keeps its period, and a new one gets 1 s. State the period in seconds, such as "per": 60';
    warnings.push({ pointer: '/per', code: 'missing_period', message });
  }
  if (ignoresBurst(limit)) {
    const message = `"burst" has no effect with the algorithm ${limit.algorithm}, which lets the whole limit start at once. To limit bursts, add "algorithm": "token_bucket". Otherwise, set "burst" to 0`;
    warnings.push({ pointer: '/burst', code: 'ignored_burst', message });
  }
  // A call leaves as soon as a bucket has room for one job.
  if (limit.per_item === true && limit.algorithm === 'token_bucket') {
    const message =
      'a token bucket with per_item gains room for one job at a time, so a backlog leaves in packs of one. With "algorithm": "sliding_window", packs stay full';
    warnings.push({ pointer: '/algorithm', code: 'starved_packs', message });
  }
  return warnings;
}

function unspreadAt(pointer: string): Check {
  return (_definition, { unspread = [] }) => {
    if (unspread.length === 0) return [];
    const names = unspread.length === 1 ? unspread[0] : `${unspread[0]} and ${unspread.length - 1} more`;
    const message = `"pace": "even" spreads no call to ${names}, because no limit of a minute or less covers all its queues and replicas. If the API refuses bursts, give the upstream a second limit with "per": 60 and the calls that the API accepts in a minute`;
    return [{ pointer, code: 'unspread_calls', message }];
  };
}

export function ignoresBurst({ burst = 0, algorithm, scope }: Partial<RateLimit>): boolean {
  return burst > 0 && algorithm !== undefined && algorithm !== 'token_bucket' && scope !== 'process';
}
