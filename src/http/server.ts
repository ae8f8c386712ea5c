/** The Fastify instance, without a route: its limits, how it parses and validates, and how it reports errors. */
import { randomUUID } from 'node:crypto';
import Fastify, { type FastifyBaseLogger, type FastifyInstance, type FastifyRequest, LogController } from 'fastify';
import type { z } from 'zod';
import type { Clock } from '../system/clock.ts';
import { type Issue, ProblemError } from '../system/errors.ts';
import type { Logger } from '../system/logger.ts';
import { refuseUnknownRoutes } from './allowed-methods.ts';
import { createErrorHandler } from './error-handler.ts';
import { addJsonParser } from './json-parser.ts';
import { requestValidator } from './request-validation.ts';
import { answerSerializer } from './response-serializer.ts';
import { answerClientError, timeLimits } from './slow-clients.ts';

// Zod validates every route, so each handler gets its types from the route's schemas.
declare module 'fastify/types/type-provider.js' {
  interface FastifyTypeProviderDefault {
    readonly validator: this['schema'] extends z.core.$ZodType ? z.output<this['schema']> : unknown;
    readonly serializer: this['validator'];
  }
}

/** The largest body of a request, in bytes, unless its route says otherwise: 1 MiB. */
const bodyLimitBytes = 1_048_576;
/** A key of 255 code points, percent-encoded, is 3,060 characters. */
const longestParameter = 4_096;
/** Above the idle time of the usual load balancers (60 s), so that they close first and never meet a closed socket. */
const keepAliveMs = 72_000;

export function createServer(logger: Logger, clock: Clock, rewriteUrl: (raw: FastifyRequest['raw']) => string) {
  const handleError = createErrorHandler({ logger, clock });
  const app: FastifyInstance = Fastify({
    loggerInstance: logger as FastifyBaseLogger,
    // request-log.ts logs requests instead, because Fastify's line contains headers and addresses.
    logController: new LogController({ disableRequestLogging: true }),
    genReqId: () => randomUUID(),
    bodyLimit: bodyLimitBytes,
    keepAliveTimeout: keepAliveMs,
    ...timeLimits,
    return503OnClosing: false,
    routerOptions: { maxParamLength: longestParameter },
    rewriteUrl,
    // With `setValidatorCompiler`, Fastify would load ajv all the same.
    schemaController: {
      compilersFactory: { buildValidator: () => requestValidator, buildSerializer: () => answerSerializer } as never,
    },
    frameworkErrors: (error, request, reply) => void handleError(error, request, reply),
    clientErrorHandler: answerClientError,
  });
  app.setErrorHandler(handleError);
  // Bodies are JSON or nothing: a form that another site submits is never read.
  app.removeContentTypeParser('text/plain');
  addJsonParser(app, 'application/json');
  refuseUnknownRoutes(app);
  return app;
}

/** While connections drain, a request that comes on one of them is answered at once, and the connection ends. */
export function refuseWhenClosing(app: FastifyInstance): () => Issue[] {
  let closing = false;
  app.addHook('preClose', async () => {
    closing = true;
  });
  app.addHook('onRequest', async () => {
    if (!closing) return;
    throw new ProblemError('shutting_down', 'this process is shutting down; try again', { retryAfterSeconds: 1 });
  });
  return () => (closing ? [{ code: 'shutting_down', message: 'the process is shutting down' }] : []);
}
