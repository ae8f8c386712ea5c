/** Gives the added columns a width at which people can read them. The other columns keep theirs. */
import { attributeOf, emptyElementPattern, prefixOf, tagPattern, withAttribute } from './edit-xml.ts';

/** In characters. */
const [minWidth, maxWidth] = [14, 50];
/** For the button of a filter. */
const margin = 4;

/**
 * @param xml the start of a sheet, at least up to `sheetData`
 * @param lengths of the longest known text in each added column
 */
export function withWidths(xml: string, firstColumn: number, lengths: readonly number[]): string {
  const data = tagPattern('sheetData').exec(xml);
  if (data === null || lengths.length === 0) return xml;
  const [prefix, head] = [prefixOf(data[0]), xml.slice(0, data.index)];
  // `min` and `max` count from 1. An element can span the added columns, often up to the end of the sheet.
  const [first, last] = [firstColumn + 1, firstColumn + lengths.length];
  const spans = [...head.matchAll(emptyElementPattern('col'))].map(([tag]) => ({
    tag,
    min: Number(attributeOf(tag, 'min')),
    max: Number(attributeOf(tag, 'max')),
  }));
  const before = spans
    .filter(({ min }) => min < first)
    .map(({ tag, max }) => withAttribute(tag, 'max', Math.min(max, first - 1)));
  const after = spans
    .filter(({ max }) => max > last)
    .map(({ tag, min }) => withAttribute(tag, 'min', Math.max(min, last + 1)));
  const added = lengths.map((length, at) => {
    const number = first + at;
    const given = spans.find(({ min, max }) => min <= number && number <= max)?.tag ?? '';
    const width = Math.max(minWidth, Math.min(maxWidth, length + margin), Number(attributeOf(given, 'width')) || 0);
    const style = Number(attributeOf(given, 'style')) || 0;
    return `<${prefix}col min="${number}" max="${number}" width="${width}"${style === 0 ? '' : ` style="${style}"`} customWidth="1"/>`;
  });
  // `cols` is the last element before `sheetData`.
  const start = tagPattern('cols').exec(head)?.index ?? head.length;
  return `${head.slice(0, start)}<${prefix}cols>${[...before, ...added, ...after].join('')}</${prefix}cols>${xml.slice(data.index)}`;
}
