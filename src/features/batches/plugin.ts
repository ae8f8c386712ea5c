/** Batches after their submission: poll, list, follow and cancel them. */
import type { FastifyInstance } from 'fastify';
import { closingSignal } from '../../http/closing-signal.ts';
import type { Logger } from '../../system/logger.ts';
import { addBatchAnswers } from '../answers/plugin.ts';
import type { ReadingThreads } from '../submit/reading-threads.ts';
import { BatchCounts } from './batch-counts.ts';
import { BatchWatches, type WatchDependencies } from './batch-watches.ts';
import { eventsRoute } from './events-route.ts';
import type { BatchDependencies } from './get-batch.ts';
import { getBatchRoute } from './get-batch-route.ts';
import { itemsRoute } from './items-route.ts';
import { batchOperationRoutes } from './operation-routes.ts';

export type BatchReadDependencies = BatchDependencies &
  WatchDependencies & { readonly logger: Logger; readonly threads: ReadingThreads };

export async function batchesPlugin(app: FastifyInstance, deps: BatchReadDependencies): Promise<void> {
  const counts = new BatchCounts(deps);
  const watches = new BatchWatches(deps, counts);
  const closing = closingSignal(app);
  getBatchRoute(app, { counts, watches, closing });
  itemsRoute(app, deps);
  eventsRoute(app, deps, { counts, watches, closing });
  addBatchAnswers(app, deps, watches, closing);
  batchOperationRoutes(app, deps);
}
