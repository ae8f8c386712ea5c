/** Reads bodies that are JSON. Checks the encoding and the limits before it parses. Accepts an empty body, because many clients always send a content type. */

import type { FastifyInstance } from 'fastify';
import { encodingProblem, invalidJsonProblem } from './invalid-json.ts';
import { bodyLimits, limitProblem } from './json-limits.ts';

/** Applies to the routes of `scope`. */
export function addJsonParser(scope: FastifyInstance, mediaType: string): void {
  const parse = scope.getDefaultJsonParser('error', 'error');
  scope.removeContentTypeParser(mediaType);
  scope.addContentTypeParser(mediaType, { parseAs: 'buffer' }, (request, bytes: Buffer, done) => {
    const body = bytes.toString();
    const problem = encodingProblem(bytes) ?? limitProblem(body, bodyLimits);
    if (problem !== null) done(problem);
    else if (body.length === 0) done(null, undefined);
    else {
      parse(request, body, (error, value) => {
        // The parser skips a byte order mark. It also refuses valid JSON that has a member named __proto__.
        done(error && (invalidJsonProblem(body.replace(/^\ufeff/, '')) ?? error), value);
      });
    }
  });
}
