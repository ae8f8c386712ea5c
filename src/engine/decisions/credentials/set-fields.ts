/**
 * Sets fields at the top of an encoded body, for credentials of the type `body`. With the field `token`, the form
 * `a=1` becomes `a=1&token=…`, and `{"token": 0, "a": 1.0}` becomes `{"token": "…", "a": 1.0}`.
 *
 * Invariants:
 * - Each member of a field's name gets the value, because parsers differ in which of several they read.
 * - All other bytes stay.
 * - The content type alone selects the format. If a form were taken for JSON, the secret could end up inside one of
 *   the form's values, and the API could publish it.
 */
import { JsonReader } from '../../../system/json/json-reader.ts';
import { Scanner } from '../../../system/json/json-scanner.ts';
import { encodeParameter } from './secret-forms.ts';

type Texts = Readonly<Record<string, string>>;

/** `unfit` says why the body cannot take fields. */
type Filled = { readonly body: string | Buffer } | { readonly unfit: string };

/** These headers hold only for the bytes as they were given. */
const headersOfBytes = ['content-encoding', 'content-md5', 'content-digest', 'repr-digest', 'digest'];

/** One type, such as `application/vnd.api+json`. Of a list of types, an API may take another. */
const jsonType = /^[^\s,]*\bjson\b[^\s,]*$/;

/** Each repeat of a name gets the whole value, so a body that repeats `token&` could otherwise grow to gigabytes. */
const maxRepeats = 100;
const tooManyRepeats = {
  unfit: `repeats the fields of its credentials more than ${maxRepeats} times. Submit it without these fields`,
};

const unfitAdvice =
  'but credentials of the type "body" cannot go into such a body. Send it as a URL-encoded form or a plain JSON object, or else through an upstream with other credentials';

/** @param headers of the request, names in lower case */
export function setFields(body: string | Buffer, headers: Texts, fields: Texts): Filled {
  const unfit = (problem: string) => ({ unfit: `${problem}, ${unfitAdvice}` });
  const type = headers['content-type']?.split(';')[0]?.trim().toLowerCase() ?? '';
  const isForm = type === 'application/x-www-form-urlencoded';
  // An empty form has no fields yet. Any other empty body is no body.
  if (body.length === 0 && !isForm) return { body };
  const header = headersOfBytes.find((name) => headers[name] && headers[name].toLowerCase() !== 'identity');
  if (header !== undefined) return unfit(`has the header ${header}`);
  if (isForm) return setInForm(Buffer.from(body).toString('latin1'), fields);
  if (!jsonType.test(type)) return unfit(type.startsWith('multipart/') ? 'is multipart' : 'has another content type');
  const json = body.toString();
  const isUtf8 = typeof body === 'string' || body.equals(Buffer.from(json));
  const isObject = isUtf8 && /^\s*\{/.test(json) && new Scanner(json).document() !== null;
  return isObject ? setInObject(json, fields) : unfit('is no JSON object in UTF-8');
}

/** New fields come last, where MediaWiki wants its token. @param form has one character for each byte */
function setInForm(form: string, fields: Texts): Filled {
  let filled = form;
  let repeats = 0;
  for (const [name, value] of Object.entries(fields)) {
    // The pattern matches only this field, so millions of other fields cost no memory.
    const pattern = new RegExp(`(?<=^|&)(${Array.from(Buffer.from(name), bytePattern).join('')})(?![^&=])[^&]*`, 'g');
    const found = [...filled.matchAll(pattern).take(maxRepeats + 2)];
    repeats += found.slice(1).length;
    if (repeats > maxRepeats) return tooManyRepeats;
    if (found.length > 0) filled = filled.replace(pattern, `$1=${encodeParameter(value)}`);
    else filled += `${filled && '&'}${encodeParameter(name)}=${encodeParameter(value)}`;
  }
  return { body: Buffer.from(filled, 'latin1') };
}

/** Matches each way in which a form can write one byte of a name, such as `a` or `%61`. */
function bytePattern(byte: number): string {
  const [character, hex] = [String.fromCharCode(byte), byte.toString(16).padStart(2, '0')];
  if ('+&='.includes(character)) return `(?i:%${hex})`;
  return character === ' ' ? '(?:%20|[ +])' : `(?:(?i:%${hex})|\\x${hex})`;
}

function setInObject(json: string, fields: Texts): Filled {
  const missing = new Map(Object.entries(fields));
  const reader = new JsonReader(json);
  let replaced = '';
  let copiedUntil = 0;
  let repeats = 0;
  reader.eachMember((name) => {
    reader.peek();
    const start = reader.position;
    reader.written();
    if (!Object.hasOwn(fields, name)) return;
    if (!missing.delete(name) && ++repeats > maxRepeats) return;
    replaced += json.slice(copiedUntil, start) + JSON.stringify(fields[name]);
    copiedUntil = reader.position;
  });
  if (repeats > maxRepeats) return tooManyRepeats;
  const closingBrace = reader.position - 1;
  const added = JSON.stringify(Object.fromEntries(missing)).slice(1, -1);
  const comma = added === '' || /^\s*\{\s*\}/.test(json) ? '' : ',';
  return { body: replaced + json.slice(copiedUntil, closingBrace) + comma + added + json.slice(closingBrace) };
}
