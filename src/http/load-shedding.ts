/**
 * Refuses expensive requests while the process is overloaded: its event loop is slow, or its heap is nearly full. Accepted work
 * continues, and requests of operators are always served.
 *
 * A single pause is no overload, however long it is. The start of the process or a stalled machine causes one.
 */
import { getHeapStatistics } from 'node:v8';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Clock } from '../system/clock.ts';
import { ProblemError } from '../system/errors.ts';

export interface LoadLimits {
  /** Delay of the event loop, in milliseconds. */
  readonly loopDelayMs: number;
  /** Heap in use, in bytes. Default: 90 % of V8's limit. Above that, garbage collection takes most of the time. */
  readonly heapBytes?: number;
}

const heapShare = 0.9;
const retryAfterSeconds = 2;
const sampleMs = 100;

/** Routes that may cost much for one request. */
export const expensiveRoutes: ReadonlySet<string> = new Set([
  'POST /v1/batches',
  'GET /v1/batches/:batch_id/items',
  'GET /v1/batches/:batch_id/answers',
  'GET /v1/batches',
  'GET /v1/jobs',
  'GET /v1/calls',
  'GET /v1/results',
  'POST /v1/receipts/lookup',
  'GET /admin/dead-letter',
  'GET /admin/rate-windows/:limit/audit',
  'GET /admin/rate-windows/:limit/periods',
]);

/** Must be called before the routes are registered. @param limits undefined: nothing is refused */
export function addLoadShedding(app: FastifyInstance, clock: Clock, limits: LoadLimits | undefined): void {
  if (limits === undefined) return;
  const { loopDelayMs, heapBytes = Math.floor(getHeapStatistics().heap_size_limit * heapShare) } = limits;
  const closing = new AbortController();
  let slowUntilMs = Number.NEGATIVE_INFINITY;
  app.addHook('onReady', async () => {
    void watchLoop(clock, loopDelayMs, closing.signal, () => {
      // The next measurement will be late too.
      slowUntilMs = clock.monotonicMs() + loopDelayMs + retryAfterSeconds * 1000;
    });
  });
  app.addHook('onClose', async () => closing.abort());
  app.addHook('onRequest', async (request) => {
    if (!isExpensive(request)) return;
    if (getHeapStatistics().used_heap_size > heapBytes) throw overloaded('its memory is nearly full');
    if (clock.monotonicMs() < slowUntilMs) throw overloaded('it is too busy to answer in time');
  });
}

/** Calls `onSlow` whenever two timers in a row are late by more than `limitMs`. */
async function watchLoop(clock: Clock, limitMs: number, signal: AbortSignal, onSlow: () => void): Promise<void> {
  let lateInRow = 0;
  while (!signal.aborted) {
    const dueMs = clock.monotonicMs() + sampleMs;
    await clock.sleep(sampleMs, signal);
    lateInRow = clock.monotonicMs() - dueMs > limitMs ? lateInRow + 1 : 0;
    if (lateInRow >= 2) onSlow();
  }
}

function isExpensive({ method, routeOptions: { url, config } }: FastifyRequest): boolean {
  if (config.isGateway) return true;
  // A HEAD costs what its GET costs.
  return url !== undefined && expensiveRoutes.has(`${method === 'HEAD' ? 'GET' : method} ${url}`);
}

function overloaded(why: string): ProblemError {
  return new ProblemError('overloaded', `this process is overloaded: ${why}; try again later, or use another replica`, {
    retryAfterSeconds,
  });
}
