/**
 * Large bodies are read only when there is memory for them: until then they stay with the client. A stream of lines takes its
 * memory line by line (features/submit/ndjson/verdict-stream.ts).
 */
import { finished } from 'node:stream';
import type { FastifyInstance } from 'fastify';
import type { MemoryBudget } from '../system/memory-budget.ts';
import { memoryIsFull } from './memory-is-full.ts';

/** Not worth counting. */
const smallBytes = 32 * 1024;
/** Long enough for some large batches to be stored, and shorter than the time limits of usual clients. */
const longestWaitMs = 20_000;

/** Must be called before the routes are registered. */
export function addBodyMemory(app: FastifyInstance, memory: MemoryBudget): void {
  app.addHook('preParsing', async (request, reply) => {
    const { headers, mediaType, routeOptions, principal } = request;
    if (mediaType === 'application/x-ndjson') return;
    const { bodyLimit = 0 } = routeOptions;
    const sent = headers['transfer-encoding'] === undefined ? Number(headers['content-length'] ?? 0) : bodyLimit;
    // A larger one is refused without being kept.
    if (sent <= smallBytes || sent > bodyLimit) return;
    if (!(await memory.take(principal.tenant, sent, longestWaitMs))) throw memoryIsFull();
    finished(reply.raw, () => memory.give(principal.tenant, sent));
  });
}
