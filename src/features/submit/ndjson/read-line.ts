/**
 * Parses one line of a stream into an item. Every error, including invalid JSON, rejects only that item. Errors point
 * to `/items/n`, where n counts non-blank lines from 0.
 */

import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { requestFingerprint } from '../../../engine/decisions/items/idempotency.ts';
import { maxNesting, maxValues, type SubmittedItem } from '../../../engine/decisions/items/submission.ts';
import { encodingCause, linesAdvice } from '../../../http/invalid-json.ts';
import type { Issue } from '../../../system/errors.ts';
import { canonicalWithMember } from '../../../system/json/canonical-json.ts';
import { parseJson } from '../../../system/json/json-pointer.ts';
import { JsonReader, writtenMember } from '../../../system/json/json-reader.ts';
import { exceededLimit } from '../../../system/json/json-source.ts';
import { secondValue, syntaxIssueIn } from '../../../system/json/syntax-issue.ts';
import { itemWithoutLabel } from '../../../system/request/item-label.ts';
import { writtenMetadata } from '../item-metadata.ts';
import type { StreamLine } from '../line-chunks.ts';
import { type ItemContext, prototypeIssue, readItem } from '../read-item.ts';
import { countParts } from '../read-submission.ts';
import { withCanonical } from '../written-body.ts';
import { maxLineBytes, type RawLine } from './split-lines.ts';

/** What all lines of a stream share. */
export type LineContext = Omit<ItemContext, 'defaultBody'>;

/** Memory that a line needs in addition to its text, and again for each of its headers, costs and errors. */
const overheadBytes = 256;

/**
 * Lines are compared by their RFC 8785 form, so a client may serialise a line differently when it resumes. Lines that
 * are not JSON are compared by their bytes. A label does not count.
 */
export function readLine(raw: RawLine, index: number, context: LineContext): StreamLine {
  const rejectedLine = (sha256: string, code: string, message: string): StreamLine => {
    const item = rejected({ pointer: `/items/${index}`, code, message });
    return { sha256, bytes: sizeOf(raw, item), item };
  };
  if (raw.kind === 'too_long') {
    const message = `the line is longer than the limit of ${maxLineBytes} bytes (16 MiB)`;
    return rejectedLine(raw.sha256, 'line_too_long', message);
  }
  const { bytes } = raw;
  const asBytes = () => createHash('sha256').update(bytes).digest('hex');
  if (!isUtf8(bytes)) return rejectedLine(asBytes(), 'malformed_json', `the line ${encodingCause(bytes)}`);
  const decoded = bytes.toString('utf8');
  // Skip a leading byte order mark, as RFC 8259 section 8.1 allows.
  const text = index === 0 && decoded.startsWith('\ufeff') ? decoded.slice(1) : decoded;
  const exceeded = exceededLimit(text, { levels: maxNesting, values: maxValues });
  if (exceeded === 'levels')
    return rejectedLine(asBytes(), 'malformed_json', `the line nests deeper than ${maxNesting} levels`);
  if (exceeded !== null) {
    return rejectedLine(asBytes(), 'line_too_long', `the line has more than ${maxValues} arrays, objects and members`);
  }
  const parsed = parseJson(text);
  if (parsed === undefined) {
    const issue = syntaxIssueIn(text);
    const why = issue === null ? '' : `, at position ${issue.position} (column ${issue.column}): ${issue.cause}`;
    const advice = layoutAdvice(text, issue?.cause);
    return rejectedLine(asBytes(), 'malformed_json', `the line is not valid JSON${why}${advice}`);
  }
  const body = withCanonical(writtenMember(new JsonReader(text), 'body', parsed), parsed);
  const metadata = writtenMetadata(text, parsed);
  const losesDigits = [body, metadata].some((written) => written !== undefined && written.rounding !== 'none');
  const compared = itemWithoutLabel({ text, value: parsed });
  const prints = requestFingerprint(compared.text, compared.value, losesDigits, (value) =>
    canonicalWithMember(value, 'body', body?.canonical),
  );
  const forbidden = prototypeIssue(parsed, `/items/${index}`);
  const item = forbidden === null ? readItem(parsed, body, index, context, metadata) : rejected(forbidden);
  return {
    sha256: prints.fingerprint,
    roundedSha256: prints.roundedFingerprint,
    labelledSha256: compared.value === parsed ? undefined : labelledHash(text, losesDigits),
    bytes: sizeOf(raw, item),
    item,
  };
}

/** Keeps only the text, because a value can take twenty times its memory. */
function labelledHash(text: string, losesDigits: boolean): () => string {
  return () => requestFingerprint(text, JSON.parse(text), losesDigits).fingerprint;
}

/** Estimates the memory that a line uses until it is stored. */
function sizeOf(raw: RawLine, item: SubmittedItem): number {
  return overheadBytes * countParts(item) + (raw.kind === 'line' ? raw.bytes.length : 0);
}

/** For a file that does not have one item on each line. */
function layoutAdvice(text: string, cause: string | undefined): string {
  if (text === '[' || text === '{') return '. Write each item on one line, or send {"items": […]} as application/json';
  if (cause !== secondValue) return '';
  return text.includes('\r') ? '. End each line with LF or CR LF, not with CR alone' : `. ${linesAdvice}`;
}

function rejected(issue: Issue): SubmittedItem {
  return { key: null, keySource: null, job: null, issues: [issue] };
}
