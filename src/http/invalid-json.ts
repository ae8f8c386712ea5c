/** Says where and why a body stops being JSON. */
import { isUtf8 } from 'node:buffer';
import { ProblemError } from '../system/errors.ts';
import { syntaxIssueIn } from '../system/json/syntax-issue.ts';

export const linesAdvice =
  "Send one item per line with -H 'Content-Type: application/x-ndjson' and --data-binary @FILE, " +
  'because curl -d @FILE removes the line breaks';

/** null: the text is JSON. */
export function invalidJsonProblem(text: string): ProblemError | null {
  if (text === '') return new ProblemError('malformed_json', 'the body is empty');
  const issue = syntaxIssueIn(text);
  if (issue === null) return null;
  const where = `at position ${issue.position} (line ${issue.line}, column ${issue.column})`;
  return new ProblemError('malformed_json', `the body is not valid JSON, ${where}: ${issue.cause}`);
}

/** null: the bytes are UTF-8. */
export function encodingProblem(bytes: Uint8Array): ProblemError | null {
  return isUtf8(bytes) ? null : new ProblemError('malformed_json', `the body ${encodingCause(bytes)}`);
}

/** What is wrong with bytes that are not UTF-8. The caller adds the subject. */
export function encodingCause(bytes: Uint8Array): string {
  const start = Buffer.from(bytes.subarray(0, 2)).toString('hex');
  if (start === '1f8b') return 'is compressed with gzip; send it uncompressed';
  const isWide = /^(?:fffe|feff|00..|..00)$/.test(start); // cspell:ignore fffe feff
  return `is not UTF-8${isWide ? ', but UTF-16' : ''}; save or send it as UTF-8, or give the command line its --encoding`;
}
