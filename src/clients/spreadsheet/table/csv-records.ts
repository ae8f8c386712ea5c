/** Splits CSV text into records with Papa Parse. Each record keeps its own text and line end, so that it can be written again. */

import Papa from 'papaparse';
import { FileError } from '../../../system/text-file/file-error.ts';
import { option, type Sentence, sentence, wording } from '../../../system/text-file/sentence.ts';
import { maxColumns, maxEmptyLines, maxRowCharacters, tooLong } from '../../../system/text-file/size-limits.ts';
import type { Row, TableOptions } from './table.ts';

export interface CsvRecord extends Row {
  /** As in the file, without the line end. */
  readonly text: string;
  /** Empty in a last line that has none. */
  readonly lineEnd: string;
  /** What is wrong with its quotes. */
  readonly issue: Sentence | undefined;
}

type Parsed = Papa.ParseResult<string[]>;

const quoteAdvice = sentence`Put the whole cell in quotes and double each quote within it, or name the separator with ${option('--delimiter')}.${wording(' If the file never quotes its cells, add --quotes text.', '')}`;

/** @param firstNumber 0 if the first line is Excel's `sep=`, which a spreadsheet does not show */
export async function* csvRecords(
  chunks: AsyncIterable<string> | Iterable<string>,
  delimiter: string,
  firstNumber = 1,
  quotes?: TableOptions['quotes'],
): AsyncGenerator<CsvRecord> {
  let number = firstNumber;
  let buffer = '';
  let unfinished = 0;
  let emptyLines = 0;
  const rowTooLong = () => tooLong(`row ${number}`, maxRowCharacters, ' Check its line end and its quotes.');

  /** Yields the whole records in `buffer`, and leaves the unfinished rest there. */
  function* finished(isLast: boolean): Generator<CsvRecord> {
    let from = 0;
    // Papa Parse takes one kind of line end, but a file can mix them. So each CR becomes an LF, which keeps all
    // offsets. A CRLF then gives an extra empty record, which the next line skips.
    for (const { data, errors, meta } of parse(buffer.replaceAll('\r', '\n'), delimiter, isLast, quotes)) {
      if (meta.cursor <= from) continue;
      const end = '\r\n'.includes(buffer[meta.cursor - 1]!) ? meta.cursor - 1 : meta.cursor;
      const lineEnd = buffer.startsWith('\r\n', end) ? '\r\n' : buffer.slice(end, meta.cursor);
      // The next chunk may begin with the LF of this CRLF.
      if (!isLast && lineEnd === '\r' && meta.cursor === buffer.length) break;
      const text = buffer.slice(from, end);
      if (text.length > maxRowCharacters) throw rowTooLong();
      // A CR inside a quoted cell was replaced too, so that record is parsed again from its true text.
      const cells = text.includes('\r') ? splitRecord(text, delimiter).cells : data[0]!;
      emptyLines = text === '' ? emptyLines + 1 : 0;
      if (emptyLines > maxEmptyLines)
        throw new FileError(`row ${number}: more than the limit of ${maxEmptyLines} lines in a row are empty.`);
      yield { number: number++, cells, text, lineEnd, issue: issueOf(errors[0], cells, text) };
      from = end + lineEnd.length;
    }
    buffer = buffer.slice(from);
    unfinished = buffer.length;
  }

  for await (const chunk of chunks) {
    buffer += chunk;
    // Parsing a long record again for each chunk would take quadratic time.
    if (buffer.length < Math.min(2 * unfinished, maxRowCharacters)) continue;
    yield* finished(false);
    if (unfinished > maxRowCharacters + 1) throw rowTooLong();
  }
  yield* finished(true);
}

/** @param text one record without its line end */
export function splitRecord(text: string, delimiter: string): Pick<CsvRecord, 'cells' | 'issue'> {
  const { data, errors } = parse(text, delimiter, true)[0]!;
  return { cells: data[0]!, issue: issueOf(errors[0], data[0]!, text) };
}

function parse(text: string, delimiter: string, isLast: boolean, quotes?: TableOptions['quotes']): Parsed[] {
  const results: Parsed[] = [];
  const step = (result: unknown) => results.push(result as Parsed);
  // The fast mode ignores quotes.
  new Papa.Parser({ delimiter, newline: '\n', step, ...(quotes === 'text' && { fastMode: true }) }).parse(
    text,
    0,
    !isLast,
  );
  return results;
}

function issueOf(error: Papa.ParseError | undefined, cells: readonly string[], text: string): Sentence | undefined {
  // At the end of a cell, as in `"C:\",`, the backslash is text.
  if (error !== undefined && /\\"[^,;\t|\r\n]/.test(text)) {
    return 'has a backslash before a quote, as MySQL writes it, but CSV doubles a quote. Replace each \\" within a cell with "".';
  }
  if (error?.code === 'MissingQuotes') return sentence`opens a quote that is never closed. ${quoteAdvice}`;
  if (error !== undefined) return sentence`has a stray quote, or a quote that is not closed. ${quoteAdvice}`;
  return cells.length > maxColumns ? `has more than the limit of ${maxColumns} cells.` : undefined;
}
