/** The error for a query parameter that fits its schema, but not the rest of the request. */
import { ProblemError } from '../system/errors.ts';

export function invalidParameter(name: string, message: string): ProblemError {
  return new ProblemError('invalid_request', `the query parameters: ${name} ${message}`, {
    errors: [{ pointer: `/query/${name}`, code: 'invalid', message }],
  });
}
