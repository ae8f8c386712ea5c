/**
 * The member `credentials` of an upstream or an account. It is write-only, so it is taken out before the rest of the definition
 * is parsed, compared or stored. If it is omitted, the stored credentials stay. null removes them.
 */
import type { Issue } from '../../../system/errors.ts';
import { isObject } from '../../../system/json/members.ts';
import { checkShape } from '../../../system/json/schema-issues.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';
import { type Credentials, credentialsSchema } from '../credentials/schema.ts';
import { checkCredentials } from './check-credentials.ts';
import type { CheckOptions } from './check-upstream.ts';

/** undefined: keep the stored ones. null: remove them. */
export type GivenCredentials = Credentials | null | undefined;

export const aboutGivenCredentials =
  'Stored encrypted, and never returned. Omit the member to keep the stored credentials; null removes them';
export const givenSchema = credentialsSchema.nullable().optional().describe(aboutGivenCredentials);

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
