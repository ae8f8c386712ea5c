/** Batches after their submission: poll, list and follow them. */
import type { FastifyInstance } from 'fastify';
import { closingSignal } from '../../http/closing-signal.ts';
import type { Logger } from '../../system/logger.ts';
import { BatchCounts } from './batch-counts.ts';
import { BatchWatches, type WatchDependencies } from './events/batch-watches.ts';
import { eventsRoute } from './events/events-route.ts';
import type { BatchDependencies } from './get-batch.ts';
import { getBatchRoute } from './get-batch-route.ts';
import { itemsRoute } from './items/items-route.ts';
import { listRoute } from './lists/list-route.ts';

export type BatchReadDependencies = BatchDependencies &
  WatchDependencies & { readonly logger: Logger; readonly counts: BatchCounts; readonly watches: BatchWatches };

/** All requests that wait for a batch share these, also those for its answers. */
export function watchBatches(deps: BatchDependencies & WatchDependencies): {
  counts: BatchCounts;
  watches: BatchWatches;
} {
  const counts = new BatchCounts(deps);
  return { counts, watches: new BatchWatches(deps, counts) };
}

export async function batchesPlugin(app: FastifyInstance, deps: BatchReadDependencies): Promise<void> {
  const { counts, watches } = deps;
  const closing = closingSignal(app);
  getBatchRoute(app, { counts, watches, closing });
  itemsRoute(app, deps);
  eventsRoute(app, deps, { counts, watches, closing });
  listRoute(app, deps);
}
