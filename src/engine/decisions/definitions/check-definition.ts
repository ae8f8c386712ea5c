/**
 * Finds all errors in one upstream, rate limit or queue, as the body of a PUT or an entry of the config file gives it.
 * It checks the name, the shape, the rules of its kind (check-upstream.ts, `rateLimitIssues`), and that the
 * definitions which it names exist. For example, a rate limit with `"upstreams": ["strip"]` gets the error
 * `unknown_upstream` at `/upstreams/0`, with the hint that "stripe" may be meant.
 *
 * Codes are stable: `invalid_name`, `limit_covers_nothing`, `unknown_upstream`, `unknown_queue`, `invalid_period`,
 * `invalid_limit`, `secret_not_allowed`, `missing_environment_variable`, `base_url_private`, and the general `invalid`,
 * `required` and `unknown_field`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { z } from 'zod';
import { type Issue, quoted } from '../../../system/errors.ts';
import { namesOf } from '../../../system/json/json-pointer.ts';
import { isObject, membersOf } from '../../../system/json/members.ts';
import { checkShape } from '../../../system/json/schema-issues.ts';
import { didYouMean } from '../../../system/near-name.ts';
import { listForms } from '../../model/definitions/access-fields.ts';
import {
  algorithmOfLimit,
  type DefinitionKind,
  queueSchema,
  type RateLimit,
  rateLimitSchema,
  upstreamSchema,
} from '../../model/definitions/definitions.ts';
import { definitionNamePattern, definitionNameRule } from '../../model/definitions/field-forms.ts';
import { soundFields } from '../../model/definitions/sound-fields.ts';
import { foreignFieldsOf, periodFieldOf } from '../../model/windows/rate-window.ts';
import { asksQuestions, lacksHeaders, unstatedHeaders } from './anonymous-questions.ts';
import { type CheckOptions, upstreamIssues } from './check-upstream.ts';
import { givenCredentialsIssues, withoutCredentials } from './given-credentials.ts';
import { headerForms } from './hazards.ts';

export const schemas = { upstreams: upstreamSchema, rate_limits: rateLimitSchema, queues: queueSchema } as const;
export const definitionKinds = Object.keys(schemas) as DefinitionKind[];

/** The names that a definition may refer to: a Set of them, or a Map by name. */
export type Names = Record<'upstreams' | 'queues', { has(name: string): boolean; keys(): Iterable<string> }>;

/** `idempotency_header` has no default, because no value is safe for every API. */
const unstatedHeader: Issue = {
  pointer: '/idempotency_header',
  code: 'required',
  message: `is required. ${headerForms}`,
};

/** Fields of a rate limit whose issues have codes of their own. */
const limitCodes: Readonly<Record<string, string>> = {
  '/limit': 'invalid_limit',
  '/burst': 'invalid_limit',
  '/max_in_flight': 'invalid_limit',
  '/per': 'invalid_period',
};

const coversNothing: Issue = {
  code: 'limit_covers_nothing',
  message: 'covers nothing: list at least one name in upstreams or queues',
};

/** The JSON pointer of each error is relative to the definition. */
export function checkDefinition(
  kind: DefinitionKind,
  name: string,
  definition: unknown,
  known: Names,
  options: CheckOptions,
): Issue[] {
  const message = `the name ${quoted(name)} must ${definitionNameRule}`;
  const ofName = definitionNamePattern.test(name) ? [] : [{ code: 'invalid_name', message }];
  if (kind === 'queues') return [...ofName, ...(checkShape(queueSchema, definition).issues ?? [])];
  if (kind === 'rate_limits') return [...ofName, ...rateLimitIssues(definition), ...coverageIssues(definition, known)];
  // A route may name its own upstream, to exempt a path from later routes.
  return [...ofName, ...checkUpstream(definition, withNames(known, { upstreams: { [name]: definition } }), options)];
}

/** Adds the names that a config file declares. They count even if their definitions are invalid. */
export function withNames(known: Names, file: Record<string, unknown>): Names {
  const union = (kind: keyof Names) => new Set([...known[kind].keys(), ...Object.keys(membersOf(file[kind]))]);
  return { upstreams: union('upstreams'), queues: union('queues') };
}

/**
 * An earlier release may have stored a value that the schema refuses. This drops the errors for such a field if the
 * change leaves it as it is, so that the other fields can still be changed.
 */
export function withoutStoredForms(schema: z.ZodType, issues: Issue[], given: unknown, stored?: object): Issue[] {
  if (stored === undefined) return issues;
  const outdated = new Set(checkShape(schema, stored).issues?.map(({ pointer }) => pointer));
  return issues.filter(({ pointer = '' }) => {
    const [field = ''] = namesOf(pointer);
    return !outdated.has(pointer) || !isDeepStrictEqual(membersOf(given)[field], membersOf(stored)[field]);
  });
}

function checkUpstream(definition: unknown, known: Names, options: CheckOptions): Issue[] {
  const { issues = [] } = checkShape(upstreamSchema, withoutCredentials(definition));
  if (!isObject(definition)) return issues;
  // One wrong field does not hide what is wrong with the others.
  const upstream = soundFields(upstreamSchema, definition);
  return [
    ...issues.map(withRightForm),
    ...(definition.idempotency_header === undefined ? [unstatedHeader] : []),
    ...upstreamIssues(upstream, options),
    ...givenCredentialsIssues(definition, upstream, options),
    ...(lacksHeaders(definition.credentials) && asksQuestions(upstream) ? [unstatedHeaders] : []),
    ...(upstream.routes ?? []).flatMap((route, index) =>
      unknownName('upstreams', route.upstream, `/routes/${index}/upstream`, known),
    ),
  ];
}

/** Adds an example of the right form to the message. */
function withRightForm(issue: Issue): Issue {
  const form = issue.pointer === '/idempotency_header' ? headerForms : listForms[issue.pointer ?? ''];
  return form === undefined ? issue : { ...issue, message: `${issue.message}. ${form}` };
}

function coverageIssues(definition: unknown, known: Names): Issue[] {
  const limit = soundFields(rateLimitSchema, definition);
  return (['upstreams', 'queues'] as const).flatMap((kind) =>
    (limit[kind] ?? []).flatMap((name, index) => unknownName(kind, name, `/${kind}/${index}`, known)),
  );
}

function unknownName(kind: keyof Names, name: string, pointer: string, known: Names): Issue[] {
  if (known[kind].has(name)) return [];
  const word = kind.slice(0, -1);
  const message = `there is no ${word} "${name}"${didYouMean(name, known[kind].keys())}`;
  return [{ pointer, code: `unknown_${word}`, message }];
}

/**
 * Checks a rate limit: its shape, and whether its fields fit together. For example, `{ "algorithm": "calendar_window",
 * "limit": 1000, "per": 60 }` has two errors. That algorithm needs `calendar`, and it has no field `per`.
 *
 * One wrong field does not hide what is wrong with the others.
 */
function rateLimitIssues(definition: unknown): Issue[] {
  const { issues = [] } = checkShape(rateLimitSchema, definition);
  if (!isObject(definition)) return issues;
  // The fields that are valid by themselves.
  const sound = soundFields(rateLimitSchema, definition);
  const algorithm = sound.algorithm && algorithmOfLimit(sound as RateLimit);
  const period = sound.limit && algorithm ? periodFieldOf(algorithm) : undefined;
  // A limit above 0 needs the field with its algorithm's period, such as `calendar`. A missing `per` is left to
  // introduced-issues.ts, because `per` may be left out if the stored limit has one.
  if (period && period !== 'per' && definition[period] == null && !issues.some((each) => each.pointer === `/${period}`))
    issues.push({ pointer: `/${period}`, code: 'required', message: 'is required if limit is above 0' });
  return [
    ...issues.map((issue) => ({ ...issue, code: limitCodes[issue.pointer ?? ''] ?? issue.code })),
    ...(sound.scope === 'process' ? processIssues(definition) : []),
    ...(algorithm ? foreignIssues(definition, algorithm) : []),
    ...(sound.upstreams?.length === 0 && sound.queues?.length === 0 ? [coversNothing] : []),
  ];
}

/** Refuses fields of other algorithms, which would otherwise be ignored silently. */
function foreignIssues(definition: Record<string, unknown>, algorithm: RateLimit['algorithm']): Issue[] {
  return foreignFieldsOf(algorithm)
    .filter((field) => definition[field] !== undefined)
    .map((field) => ({ pointer: `/${field}`, code: 'unknown_field', message: `${algorithm} has no field "${field}"` }));
}

/** Refuses options that the scope `process` does not support. */
function processIssues(definition: Record<string, unknown>): Issue[] {
  const { algorithm = 'token_bucket', live_reserve = 0, counts_throttles } = definition;
  const isSet = (field: string) => (definition[field] ?? false) !== false;
  return [
    ...(algorithm === 'token_bucket' ? [] : ['algorithm']),
    ...['max_in_flight', 'by_partition', 'shares_cooldown', 'cost_from', 'settle_from'].filter(isSet),
    ...(live_reserve === 0 ? [] : ['live_reserve']),
    ...(counts_throttles === false ? ['counts_throttles'] : []),
  ].map((field) => ({ pointer: `/${field}`, code: 'invalid', message: 'is not available with scope "process"' }));
}
