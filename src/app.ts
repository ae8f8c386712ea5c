/**
 * The HTTP service: the server, the hooks that every request passes, and one plugin for each feature. A route must have a scope
 * (http/auth.ts), and must list its query parameters (http/request-validation.ts).
 */
import type { FastifyInstance } from 'fastify';
import { accessPlugin, createIdentify } from './features/access/plugin.ts';
import { accountsPlugin } from './features/accounts/plugin.ts';
import { answersPlugin } from './features/answers/plugin.ts';
import { batchFilesPlugin } from './features/batch-files/plugin.ts';
import { batchesPlugin, watchBatches } from './features/batches/plugin.ts';
import { callsPlugin } from './features/calls/plugin.ts';
import { definitionsPlugin } from './features/definitions/plugin.ts';
import { erasurePlugin } from './features/erasure/plugin.ts';
import { failuresPlugin } from './features/failures/plugin.ts';
import { createPlaceReader, gatewayPlugin, urlForRouter } from './features/gateway/plugin.ts';
import { healthPlugin } from './features/health/plugin.ts';
import { historyPlugin } from './features/history/plugin.ts';
import { batchInterventionsPlugin, jobInterventionsPlugin } from './features/interventions/plugin.ts';
import { jobsPlugin } from './features/jobs/plugin.ts';
import { overviewPlugin, watchCures } from './features/overview/plugin.ts';
import { pagesPlugin } from './features/pages/plugin.ts';
import { rateWindowsPlugin } from './features/rate-windows/plugin.ts';
import { receiptsPlugin } from './features/receipts/plugin.ts';
import { resultsPlugin } from './features/results/plugin.ts';
import { runsPlugin } from './features/runs/plugin.ts';
import { ReadingThreads, submitPlugin } from './features/submit/plugin.ts';
import { addAuth } from './http/auth.ts';
import { addBodyMemory } from './http/body-memory.ts';
import { acceptClientHabits } from './http/client-habits.ts';
import { Cursors } from './http/cursor-seal.ts';
import { addCursors } from './http/cursors.ts';
import { addIntakeLimit } from './http/intake-limit.ts';
import { addKeyRecheck } from './http/key-recheck.ts';
import { addLoadShedding, type LoadLimits } from './http/load-shedding.ts';
import { addReadShares, type ReadLimits } from './http/read-shares.ts';
import { addRequestLog } from './http/request-log.ts';
import { refuseUnknownParameters, refuseUnreadBodies } from './http/request-validation.ts';
import { createServer, refuseWhenClosing } from './http/server.ts';
import { addBodyPace, type BodyPace } from './http/slow-clients.ts';
import type { Issue } from './system/errors.ts';
import type { MemoryBudget } from './system/memory-budget.ts';

/** The features of the role `api`. The OpenAPI document lists their paths in this order. */
const apiPlugins = [
  pagesPlugin,
  definitionsPlugin,
  accountsPlugin,
  rateWindowsPlugin,
  overviewPlugin,
  historyPlugin,
  accessPlugin,
  batchesPlugin,
  batchInterventionsPlugin,
  submitPlugin,
  failuresPlugin,
  batchFilesPlugin,
  jobsPlugin,
  jobInterventionsPlugin,
  erasurePlugin,
  answersPlugin,
  resultsPlugin,
  receiptsPlugin,
  callsPlugin,
  runsPlugin,
];

/** All options that these plugins name. */
type OptionsOf<Plugins> = [Plugins] extends [(app: FastifyInstance, options: infer All) => unknown] ? All : never;
type FeatureOptions = OptionsOf<typeof healthPlugin | typeof gatewayPlugin | (typeof apiPlugins)[number]>;

export interface AppDependencies extends Omit<FeatureOptions, 'threads' | 'counts' | 'watches' | 'ownIssues'> {
  /** For bodies in flight. */
  readonly memory: MemoryBudget;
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
  /** This process runs no API: it shows its health and its metrics, and refuses live calls. */
  readonly healthOnly?: boolean;
}

/**
 * Ready to `listen` or `inject`; touches no dependency before the first request.
 * @param describeRoutes registers @fastify/swagger, in the thread that makes the OpenAPI document (compose/openapi)
 */
export function buildApp(deps: AppDependencies, describeRoutes?: (app: FastifyInstance) => void): FastifyInstance {
  const { logger, clock } = deps;
  const app = createServer(logger, clock, urlForRouter);

  const shutdown = refuseWhenClosing(app);
  addRequestLog(app, deps);
  const identify = createIdentify(deps);
  addAuth(app, { ...deps, identify, readPlaces: createPlaceReader(deps) });
  addKeyRecheck(app, clock, identify);
  refuseUnknownParameters(app);
  refuseUnreadBodies(app);
  addBodyPace(app, clock, deps.bodyPace);
  acceptClientHabits(app);
  addBodyMemory(app, deps.memory);
  addIntakeLimit(app, deps.intakePerMinute);
  addLoadShedding(app, clock, deps.loadLimits);
  addReadShares(app, deps, deps.readLimits);
  addCursors(app, new Cursors(deps.database));
  watchCures(app, deps);
  describeRoutes?.(app);

  const threads = new ReadingThreads();
  app.addHook('onClose', () => threads.close());
  const options = { ...deps, ...watchBatches(deps), threads, ownIssues: () => [...deps.readiness(), ...shutdown()] };
  app.register(healthPlugin, options);
  app.register(gatewayPlugin, options);
  if (!deps.healthOnly) for (const plugin of apiPlugins) app.register<FeatureOptions>(plugin, options);
  return app;
}
