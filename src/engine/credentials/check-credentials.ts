/** Checks credentials that have passed the schema. A message never repeats a value. */
import type { Fault } from '../../system/errors.ts';
import { jsonPointer } from '../../system/json/schema-faults.ts';
import { headerFault, secretPattern } from '../../system/request/request-rules.ts';
import { baseUrlFaults, type CheckOptions, secretFaults } from '../definitions/check-upstream.ts';
import type { Upstream } from '../definitions/definitions.ts';
import { signingKeyOf } from '../tokens/assertion.ts';
import { isSecret } from './fill-secrets.ts';
import { type Credentials, isOAuth, textsOf } from './schema.ts';

type Terms = Partial<Pick<Upstream, 'allow_private_addresses' | 'idempotency_header'>>;

/** Pointers begin with `/credentials`. @param upstream the upstream that has them, or that their account belongs to */
export function checkCredentials(credentials: Credentials, upstream: Terms, options: CheckOptions): Fault[] {
  const faults = textsOf(credentials).flatMap(([path, text]) => at(path, textFaults(text, options)));
  // The value of a secret is checked when a call uses it.
  const masked = (text: string) =>
    text.replace(secretPattern, (whole, name) => (isSecret(name, options.listed) ? 'x' : whole));
  if (credentials.type === 'header') {
    faults.push(...at(['name'], headerFaults(masked(credentials.name), '', upstream)));
    faults.push(...at(['value'], headerFaults('authorization', credentials.value, {})));
  }
  if (credentials.type === 'bearer')
    faults.push(...at(['token'], headerFaults('authorization', credentials.token, {})));
  if (credentials.type === 'basic' && credentials.username.includes(':')) {
    faults.push(...at(['username'], [{ code: 'invalid', message: 'must not have a colon (RFC 7617)' }]));
  }
  if (isOAuth(credentials)) {
    faults.push(...at(['header'], headerFaults(masked(credentials.header), '', upstream)));
    faults.push(...at(['prefix'], headerFaults('authorization', credentials.prefix ?? '', {})));
    const { token_url } = credentials;
    if (masked(token_url) === token_url) faults.push(...at(['token_url'], tokenUrlFaults(token_url, upstream)));
  }
  if (credentials.type === 'oauth2_jwt_bearer') {
    const { private_key, client_id, client_secret } = credentials;
    const key = masked(private_key) === private_key ? signingKeyOf(private_key) : undefined;
    if (typeof key === 'string') faults.push(...at(['private_key'], [{ code: 'invalid', message: key }]));
    if (client_secret !== undefined && client_id === undefined) {
      faults.push(...at(['client_secret'], [{ code: 'invalid', message: 'needs client_id' }]));
    }
  }
  return faults;
}

function at(path: readonly string[], faults: readonly Fault[]): Fault[] {
  return faults.map((fault) => ({ ...fault, pointer: jsonPointer(['credentials', ...path]) }));
}

function textFaults(text: string, options: CheckOptions): Fault[] {
  if (/\p{Surrogate}/u.test(text)) return [{ code: 'invalid', message: 'must not have lone surrogates' }];
  return secretFaults(text, options);
}

function headerFaults(name: string, value: string, { idempotency_header = null }: Terms): Fault[] {
  const fault = headerFault(name, value, idempotency_header, new Set());
  return fault === null ? [] : [{ code: 'invalid', message: fault[1] }];
}

function tokenUrlFaults(url: string, { allow_private_addresses = false }: Terms): Fault[] {
  if (/^https?:\/\//i.test(url) && URL.canParse(url)) return baseUrlFaults(url, allow_private_addresses);
  return [{ code: 'invalid', message: 'must be an http or https URL' }];
}
