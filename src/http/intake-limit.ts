/**
 * An optional limit on submissions per minute for each key, or for each address without a key. It stops runaway
 * clients. Each process counts in its own memory. A window starts with the client's first submission, so up to twice
 * the limit can pass around the boundary between two windows.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { ProblemError } from '../system/errors.ts';

const windowMs = 60_000;
const limitedRoute = 'POST /v1/batches';

/** Must be called before the routes are registered. @param perMinute undefined: no limit */
export function addIntakeLimit(app: FastifyInstance, perMinute: number | undefined): void {
  if (perMinute === undefined) return;
  const plugin = import('@fastify/rate-limit');
  app.register(plugin, { global: false });
  let count: ReturnType<FastifyInstance['createRateLimit']> | undefined;

  const limit = async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
    const { normalizeIP } = (await plugin).default;
    const keyGenerator = ({ principal, ip }: FastifyRequest) =>
      principal.key === null ? `address ${normalizeIP(ip)}` : `key ${principal.key}`;
    count ??= app.createRateLimit({ max: perMinute, timeWindow: windowMs, keyGenerator });
    const state = await count(request);
    if (state.isAllowed) return;
    const { remaining, ttlInSeconds, isExceeded } = state;
    // The current fields of draft-ietf-httpapi-ratelimit-headers, and its first versions, which clients know.
    reply.headers({
      'ratelimit-policy': `"intake";q=${perMinute};w=${windowMs / 1000}`,
      ratelimit: `"intake";r=${remaining};t=${ttlInSeconds}`,
      'ratelimit-limit': String(perMinute),
      'ratelimit-remaining': String(remaining),
      'ratelimit-reset': String(ttlInSeconds),
    });
    if (!isExceeded) return;
    const whose = request.principal.key === null ? 'address' : 'key';
    throw new ProblemError(
      'too_many_requests',
      `more than ${perMinute} submissions a minute with this ${whose}; a batch may have 10,000 items, and a stream any number`,
      { retryAfterSeconds: Math.max(1, ttlInSeconds) },
    );
  };
  app.addHook('onRoute', (route) => {
    if (`${route.method} ${route.url}` === limitedRoute) route.onRequest = [...hooksOf(route), limit];
  });
}

function hooksOf({ onRequest = [] }: RouteOptions) {
  return Array.isArray(onRequest) ? onRequest : [onRequest];
}
