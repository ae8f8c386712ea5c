/** The error responses of an operation: one for each status, which lists its problems. */

import type { ProblemCode } from '../../system/errors.ts';
import { problemMediaType, problems } from '../problem-details.ts';

/** @param ranges the descriptions of all other statuses, such as `4XX` */
export function problemResponses(
  codes: Iterable<ProblemCode>,
  ranges: Readonly<Record<string, string>>,
  schema: object,
): object {
  const descriptions = { ...ranges };
  for (const code of codes) {
    const { status, title } = problems[code];
    descriptions[status] = `${status in descriptions ? `${descriptions[status]}. ` : ''}${title} (\`${code}\`)`;
  }
  const content = { [problemMediaType]: { schema } };
  return Object.fromEntries(
    Object.entries(descriptions).map(([status, description]) => [status, { description, content }]),
  );
}
