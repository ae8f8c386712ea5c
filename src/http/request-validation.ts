/**
 * Checks a request against the route's zod schemas and reports every issue with a JSON pointer. Issues in the body
 * point into the body; issues elsewhere start with /query, /params or /headers.
 */
import type { FastifyInstance, FastifyRequest, FastifySchemaCompiler } from 'fastify';
import { z } from 'zod';
import { ProblemError } from '../system/errors.ts';
import { checkShape, issuesInWords } from '../system/json/schema-issues.ts';

const requestParts: Readonly<Record<string, { prefix: string; words: string }>> = {
  body: { prefix: '', words: 'the body' },
  querystring: { prefix: '/query', words: 'the query parameters' },
  params: { prefix: '/params', words: 'the path' },
  headers: { prefix: '/headers', words: 'the headers' },
};

/** Every part of a request is checked before its handler runs; what is wrong is a 400 `invalid_request`. */
export const requestValidator: FastifySchemaCompiler<unknown> = ({ schema, httpPart = 'body' }) => {
  const { prefix, words } = requestParts[httpPart]!;
  return (input) => {
    const { value, issues } = checkShape(schema as z.ZodType, input, prefix);
    if (issues === undefined) return { value };
    const detail = `${words}: ${issuesInWords(issues)}`;
    return { error: new ProblemError('invalid_request', detail, { errors: issues }) };
  };
};

/**
 * As `requestValidator`, but the body goes to the handler as it came: its schema is there for the OpenAPI document, and the
 * use case checks it with codes of its own.
 */
export const validatorButForBody: FastifySchemaCompiler<unknown> = (part) =>
  part.httpPart === 'body' ? (value) => ({ value }) : requestValidator(part);

const noParameters = z.strictObject({});

/**
 * Query parameters that a route does not list are errors, so each list must be a strict object; one that is not cannot be
 * registered.
 */
export function refuseUnknownParameters(app: FastifyInstance): void {
  app.addHook('onRoute', (route) => {
    if (route.config?.isGateway) return;
    const { querystring = noParameters } = route.schema ?? {};
    if (!(querystring instanceof z.ZodObject) || !(querystring.def.catchall instanceof z.ZodNever)) {
      throw new Error(`${route.method} ${route.url}: its query parameters must be a strict object`);
    }
    route.schema = { ...route.schema, querystring };
  });
}

/** Methods whose bodies the framework reads. */
const mayBringBody: ReadonlySet<unknown> = new Set(['POST', 'PUT', 'PATCH', 'DELETE']);
const nothing = z.strictObject({});
const checkNothing = requestValidator({ schema: nothing, httpPart: 'body', method: '', url: '' });

/**
 * Refuses a body on a route without a body schema, because the client expects that body to have an effect. Allows `{}`,
 * which many clients send by default.
 */
export function refuseUnreadBodies(app: FastifyInstance): void {
  app.addHook('onRoute', (route) => {
    if (route.schema?.body !== undefined || ![route.method].flat().some((method) => mayBringBody.has(method))) return;
    const refuse = async ({ body }: FastifyRequest): Promise<void> => {
      if (body === undefined) return;
      const { error } = checkNothing(body) as { error?: Error };
      if (error !== undefined) throw error;
    };
    route.preValidation = [route.preValidation ?? [], refuse].flat();
  });
}
