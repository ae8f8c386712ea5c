/**
 * Finds an error in a 2xx response that is not JSON, such as `ERR: 301, No credit left` or `<rsp stat="fail">`.
 * It returns the message, and a rule that the user can add to the upstream, such as "a 2xx that contains `ERR:`". A
 * search for a text can be wrong, so that rule does not fail the job, but holds it for a person's decision.
 *
 * `findTextError` is the entry, and tries three searches:
 * 1. `errorOfPhp`: a fatal error that PHP has printed.
 * 2. `errorAtStart`: free text that begins like an error. Later words do not count, because the text can be a
 * transcript.
 * 3. `errorInValues`: XML, form fields or lines. They are parsed, and `suspect-signs.ts` searches them like JSON for a
 * sign of failure, such as `stat` with the value `fail`.
 */
import { parseJson } from '../../../../system/json/json-pointer.ts';
import { storable } from '../../../../system/storable-text.ts';
import type { Rule } from '../../../model/definitions/rule.ts';
import type { UpstreamAnswer } from '../../../model/jobs/outcome.ts';
import { maxParsedBytes } from '../answers/answer-json.ts';
import { answerText, contentTypeOf } from '../answers/answer-text.ts';
import { findRateLimit, findSpentQuota } from '../errors/says-rate-limit.ts';
import { credentialWords, hasErrorForm, kindOf, textOf } from '../errors/suspect-forms.ts';
import { findPage } from './suspect-page.ts';
import { wordsOfError } from './suspect-rule.ts';
import { findSigns, type Sign } from './suspect-signs.ts';

// cspell:ignore jsonlines unauthori

interface TextError {
  readonly message: string;
  /** The text that the proposed rule searches for, such as `ERR:`. Similar responses have it too. */
  readonly contains: string;
}

/** A longer free text is rather a document. Lines of JSON and XML name their errors, so they may be longer. */
const longestBytes = 2048;
/** Enough for a fault with a stack trace. Longer XML is mostly a list or a feed, and slow to parse. */
const longestXmlBytes = 65_536;
/** The search for errors is recursive. */
const deepestXml = 100;
/** Spares most long XML the parser. */
const xmlErrorWord = /err(?:or)?s?\b|fail|fault>/i;
/** PHP calls every response HTML, unless the script says otherwise. */
const readTypes = /^(?:|text\/(?:plain|html|xml)|application\/[\w.+-]{0,60}(?:xml|json|jsonl|jsonlines|urlencoded))$/i;
/** Most short successes, such as `OK` or an id, have nothing of this. */
const mayHaveError = /[<=:]|err|fail|limit|quota|many|throttled|key|token|auth|credential/i;

/** Error words inside JSON may be data, such as a translated sentence, so they are not searched as free text. */
const jsonStart = /^(?:[{"]|\[\s*[{"])/;
const phpError = /(?:^|<b>|PHP )(?:Fatal|Parse) error(?:<\/b>)?:/m;
/**
 * The rule for a SOAP or XML-RPC fault searches for its end tag, because a success can have the same inner elements.
 */
const faultEnd = /<\/(?:[\w.-]{1,40}:)?fault>/i;
const errorStart = /^(?:error|err|failed)(?:[.!]?$|\s*:|[ #-]{1,2}0*[1-9]\d*)/i;
/** What follows `Error:` in a success, such as `0` or `none`. */
const noError = /^[\s#-]*(?:0+|none|no errors?|ok|false|null)\s*(?:$|[,;(])/im;
const otherRefusal = /^(?:(?:invalid|expired) (?:key|token)|throttled|unauthori[sz]ed)[.!]?$/i;
/**
 * Words such as "rate limit" must begin within this many characters of the line. That leaves room for "Sorry, your".
 */
const maxRefusalOffset = 24;

interface Element {
  readonly name: string;
  readonly members: Map<string, unknown[]>;
  text: string;
}

/**
 * Matches one of: CDATA (group 1), a comment, a tag (2: its slash, 3: its name without a prefix, 4: the rest), other
 * markup, or text (5).
 */
const xmlToken =
  /<!\[CDATA\[(.*?)(?:\]\]>|$)|<!--.*?(?:-->|$)|<(\/?)(?:[\w.-]+:)?([\w.-]+)((?:[\s/][^<>]*)?)>|<[^<>]*>|([^<]+)/gs;
const xmlAttribute = /\s([\w.:-]+)\s*=\s*(["'])(.*?)\2/gs;
/** Attributes such as `xmlns` or `type="array"` are no data. They would make an empty list of errors look filled. */
const aboutXml = /^\s(?:xmlns|\w+:|nil\b|class\b|type=.(?:array|integer|string|boolean)\b)/;

export function findTextError(
  answer: Pick<UpstreamAnswer, 'status' | 'headers' | 'body' | 'uncut'>,
): { readonly message: string; readonly rule: Rule } | null {
  const { status, body, uncut = body } = answer;
  if (status < 200 || status > 299 || body.length === 0) return null;
  const isLong = uncut.length > longestBytes;
  if (isLong && !hasValues(uncut)) return null;
  // `body` is the part of the whole response (`uncut`) that the upstream lets Sluice store. Free text is searched only
  // there, because the message is stored too. Long values are searched whole, as JSON is.
  const text = answerText(isLong ? uncut : body, contentTypeOf(answer)).trim();
  if (!mayHaveError.test(text)) return null;
  const type = contentTypeOf(answer).split(';')[0]!.trim();
  if (!readTypes.test(type)) return null;
  // An HTML page is left to suspect-page.ts, unless it has an error of PHP.
  const ofPhp = isLong ? null : errorOfPhp(text);
  const found = ofPhp ?? (findPage(answer) === null ? (errorAtStart(text) ?? errorInValues(text)) : null);
  if (found === null) return null;
  // The rule also names the content type. Otherwise, it could match the same text as data in the JSON of a success.
  const header = type === '' ? {} : { header: { 'content-type': `${type}*` } };
  return {
    message: found.message,
    rule: { status: '2xx', ...header, contains: storable(found.contains), then: 'hold' },
  };
}

/** Whether a long body is lines of JSON, or XML that may have an error. */
function hasValues(body: Buffer): boolean {
  const start = body.toString('utf8', 0, 64).trimStart();
  if (start.startsWith('{')) return body.length <= maxParsedBytes;
  return start.startsWith('<') && body.length <= longestXmlBytes && xmlErrorWord.test(body.toString('latin1'));
}

function errorOfPhp(text: string): TextError | null {
  const found = jsonStart.test(text) ? null : phpError.exec(text);
  return found && { message: firstLine(text.slice(found.index)).replace(/<\/?b\w?[ /]*>/g, ''), contains: found[0] };
}

function errorAtStart(text: string): TextError | null {
  if (text.startsWith('<') || jsonStart.test(text)) return null;
  const line = firstLine(text);
  const start = errorStart.exec(line)?.[0];
  if (start !== undefined)
    return start.endsWith(':') && noError.test(line.slice(start.length)) ? null : { message: line, contains: start };
  const contains = /(?<=^.{0,80})\bfailed with error/i.exec(line)?.[0] ?? refusalAtStart(line);
  return contains === undefined ? null : { message: line, contains };
}

function refusalAtStart(line: string): string | undefined {
  const limit = /limit|quota|many/i.test(line) ? (findRateLimit(line) ?? findSpentQuota(line)) : null;
  const words = limit?.words ?? (credentialWords.exec(line) ?? otherRefusal.exec(line))?.[0];
  return words !== undefined && line.indexOf(words) <= maxRefusalOffset && line.includes(words) ? words : undefined;
}

function firstLine(text: string): string {
  return text.split(/[\r\n]/, 1)[0]!.trim();
}

function errorInValues(text: string): TextError | null {
  for (const values of valuesOf(text)) {
    const signs = findSigns(values);
    const [sign] = signs;
    if (sign === undefined) continue;
    const message = wordsOfError(signs) ?? `${sign.path.at(-1)} is ${textOf(sign.value) || 'not empty'}`;
    return { message, contains: faultEnd.exec(text)?.[0] ?? asWritten(sign, text) };
  }
  return null;
}

/** One value for each line of JSON, or one for the whole text. */
function valuesOf(text: string): Iterable<unknown> {
  if (text.startsWith('<')) return [xmlValues(text)];
  const lines = text.split(/[\r\n]+/);
  // The lines of an indented document that has broken off are no values, and are slow to refuse.
  const mayFail = (line: string): boolean => line.startsWith('{') && hasErrorForm(line);
  if (text.startsWith('{'))
    return lines
      .values()
      .filter(mayFail)
      .map((line) => parseJson(line));
  const fields = lines.flatMap((line) => {
    if (/^[\w.-]+=/.test(line)) return [...new URLSearchParams(line)];
    const [, name, value] = /^([\w .-]{1,40}):(.*)/.exec(line) ?? [];
    return name === undefined || noError.test(value!) ? [] : [[name.trim(), value!.trim()]];
  });
  return [Object.fromEntries(fields)];
}

/**
 * Reads XML as the JSON that an API would send in its place: `<rsp stat="fail"><err code="1"/></rsp>` becomes
 * `{"stat": "fail", "err": {"code": "1"}}`. It serves only the search for errors, so it checks nothing and expands no entity.
 */
function xmlValues(xml: string): unknown {
  const open: Element[] = [{ name: '', members: new Map(), text: '' }];
  const close = (): void => {
    const element = open.pop()!;
    addMember(open.at(-1)!, element.name, asValue(element));
  };
  for (const [, literal, slash, name, rest = '', text] of xml.matchAll(xmlToken)) {
    if (name === undefined) open.at(-1)!.text += literal ?? text ?? '';
    else if (slash === '') open.push(openElement(name, rest));
    if ((slash === '/' || rest.endsWith('/')) && open.length > 1) close();
    if (open.length > deepestXml) return null;
  }
  while (open.length > 1) close();
  return withoutWrappers(asValue(open[0]!));
}

function openElement(name: string, attributes: string): Element {
  const element = { name, members: new Map(), text: '' };
  for (const [whole, key, , value] of attributes.matchAll(xmlAttribute)) {
    if (!aboutXml.test(whole)) addMember(element, key!, value);
  }
  return element;
}

function addMember({ members }: Element, name: string, value: unknown): void {
  members.getOrInsert(name, []).push(value);
}

function asValue({ name, members, text }: Element): unknown {
  if (members.size === 0) return text.trim();
  const entries = [...members].map(([key, values]) => [key, values.length === 1 ? values[0] : values]);
  return Object.fromEntries(text.trim() === '' ? entries : [...entries, [name, text.trim()]]);
}

/**
 * Removes outer elements that have only one child, such as the root or SOAP's `Envelope` and `Body`, unless they are
 * errors.
 */
function withoutWrappers(value: unknown): unknown {
  const [only, ...others] = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  if (only === undefined || others.length > 0) return value;
  const [name, inner] = only;
  return typeof inner === 'object' && kindOf(name, inner) === null ? withoutWrappers(inner) : value;
}

/**
 * The text that a rule can search for: the sign's name and the first two words of its value, as the body writes them,
 * such as `Status="ERROR`. The name alone is often in a success too.
 */
function asWritten({ path, value }: Sign, text: string): string {
  const outer = String(path.at(-1));
  const [name, inner] = firstTrouble(outer, value) ?? [outer, ''];
  // What can stand between a name and its value in XML, JSON or a form. The bounds keep the text short enough for a
  // rule.
  const between = String.raw`"?(?:\s[^<>]{0,60})?[>=:]\s{0,30}(?:<!\[CDATA\[|\[?["'])?\s{0,10}`;
  const word = /^[\w-]{0,64}/.exec(inner)![0];
  const words = word === '' ? String.raw`[^\s<]` : `${word}(?:[ +][A-Za-z]{1,30})?`;
  const found = new RegExp(name.replace(/\W/g, '.') + between + words).exec(text);
  return found?.[0] ?? (word !== '' && text.includes(word) ? word : outer);
}

/** The name and the text of a value. For an object or a list: of its first member that reads like an error. */
function firstTrouble(name: string, value: unknown): [name: string, text: string] | undefined {
  if (typeof value !== 'object' || value === null) return [name, textOf(value)];
  return Object.entries(value)
    .map(([key, inner]) => firstTrouble(Array.isArray(value) ? name : key, inner))
    .find((found) => found !== undefined && kindOf('error_text', found[1]) !== null);
}
