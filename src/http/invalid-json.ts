/** Says where and why a body stops being JSON. */
import { ProblemError } from '../system/errors.ts';
import { syntaxIssueIn } from '../system/json/syntax-issue.ts';

export const linesAdvice =
  "Send one item per line with -H 'Content-Type: application/x-ndjson' and --data-binary @FILE, " +
  'because curl -d @FILE removes the line breaks';

/** null: the text is JSON. */
export function invalidJsonProblem(text: string): ProblemError | null {
  const issue = syntaxIssueIn(text);
  if (issue === null) return null;
  const where = `at position ${issue.position} (line ${issue.line}, column ${issue.column})`;
  return new ProblemError('malformed_json', `the body is not valid JSON, ${where}: ${issue.cause}`);
}
