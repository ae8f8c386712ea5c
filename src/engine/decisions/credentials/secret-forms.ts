/**
 * Lists the texts to redact for one credential, because an API's error often repeats only a part of the credential. For
 * the header `Bearer abcd1234`, that is the bare token `abcd1234`. For Basic authentication, it is the base64 text and
 * the decoded password. `redact-secrets.ts` adds the escaped spellings of each text.
 */
import { namedSecret, shortestSecret } from './redact-secrets.ts';

/** The texts for a header's value, such as `Bearer abc`, `Token token="abc"`, `session=abc; user=def` or `id:abc`. */
export function valueForms(value: string): string[] {
  const whole = value.trim();
  const [, scheme = '', rest = whole] = /^([A-Za-z][\w-]*) +(.+)$/.exec(whole) ?? [];
  if (rest.length < shortestSecret) return [whole];
  // Each part loses a leading `name=`, its quotes, and the `=` padding of base64.
  const parts = rest.split(/[\s;,:]+/).map((part) => part.replace(/^[\w.-]+=(?=[^=])/, '').replace(/^"|"$|=+$/g, ''));
  const pair = /^basic$/i.test(scheme) ? Buffer.from(rest, 'base64').toString() : '';
  return [rest, ...parts, ...(pair.includes(':') ? basicForms(pair) : [])];
}

/**
 * The texts for `user:password`. The user name usually stays, because it is often a public id that answers need. But if
 * the password is empty or a placeholder such as `x`, the user name is the API key, and is redacted too.
 */
export function basicForms(pair: string): string[] {
  const at = pair.indexOf(':');
  const password = pair.slice(at + 1);
  const base64 = Buffer.from(pair).toString('base64');
  return [base64, base64.replace(/=+$/, ''), password, ...(isPlaceholder(password) ? [pair, pair.slice(0, at)] : [])];
}

function isPlaceholder(password: string): boolean {
  return password.length < shortestSecret || password === 'api_token' || password === 'x-oauth-basic';
}

/** Some APIs take their key as the user name, beside any password, such as `not-used`. */
const shortestApiKey = 16;

/** The texts for the fields of a JSON object or a form. A user name beside a password stays, as in `basicForms`. */
export function fieldForms(fields: readonly [name: string, value: string][]): string[] {
  const hasPassword = fields.some(([name, value]) => /^password$/i.test(name) && !isPlaceholder(value));
  return fields.flatMap(([name, value]) => {
    const mayBeKey = value.length >= shortestApiKey && !value.includes('@');
    if (hasPassword && !mayBeKey && /^(?:username|email)$/i.test(name)) return [];
    // An API may repeat the whole body as a string, and so escape the JSON spelling a second time.
    const inJson = JSON.stringify(value).slice(1, -1);
    const named = value.length < shortestSecret ? [value, inJson].flatMap((text) => memberForms(name, text)) : [];
    return [inJson, ...named, ...parameterForms(name, value)];
  });
}

/** A member as JSON encoders and Python print it. Empty unless its name suggests a secret. */
function memberForms(name: string, value: string): string[] {
  const inJson = [':', ': ', ' : '].map((colon) => `"${name}"${colon}"${value}"`);
  return [...inJson, `'${name}': '${value}'`].filter((member) => namedSecret.test(member));
}

/**
 * The texts for a query parameter, as a link or a redirect can repeat it, with or without percent-encoding. A value
 * that is too short to be redacted alone is listed with its name, as in `key=abc12`.
 */
export function parameterForms(name: string, value: string): string[] {
  const sent = encodeParameter(value);
  const asForm = new URLSearchParams({ '': value }).toString().slice(1);
  const values = [value, sent, asForm, sent.replace(/%../g, (escaped) => escaped.toLowerCase())];
  return value.length < shortestSecret ? values.map((each) => `${encodeParameter(name)}=${each}`) : values;
}

/** As a URL sends it. */
export function encodeParameter(text: string): string {
  return encodeURIComponent(text).replaceAll("'", '%27');
}
