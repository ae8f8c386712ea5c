/**
 * Puts the HTTP side together: framework, checks, errors, log line, OpenAPI, routes. No route may be registered without a
 * scope (auth.ts) or with query parameters that are not listed (request-validation.ts).
 */
import { randomUUID } from 'node:crypto';
import Fastify, { type FastifyBaseLogger, type FastifyInstance, LogController } from 'fastify';
import type { Database } from './db/database.ts';
import type { WorkHints } from './db/notices.ts';
import type { Vault } from './engine/decisions/credentials/vault.ts';
import { createIdentify } from './features/access/api-keys.ts';
import { meRoutes } from './features/access/me-route.ts';
import { adminApiKeyRoutes } from './features/access/plugin.ts';
import { tenantRoutes } from './features/access/tenants-route.ts';
import { accountRoutes } from './features/accounts/plugin.ts';
import { answerRoutes } from './features/answers/plugin.ts';
import { batchFileRoutes } from './features/batch-files/plugin.ts';
import { batchOperationRoutes } from './features/batches/operation-routes.ts';
import { batchReadRoutes } from './features/batches/plugin.ts';
import { callRoutes } from './features/calls/plugin.ts';
import { aliasRoute } from './features/definitions/alias-route.ts';
import { adminDefinitionRoutes } from './features/definitions/plugin.ts';
import { adminPresetRoutes } from './features/definitions/preset-routes.ts';
import { batchFailureRoutes } from './features/failures/batch-routes.ts';
import { adminDeadLetterRoutes } from './features/failures/dead-letter-routes.ts';
import { judgeRoute } from './features/failures/judge-route.ts';
import { createPlaceReader } from './features/gateway/key-places.ts';
import type { LiveSide } from './features/gateway/live-call.ts';
import { gatewayRoutes, urlForRouter } from './features/gateway/plugin.ts';
import { adminHistoryRoutes } from './features/history/plugin.ts';
import { jobOperationRoutes } from './features/jobs/operation-routes.ts';
import { jobRoutes } from './features/jobs/plugin.ts';
import { adminFleetRoutes } from './features/overview/fleet-routes.ts';
import { healthRoutes } from './features/overview/health-routes.ts';
import { type MetricsDependencies, metricsRoute } from './features/overview/metrics-route.ts';
import { adminOverviewRoutes } from './features/overview/plugin.ts';
import { createReadinessCheck } from './features/overview/readiness.ts';
import { dashboardRoutes } from './features/pages/dashboard-routes.ts';
import { referenceRoutes } from './features/pages/plugin.ts';
import { adminRateWindowRoutes } from './features/rate-windows/plugin.ts';
import { receiptRoutes } from './features/receipts/plugin.ts';
import { resultRoutes } from './features/results/plugin.ts';
import type { PollDependencies } from './features/results/polls.ts';
import { runRoutes } from './features/runs/plugin.ts';
import { batchRoutes } from './features/submit/plugin.ts';
import { ReadingThreads } from './features/submit/reading-threads.ts';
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
  deps.describeRoutes?.(app);

  const readiness = createReadinessCheck({
    database: deps.database,
    clock,
    ownIssues: () => [...deps.readiness(), ...shutdown()],
  });
  const threads = new ReadingThreads();
  app.addHook('onClose', () => threads.close());
  app.register(async (scope) => {
    healthRoutes(scope, { readiness });
    metricsRoute(scope, deps);
    gatewayRoutes(scope, { ...deps, threads });
    if (deps.healthOnly) return;
    referenceRoutes(scope);
    dashboardRoutes(scope, deps.adminKey !== undefined);
    adminDefinitionRoutes(scope, deps);
    adminPresetRoutes(scope);
    accountRoutes(scope, deps);
    adminRateWindowRoutes(scope, deps);
    adminDeadLetterRoutes(scope, deps);
    adminFleetRoutes(scope, deps);
    adminHistoryRoutes(scope, deps);
    adminOverviewRoutes(scope, deps);
    adminApiKeyRoutes(scope, deps);
    tenantRoutes(scope, deps);
    meRoutes(scope, deps);
    aliasRoute(scope, deps);
    batchRoutes(scope, { ...deps, threads });
    batchReadRoutes(scope, { ...deps, threads });
    batchOperationRoutes(scope, deps);
    batchFailureRoutes(scope, deps);
    judgeRoute(scope, deps);
    batchFileRoutes(scope, deps);
    jobRoutes(scope, deps);
    answerRoutes(scope, deps);
    resultRoutes(scope, { ...deps, threads });
    jobOperationRoutes(scope, deps);
    receiptRoutes(scope, deps);
    callRoutes(scope, deps);
    runRoutes(scope, deps);
  });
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
