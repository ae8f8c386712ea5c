/**
 * The member `credentials` of an upstream or an account. It is write-only, so it is taken out before the rest of the definition
 * is parsed, compared or stored. If it is omitted, the stored credentials stay. null removes them.
 */
import type { Issue } from '../../../system/errors.ts';
import { isObject } from '../../../system/json/members.ts';
import { checkShape, jsonPointer } from '../../../system/json/schema-issues.ts';
import { headerIssue, secretPattern } from '../../../system/request/request-rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import type { Checks } from '../credentials/credential-type.ts';
import { isSecret, secretsIn } from '../credentials/fill-secrets.ts';
import { type Credentials, credentialsSchema, textsOf, typeOf } from '../credentials/schema.ts';
import { baseUrlIssues, type CheckOptions, secretIssues } from './check-upstream.ts';

/** undefined: keep the stored ones. null: remove them. */
export type GivenCredentials = Credentials | null | undefined;

export const aboutGivenCredentials =
  'Stored encrypted, and never returned. Omit the member to keep the stored credentials; null removes them';
export const givenSchema = credentialsSchema.nullable().optional().describe(aboutGivenCredentials);

type Settings = Partial<Pick<Upstream, 'allow_private_addresses' | 'idempotency_header'>>;

/** Accepts an unchecked definition. */
export function withoutCredentials(definition: unknown): unknown {
  if (!isObject(definition)) return definition;
  const { credentials: _writeOnly, ...rest } = definition;
  return rest;
}

/** The credentials of a checked definition. */
export function credentialsIn(definition: unknown): GivenCredentials {
  return givenSchema.parse((definition as Record<string, unknown>).credentials);
}

/**
 * Checks the credentials of a definition. The JSON pointers of the errors start at the definition. No message quotes a
 * value.
 */
export function givenCredentialsIssues(
  { credentials }: Record<string, unknown>,
  upstream: Partial<Upstream>,
  options: CheckOptions,
): Issue[] {
  if (credentials == null) return [];
  const { value, issues } = checkShape(credentialsSchema, credentials, '/credentials');
  return issues ?? checkCredentials(value, upstream, options);
}

/**
 * Checks the credentials of an upstream or account, after they have passed the schema. Each `${NAME}` must be an
 * allowed environment variable, and each type of credentials adds its own rules, such as that a `token_url` is a valid
 * address. A message never repeats a value, because it may be a secret.
 *
 * Pointers begin with `/credentials`.
 * @param upstream the upstream that has them, or that their account belongs to
 */
function checkCredentials(credentials: Credentials, upstream: Settings, options: CheckOptions): Issue[] {
  const issues = textsOf(credentials).flatMap(([path, text]) => at(path, textIssues(text, options)));
  const problems = typeOf(credentials).check?.(credentials, checksFor(upstream, options)) ?? {};
  for (const [field, problem] of Object.entries(problems)) {
    if (problem === undefined) continue;
    issues.push(...at([field], [typeof problem === 'string' ? { code: 'invalid', message: problem } : problem]));
  }
  return issues;
}

function checksFor(upstream: Settings, { listed }: CheckOptions): Checks {
  const hasSecret = (text: string) => secretsIn(text, listed).length > 0;
  // The value of a `${NAME}` is unknown here, so an `x` stands for it in the check of a header's name.
  const masked = (text: string) => text.replace(secretPattern, (whole, name) => (isSecret(name, listed) ? 'x' : whole));
  return {
    hasSecret,
    headerName: (name) => headerIssue(masked(name), '', upstream.idempotency_header ?? null, new Set())?.[1],
    headerValue: (value) => headerIssue('authorization', value, null, new Set())?.[1],
    url: (url) => (hasSecret(url) ? undefined : urlIssues(url, upstream)[0]),
  };
}

function at(path: readonly string[], issues: readonly Issue[]): Issue[] {
  return issues.map((issue) => ({ ...issue, pointer: jsonPointer(['credentials', ...path]) }));
}

function textIssues(text: string, options: CheckOptions): Issue[] {
  if (/\p{Surrogate}/u.test(text)) return [{ code: 'invalid', message: 'must not have lone surrogates' }];
  return secretIssues(text, options);
}

function urlIssues(url: string, { allow_private_addresses = false }: Settings): Issue[] {
  const userAdvice = 'put them in the other members of "credentials"';
  if (/^https?:\/\//i.test(url) && URL.canParse(url)) return baseUrlIssues(url, allow_private_addresses, userAdvice);
  return [{ code: 'invalid', message: 'must be an http or https URL' }];
}
