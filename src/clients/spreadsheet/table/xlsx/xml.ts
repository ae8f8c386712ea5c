/** Reads the XML parts of a workbook with saxes. Programs choose their own namespace prefixes, so only local names count. */
import { SaxesParser } from 'saxes';
import { decoderFor } from '../../../../system/text-file/encodings.ts';
import { maxRowCharacters, tooLong, tooMany } from '../../../../system/text-file/size-limits.ts';
import { checkExpansion } from '../../expansion.ts';
import { damaged, type Part, packedBytesOf } from './archive.ts';

export type Attributes = Readonly<Record<string, string | undefined>>;

export interface XmlHandlers {
  /**
   * @param parents the local names of the open elements, the innermost last
   * @param end the offset after the opening tag, in characters
   */
  open(name: string, attributes: Attributes, parents: readonly string[], end: number): void;
  /** @param end the offset after the closing tag, in characters */
  close?(name: string, end: number): void;
  text?(text: string, parents: readonly string[]): void;
}

/** Workbooks nest about ten elements. */
const maxDepth = 100;
/** The root of a part declares a few dozen namespaces. */
const maxAttributes = 1_000;

/** Yields each piece of text after the handlers have seen it. */
export async function* scanXml(part: Part, handlers: XmlHandlers): AsyncGenerator<string> {
  const parser = new SaxesParser();
  const parents: string[] = [];
  let [length, lastTagEnd, nodes, attributeCount] = [0, 0, 0, 0];
  parser.on('attribute', () => {
    if (++attributeCount > maxAttributes) throw tooMany(`an element in ${part.name}`, maxAttributes, 'attributes');
  });
  parser.on('opentag', ({ name, attributes }) => {
    const local = localName(name);
    lastTagEnd = parser.position;
    nodes += 1 + attributeCount;
    attributeCount = 0;
    handlers.open(local, attributes, parents, lastTagEnd);
    if (parents.push(local) > maxDepth) throw tooMany(part.name, maxDepth, 'levels of XML');
  });
  parser.on('closetag', () => {
    const local = parents.pop()!;
    handlers.close?.(local, parser.position);
  });
  for (const event of ['text', 'cdata'] as const) parser.on(event, (text) => handlers.text?.(text, parents));
  const decode = decoderFor('utf-8');
  try {
    for await (const piece of part.read()) {
      const text = decode(piece);
      parser.write(text);
      length += text.length;
      if (length - lastTagEnd > maxRowCharacters) throw tooLong(`a text in ${part.name}`, maxRowCharacters);
      checkExpansion('XML elements and attributes', nodes, packedBytesOf(part, length));
      yield text;
    }
    parser.close();
  } catch (error) {
    throw damaged(error);
  }
}

export async function readXml(part: Part, handlers: XmlHandlers): Promise<void> {
  for await (const _ of scanXml(part, handlers));
}

export function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1);
}

export function isTrue(attribute: string | undefined): boolean {
  return attribute === '1' || attribute === 'true';
}

/** Whether text belongs to a string. `rPh` holds a reading aid for Japanese, which the cell does not show. */
export function isStringText(parents: readonly string[]): boolean {
  return parents.at(-1) === 't' && parents.at(-2) !== 'rPh';
}

/** A workbook writes a character that XML lacks as `_x000D_` (ECMA-376, ST_Xstring). */
export function unescaped(text: string): string {
  return text.replace(/_x([\da-fA-F]{4})_/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

export function escaped(text: string): string {
  return text
    .replace(
      /_(?=x[\da-fA-F]{4})|[^\t\n -\ufffd]/g,
      (unit) => `_x${unit.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}_`,
    )
    .replace(/[&<>]/g, (sign) => `&#${sign.charCodeAt(0)};`);
}
