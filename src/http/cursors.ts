/** The parameter `cursor` and the member `next_cursor` of lists. A cursor belongs to one tenant and one list. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { z } from 'zod';
import { ProblemError } from '../system/errors.ts';
import type { Cursors } from './cursor-seal.ts';
import { invalidParameter } from './invalid-parameter.ts';

declare module 'fastify' {
  interface FastifyRequest {
    /** The position to continue from; undefined: the request has no cursor. Throws a ProblemError for a wrong one. */
    openCursor<T extends z.ZodType>(schema: T, inBody?: string): Promise<z.output<T> | undefined>;
    /** The `next_cursor` for a position; null: there is no next page. */
    sealCursor(position: unknown): Promise<string | null>;
  }
}

/** Must be called before the routes are registered. */
export function addCursors(app: FastifyInstance, cursors: Cursors): void {
  app.decorateRequest('openCursor', async function <
    T extends z.ZodType,
  >(this: FastifyRequest, schema: T, inBody?: string) {
    const { cursor = inBody } = this.query as { cursor?: string };
    if (cursor === undefined) return undefined;
    const { success, data } = schema.safeParse(await cursors.open(listOf(this), cursor));
    if (success) return data;
    if (inBody === undefined) throw invalidParameter('cursor', 'is not a cursor from this list');
    const message = 'is not from a request with the same path, filter and dry_run';
    throw new ProblemError('invalid_request', `the cursor ${message}`, {
      errors: [{ pointer: '/cursor', code: 'invalid', message }],
    });
  });
  app.decorateRequest('sealCursor', async function (this: FastifyRequest, position: unknown) {
    return position === null ? null : cursors.seal(listOf(this), position);
  });
}

function listOf({ principal, routeOptions }: FastifyRequest): string {
  return `${routeOptions.url} ${principal.tenant}`;
}
