/** express-rate-limit and `@fastify/rate-limit`, as servers in this process that log each call. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import fastifyRateLimit from '@fastify/rate-limit';
import fastify from 'fastify';
import { systemClock as clock } from '../../../src/system/clock.ts';
import { express, type Options, rateLimit } from '../../../tools/exports/express.ts';
import type { Scope } from '../../support/scope.ts';
import type { Limiter, LoggedCall, LoggingServer } from './limiter.ts';

export function startExpress(
  t: Scope,
  limit: number,
  perSeconds: number,
  more: Partial<Options> = {},
): Promise<Limiter> {
  return startNodeLimiter(t, limit, async (current) =>
    express()
      .use(rateLimit({ limit: current, windowMs: perSeconds * 1000, ...more }))
      .post('/calls/:number', (_, response) => void response.json({})),
  );
}

export function startFastify(t: Scope, limit: number, perSeconds: number): Promise<Limiter> {
  return startNodeLimiter(t, limit, async (current) => {
    const app = fastify();
    await app.register(fastifyRateLimit, { max: current, timeWindow: perSeconds * 1000 });
    await app.post('/calls/:number', async () => ({})).ready();
    return app.routing;
  });
}

async function startNodeLimiter(
  t: Scope,
  limit: number,
  build: (currentLimit: () => number) => Promise<RequestListener>,
): Promise<Limiter> {
  let current = limit;
  const server = await startNodeServer(t, await build(() => current));
  return {
    ...server,
    async setHalved(halved) {
      current = halved ? limit / 2 : limit;
    },
  };
}

export async function startNodeServer(t: Scope, listener: RequestListener): Promise<LoggingServer> {
  const log: LoggedCall[] = [];
  const server = createServer((request, response) => {
    const call = { atMs: clock.monotonicMs(), number: Number(request.url?.split('/').at(-1)) };
    response.once('finish', () => log.push({ ...call, status: response.statusCode }));
    listener(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = async () => {
    server.close().closeAllConnections();
    return log.sort((a, b) => a.atMs - b.atMs);
  };
  t.teardown(stop);
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, stop };
}
