/** Reads bodies that are JSON. Checks the limits before it parses. Accepts an empty body, because many clients always send a content type. */

import type { FastifyInstance } from 'fastify';
import { invalidJsonProblem } from './invalid-json.ts';
import { bodyLimits, limitProblem } from './json-limits.ts';

/** Applies to the routes of `scope`. */
export function addJsonParser(scope: FastifyInstance, mediaType: string): void {
  const parse = scope.getDefaultJsonParser('error', 'error');
  scope.removeContentTypeParser(mediaType);
  scope.addContentTypeParser(mediaType, { parseAs: 'string' }, (request, body, done) => {
    const problem = limitProblem(body as string, bodyLimits);
    if (problem !== null) done(problem);
    else if (body.length === 0) done(null, undefined);
    else {
      parse(request, body as string, (error, value) => {
        // The parser skips a byte order mark. It also refuses valid JSON that has a member named __proto__.
        done(error && (invalidJsonProblem((body as string).replace(/^\ufeff/, '')) ?? error), value);
      });
    }
  });
}
