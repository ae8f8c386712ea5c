/** Says where a body stops being JSON. The message of the parser may quote a secret, and often has no position. */
import { ProblemError } from '../system/errors.ts';
import { syntaxErrorIn } from '../system/json/json-spans.ts';

/** null: the text is JSON. */
export function invalidJsonProblem(text: string): ProblemError | null {
  const position = syntaxErrorIn(text);
  if (position === null) return null;
  let [line, lineStart] = [1, 0];
  for (let end = text.indexOf('\n'); end !== -1 && end < position; end = text.indexOf('\n', lineStart)) {
    line += 1;
    lineStart = end + 1;
  }
  const where = `at position ${position} (line ${line}, column ${position - lineStart + 1})`;
  return new ProblemError('malformed_json', `the body is not valid JSON, ${where}`);
}
