/**
 * Puts the HTTP side together: framework, checks, errors, log line, OpenAPI, routes. No route may be registered without a
 * scope (auth.ts) or with query parameters that are not listed (request-validation.ts).
 */
import { randomUUID } from 'node:crypto';
import Fastify, { type FastifyBaseLogger, type FastifyInstance, LogController } from 'fastify';
import type { Database } from './db/database.ts';
import type { WorkHints } from './db/notices.ts';
import type { Vault } from './engine/decisions/credentials/vault.ts';
import { accessPlugin, createIdentify } from './features/access/plugin.ts';
import { accountsPlugin } from './features/accounts/plugin.ts';
import { answersPlugin } from './features/answers/plugin.ts';
import { batchFilesPlugin } from './features/batch-files/plugin.ts';
import { batchesPlugin } from './features/batches/plugin.ts';
import { callsPlugin } from './features/calls/plugin.ts';
import { definitionsPlugin } from './features/definitions/plugin.ts';
import { failuresPlugin } from './features/failures/plugin.ts';
import type { LiveSide } from './features/gateway/live-call.ts';
import { createPlaceReader, gatewayPlugin, urlForRouter } from './features/gateway/plugin.ts';
import { historyPlugin } from './features/history/plugin.ts';
import { jobsPlugin } from './features/jobs/plugin.ts';
import type { MetricsDependencies } from './features/overview/metrics-route.ts';
import { healthPlugin, overviewPlugin, watchCures } from './features/overview/plugin.ts';
import { pagesPlugin } from './features/pages/plugin.ts';
import { rateWindowsPlugin } from './features/rate-windows/plugin.ts';
import { receiptsPlugin } from './features/receipts/plugin.ts';
import { resultsPlugin } from './features/results/plugin.ts';
import type { PollDependencies } from './features/results/polls.ts';
import { runsPlugin } from './features/runs/plugin.ts';
import { ReadingThreads, submitPlugin } from './features/submit/plugin.ts';
import { watchMethods } from './http/allowed-methods.ts';
import { addAuth } from './http/auth.ts';
import { addBodyMemory } from './http/body-memory.ts';
import { refuseOtherCharsets } from './http/charset.ts';
import { Cursors } from './http/cursor-seal.ts';
import { addCursors } from './http/cursors.ts';
import { createErrorHandler } from './http/error-handler.ts';
import { addIntakeLimit } from './http/intake-limit.ts';
import { addJsonParser } from './http/json-parser.ts';
import { addLoadShedding, type LoadLimits } from './http/load-shedding.ts';
import { addReadShares, type ReadLimits } from './http/read-shares.ts';
import { addRequestLog } from './http/request-log.ts';
import { refuseUnknownParameters, refuseUnreadBodies, requestValidator } from './http/request-validation.ts';
import { answerSerializer } from './http/response-serializer.ts';
import { addBodyPace, answerClientError, type BodyPace, timeLimits } from './http/slow-clients.ts';
import type { Clock } from './system/clock.ts';
import { type Issue, ProblemError } from './system/errors.ts';
import type { Logger } from './system/logger.ts';
import type { MemoryBudget } from './system/memory-budget.ts';

/** The largest body of a request, in bytes, unless its route says otherwise: 1 MiB. */
const bodyLimitBytes = 1_048_576;
/** A key of 255 code points, percent-encoded, is 3,060 characters. */
const longestParameter = 4_096;
/** Above the idle time of the usual load balancers (60 s), so that they close first and never meet a closed socket. */
const keepAliveMs = 72_000;

export interface AppDependencies extends WorkHints, MetricsDependencies, PollDependencies {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly database: Database;
  /** The bootstrap key with all scopes; undefined: requests need no key. */
  readonly adminKey: string | undefined;
  /** For bodies in flight. */
  readonly memory: MemoryBudget;
  /** Environment variables that headers of upstreams may use. */
  readonly secrets: ReadonlySet<string>;
  /** Seals credentials; undefined: there is no key. */
  readonly vault?: Vault | undefined;
  /** Whether callbacks can be signed. */
  readonly signsCallbacks?: boolean;
  /** How long a key is kept after its job's end, in days. */
  readonly keyRetentionDays: number;
  /** Why this process should get no traffic apart from the database: claims have stopped. Empty: nothing. */
  readonly readiness: () => readonly Issue[];
  /** Most submissions a minute of one key or address; undefined: any number. */
  readonly intakePerMinute?: number | undefined;
  /** The load above which expensive requests are refused. undefined: never. */
  readonly loadLimits?: LoadLimits | undefined;
  /** When a body that comes too slowly is given up. */
  readonly bodyPace?: BodyPace;
  /** Changes to the share that a tenant's reads get. */
  readonly readLimits?: Partial<ReadLimits>;
  /** Makes live calls; undefined: this process lacks a role. */
  readonly live?: LiveSide | undefined;
  /** This process runs no API: it shows its health and its metrics, and refuses live calls. */
  readonly healthOnly?: boolean;
  /** Collects the routes for the OpenAPI document (scripts/openapi). */
  readonly describeRoutes?: (app: FastifyInstance) => void;
}

/** Ready to `listen` or `inject`; touches no dependency before the first request. */
export function buildApp(deps: AppDependencies): FastifyInstance {
  const { logger, clock } = deps;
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
    rewriteUrl: urlForRouter,
    frameworkErrors: (error, request, reply) => void handleError(error, request, reply),
    clientErrorHandler: answerClientError,
  });
  app.setValidatorCompiler(requestValidator);
  app.setSerializerCompiler(answerSerializer);
  app.setErrorHandler(handleError);
  // Bodies are JSON or nothing: a form that another site submits is never read.
  app.removeContentTypeParser('text/plain');
  addJsonParser(app, 'application/json');

  const shutdown = refuseWhenClosing(app);
  const methodsOf = watchMethods(app);
  app.setNotFoundHandler((request, reply) => {
    const path = request.url.split('?', 1)[0]!;
    const methods = methodsOf(path);
    if (methods.length === 0) throw new ProblemError('not_found', 'there is no such path');
    reply.header('allow', methods.join(', '));
    throw new ProblemError('method_not_allowed', `it takes ${methods.join(', ')}`);
  });
  addRequestLog(app, deps);
  addAuth(app, { adminKey: deps.adminKey, identify: createIdentify(deps), readPlaces: createPlaceReader(deps) });
  refuseUnknownParameters(app);
  refuseUnreadBodies(app);
  refuseOtherCharsets(app);
  addBodyPace(app, clock, deps.bodyPace);
  addBodyMemory(app, deps.memory);
  addIntakeLimit(app, deps.intakePerMinute);
  addLoadShedding(app, clock, deps.loadLimits);
  addReadShares(app, deps, deps.readLimits);
  addCursors(app, new Cursors(deps.database));
  watchCures(app, deps);
  deps.describeRoutes?.(app);

  const threads = new ReadingThreads();
  app.addHook('onClose', () => threads.close());
  const options = { ...deps, threads };
  app.register(healthPlugin, { ...deps, ownIssues: () => [...deps.readiness(), ...shutdown()] });
  app.register(gatewayPlugin, options);
  if (deps.healthOnly) return app;
  app.register(pagesPlugin, { needsKey: deps.adminKey !== undefined });
  app.register(definitionsPlugin, options);
  app.register(accountsPlugin, options);
  app.register(rateWindowsPlugin, options);
  app.register(overviewPlugin, options);
  app.register(historyPlugin, options);
  app.register(accessPlugin, options);
  app.register(batchesPlugin, options);
  app.register(submitPlugin, options);
  app.register(failuresPlugin, options);
  app.register(batchFilesPlugin, options);
  app.register(jobsPlugin, options);
  app.register(answersPlugin, options);
  app.register(resultsPlugin, options);
  app.register(receiptsPlugin, options);
  app.register(callsPlugin, options);
  app.register(runsPlugin, options);
  return app;
}

/** While connections drain, a request that comes on one of them is answered at once, and the connection ends. */
function refuseWhenClosing(app: FastifyInstance): () => Issue[] {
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
