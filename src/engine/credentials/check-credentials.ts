/** Checks credentials that have passed the schema. A message never repeats a value. */
import type { Issue } from '../../system/errors.ts';
import { jsonPointer } from '../../system/json/schema-issues.ts';
import { headerIssue, secretPattern } from '../../system/request/request-rules.ts';
import { baseUrlIssues, type CheckOptions, secretIssues } from '../definitions/check-upstream.ts';
import type { Upstream } from '../definitions/definitions.ts';
import { signingKeyOf } from '../tokens/assertion.ts';
import { isSecret } from './fill-secrets.ts';
import { type Credentials, isOAuth, textsOf } from './schema.ts';

type Terms = Partial<Pick<Upstream, 'allow_private_addresses' | 'idempotency_header'>>;

/** Pointers begin with `/credentials`. @param upstream the upstream that has them, or that their account belongs to */
export function checkCredentials(credentials: Credentials, upstream: Terms, options: CheckOptions): Issue[] {
  const issues = textsOf(credentials).flatMap(([path, text]) => at(path, textIssues(text, options)));
  // The value of a secret is checked when a call uses it.
  const masked = (text: string) =>
    text.replace(secretPattern, (whole, name) => (isSecret(name, options.listed) ? 'x' : whole));
  if (credentials.type === 'header') {
    issues.push(...at(['name'], headerIssues(masked(credentials.name), '', upstream)));
    issues.push(...at(['value'], headerIssues('authorization', credentials.value, {})));
  }
  if (credentials.type === 'bearer')
    issues.push(...at(['token'], headerIssues('authorization', credentials.token, {})));
  if (credentials.type === 'basic' && credentials.username.includes(':')) {
    issues.push(...at(['username'], [{ code: 'invalid', message: 'must not have a colon (RFC 7617)' }]));
  }
  if (isOAuth(credentials)) {
    issues.push(...at(['header'], headerIssues(masked(credentials.header), '', upstream)));
    issues.push(...at(['prefix'], headerIssues('authorization', credentials.prefix ?? '', {})));
    const { token_url } = credentials;
    if (masked(token_url) === token_url) issues.push(...at(['token_url'], tokenUrlIssues(token_url, upstream)));
  }
  if (credentials.type === 'oauth2_jwt_bearer') {
    const { private_key, client_id, client_secret } = credentials;
    const key = masked(private_key) === private_key ? signingKeyOf(private_key) : undefined;
    if (typeof key === 'string') issues.push(...at(['private_key'], [{ code: 'invalid', message: key }]));
    if (client_secret !== undefined && client_id === undefined) {
      issues.push(...at(['client_secret'], [{ code: 'invalid', message: 'needs client_id' }]));
    }
  }
  return issues;
}

function at(path: readonly string[], issues: readonly Issue[]): Issue[] {
  return issues.map((issue) => ({ ...issue, pointer: jsonPointer(['credentials', ...path]) }));
}

function textIssues(text: string, options: CheckOptions): Issue[] {
  if (/\p{Surrogate}/u.test(text)) return [{ code: 'invalid', message: 'must not have lone surrogates' }];
  return secretIssues(text, options);
}

function headerIssues(name: string, value: string, { idempotency_header = null }: Terms): Issue[] {
  const issue = headerIssue(name, value, idempotency_header, new Set());
  return issue === null ? [] : [{ code: 'invalid', message: issue[1] }];
}

function tokenUrlIssues(url: string, { allow_private_addresses = false }: Terms): Issue[] {
  if (/^https?:\/\//i.test(url) && URL.canParse(url)) return baseUrlIssues(url, allow_private_addresses);
  return [{ code: 'invalid', message: 'must be an http or https URL' }];
}
