/** The error responses of an operation: one for each status, which lists its problems. */

import type { ProblemCode } from '../../system/errors.ts';
import { problems } from '../problem-details.ts';

/** @param others describes all other statuses. They are `default`, because some generators cannot read a range such as `4XX`. */
export function problemResponses(codes: Iterable<ProblemCode>, others: string, content: object): object {
  const descriptions: Record<string, string> = { default: others };
  for (const code of codes) {
    const { status, title } = problems[code];
    descriptions[status] = `${status in descriptions ? `${descriptions[status]}. ` : ''}${title} (\`${code}\`)`;
  }
  return Object.fromEntries(
    Object.entries(descriptions).map(([status, description]) => [status, { description, content }]),
  );
}
