/**
 * Some APIs take their key in the path, as in the `base_url` `https://api.example.com/bot${BOT_TOKEN}`. This file finds
 * such secrets, fills them in for a call, and recognises the path in a response where they are redacted.
 *
 * Only a `${NAME}` that SLUICE_SECRETS lists is a secret here. Any other `${` is plain text and causes a warning,
 * because release 1.0.0 has stored and sent such addresses.
 */
import { secretPattern } from '../../../system/request/request-rules.ts';
import { expandSecrets, type NotSent, type ReadSecret, secretsIn } from './fill-secrets.ts';
import { encodeParameter } from './secret-forms.ts';

/** @param allowed the names in SLUICE_SECRETS; undefined: every name counts */
export function pathSecretsIn(baseUrl: string, allowed?: ReadonlySet<string>): string[] {
  return secretsIn(partsOf(baseUrl).path, allowed && [...allowed]);
}

/**
 * Fills the secrets into the path. A value keeps its slashes, but `?` and `#` are escaped, so it cannot end the path.
 * @param secrets receives each spelling of the values that must be redacted in the response
 */
export function fillPathSecrets(
  baseUrl: string,
  readSecret: ReadSecret,
  allowed: ReadonlySet<string>,
  secrets: string[],
): string | NotSent {
  const readEncoded = (name: string) => {
    const value = readSecret(name);
    if (value === undefined) return undefined;
    const encoded = encodeURI(value).replace(/[?#]/g, encodeURIComponent);
    secrets.push(value, encodeParameter(value));
    // The value can be sent in yet another form, because `URL` resolves `..`, and `base_url` loses a final slash.
    if (value.includes('/')) secrets.push(new URL(`http://host/${encoded}`).pathname.replace(/^\/+|\/+$/g, ''));
    return encoded;
  };
  const { origin, path, query } = partsOf(baseUrl);
  const filled = expandSecrets(path, readEncoded, secrets, [...allowed]);
  return typeof filled === 'string' ? `${origin}${filled}${query}` : filled;
}

/** Whether `base_url` has a `${` that begins no secret. @param allowed empty for an account */
export function hasPlainReference(baseUrl: string, allowed: ReadonlySet<string>): boolean {
  const { origin, path, query } = partsOf(baseUrl);
  const rest = path.replace(secretPattern, (whole, name: string) => (allowed.has(name) ? '' : whole));
  return `${origin}${rest}${query}`.includes('${');
}

/**
 * Matches the path of `base_url` at the start of a path in a response, where its secrets have become asterisks.
 * @param basePath as `URL` escapes it, without a slash at the end
 * @param longestPlain any text of up to this length also counts as a secret, because a short one is not redacted
 */
export function redactedPathPattern(basePath: string, longestPlain?: number): RegExp {
  const texts = basePath.split(/\$%7B\w+%7D/).map(RegExp.escape);
  const secret = longestPlain === undefined ? '\\*+' : `(?:\\*+|[^/]{0,${longestPlain}})`;
  return new RegExp(`^${texts.join(secret)}(?=/|$)`);
}

/**
 * Splits the URL by hand, because `URL` would escape the braces of `${NAME}`. Like `URL`, the pattern reads a backslash
 * as a slash, and skips all slashes before the host.
 */
function partsOf(baseUrl: string) {
  const [, origin = '', path = '', query = ''] = /^([^:]*:[/\\]*[^/\\?#]*)([^?#]*)(.*)$/s.exec(baseUrl) ?? [];
  return { origin, path, query };
}
