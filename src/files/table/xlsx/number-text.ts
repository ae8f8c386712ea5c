/**
 * The text of a number in a workbook. It is the value, not its rounded or localised display, with two exceptions in which the
 * format gives the meaning: a date or time becomes ISO 8601, and a code such as `000017` keeps its zeros.
 */
import { format, getFormatDateInfo, getFormatFromId, isDateFormat, isValidFormat } from 'numfmt';
import { tooMany } from '../../size-limits.ts';
import type { Part } from './archive.ts';
import { readXml } from './xml.ts';

export type NumberStyle =
  | { readonly kind: 'plain' | 'date' | 'datetime' | 'time' }
  | { readonly kind: 'code'; readonly pattern: string };

const dayMs = 86_400_000;
/** Excel counts a 29 February 1900, which did not exist. */
const firstTrueDay = 61;
const yearTenThousand = Date.UTC(10_000, 0, 1);
/** As in Excel. */
const maxPatternCharacters = 255;
/** Excel allows 65,490 styles and 250 formats. Some programs write a style for each cell. */
const maxStyles = 1_000_000;
const maxFormats = 65_536;

/** The style for each `s` attribute of a cell. */
export async function readNumberStyles(part: Part | undefined): Promise<(style: number) => NumberStyle> {
  const patterns = new Map<number, string>();
  const formatIds: number[] = [];
  if (part !== undefined) {
    await readXml(part, {
      open(name, { numFmtId = '0', formatCode = '' }, parents) {
        if (name === 'numFmt' && parents.at(-1) === 'numFmts') patterns.set(Number(numFmtId), formatCode);
        if (name === 'xf' && parents.at(-1) === 'cellXfs') formatIds.push(Number(numFmtId));
        if (patterns.size > maxFormats) throw tooMany('the workbook', maxFormats, 'number formats');
        if (formatIds.length > maxStyles) throw tooMany('the workbook', maxStyles, 'styles');
      },
    });
  }
  const styles = new Map<number, NumberStyle>();
  return (style) => {
    const id = formatIds[style] ?? 0;
    if (!styles.has(id)) styles.set(id, styleOf(patterns.get(id) ?? (id <= 58 ? getFormatFromId(id) : 'General')));
    return styles.get(id)!;
  };
}

function styleOf(pattern: string): NumberStyle {
  if (pattern.length > maxPatternCharacters || !isValidFormat(pattern)) return { kind: 'plain' };
  if (isDateFormat(pattern)) {
    const { year, month, day, hours, minutes, seconds } = getFormatDateInfo(pattern);
    if (!(year || month || day)) return { kind: 'time' };
    return { kind: hours || minutes || seconds ? 'datetime' : 'date' };
  }
  const signs = pattern.replace(/"[^"]*"|\\.|\[[^\]]*\]/g, '').split(';')[0]!;
  return /^[^.,%/Ee]*$/.test(signs) && /0.*[0#]/.test(signs) ? { kind: 'code', pattern } : { kind: 'plain' };
}

/** undefined: the number is shown as a number. */
export function styledText(value: number, style: NumberStyle, isFrom1904: boolean): string | undefined {
  if (style.kind === 'plain' || value < 0) return undefined;
  if (style.kind === 'code') return Number.isSafeInteger(value) ? format(style.pattern, value).trim() : undefined;
  const epoch = isFrom1904 ? Date.UTC(1904, 0, 1) : Date.UTC(1899, 11, value < firstTrueDay ? 31 : 30);
  const ms = Math.round(value * dayMs);
  if (epoch + ms >= yearTenThousand) return undefined;
  const iso = new Date(epoch + ms).toISOString().replace(/(\.000)?Z$/, '');
  // A duration has more than 24 hours.
  if (style.kind === 'time') return String(Math.floor(ms / 3_600_000)).padStart(2, '0') + iso.slice(13);
  return style.kind === 'date' && ms % dayMs === 0 ? iso.slice(0, 10) : iso;
}

/** Without an exponent, and with the 15 digits that a spreadsheet shows: 0.30000000000000004 is 0.3. Stored integers stay whole. */
export function decimalText(stored: string, value: number): string {
  if (/^-?[1-9]\d*$/.test(stored)) return stored;
  const text = String(Number.isInteger(value) ? value : Number(value.toPrecision(15)));
  const [, sign, first, rest = '', exponent] = /^(-?)(\d)(?:\.(\d+))?e(.+)$/.exec(text) ?? [];
  if (exponent === undefined) return text;
  const [digits, shift] = [first + rest, Number(exponent)];
  return sign + (shift < 0 ? `0.${'0'.repeat(-shift - 1)}${digits}` : digits.padEnd(shift + 1, '0'));
}
