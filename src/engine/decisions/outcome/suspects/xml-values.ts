/**
 * Reads short XML as the JSON that an API would send in its place: `<rsp stat="fail"><err code="1"/></rsp>` becomes
 * `{"stat": "fail", "err": {"code": "1"}}`. It serves only the search for errors, so it checks nothing and expands no entity.
 */
import { kindOf } from '../errors/suspect-forms.ts';

interface Element {
  readonly name: string;
  readonly members: Map<string, unknown[]>;
  text: string;
}

/**
 * Matches one of: CDATA (group 1), a comment, a tag (2: its slash, 3: its name without a prefix, 4: the rest), other
 * markup, or text (5).
 */
const token = /<!\[CDATA\[(.*?)\]\]>|<!--.*?-->|<(\/?)(?:[\w.-]+:)?([\w.-]+)((?:[\s/][^<>]*)?)>|<[^<>]*>|([^<]+)/gs;
const attribute = /\s([\w.:-]+)\s*=\s*(["'])(.*?)\2/gs;
/** Attributes such as `xmlns` or `type="array"` are no data. They would make an empty list of errors look filled. */
const aboutXml = /^\s(?:xmlns|\w+:|nil\b|class\b|type=.(?:array|integer|string|boolean)\b)/;

export function xmlValues(xml: string): unknown {
  const open: Element[] = [{ name: '', members: new Map(), text: '' }];
  const close = (): void => {
    const element = open.pop()!;
    addMember(open.at(-1)!, element.name, asValue(element));
  };
  for (const [, literal, slash, name, rest = '', text] of xml.matchAll(token)) {
    if (name === undefined) open.at(-1)!.text += literal ?? text ?? '';
    else if (slash === '') open.push(openElement(name, rest));
    if ((slash === '/' || rest.endsWith('/')) && open.length > 1) close();
  }
  while (open.length > 1) close();
  return withoutWrappers(asValue(open[0]!));
}

function openElement(name: string, attributes: string): Element {
  const element = { name, members: new Map(), text: '' };
  for (const [whole, key, , value] of attributes.matchAll(attribute)) {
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
