/** Lets a client send back in a PUT what a GET has returned. */

import { ProblemError } from '../../system/errors.ts';
import { isObject } from '../../system/json/members.ts';

/**
 * The body without the members that only responses have. Throws ProblemError `invalid_definition` if it names another definition.
 * @param inPath the members that the path has too, with their values there
 */
export function withoutReadOnly(body: unknown, inPath: Record<string, string>, readOnly: ReadonlySet<string>): unknown {
  if (!isObject(body)) return body;
  for (const [member, value] of Object.entries(inPath)) {
    if (!(member in body) || body[member] === value) continue;
    const message = `must be the name in the path, ${JSON.stringify(value)}, or be left out`;
    throw new ProblemError('invalid_definition', `${member} ${message}`, {
      errors: [{ pointer: `/${member}`, code: 'invalid', message }],
    });
  }
  return Object.fromEntries(
    Object.entries(body).filter(([member]) => !Object.hasOwn(inPath, member) && !readOnly.has(member)),
  );
}
