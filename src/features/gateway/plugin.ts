/**
 * `ANY /gateway/{upstream}/{path}`: one call of an upstream while its caller waits. The query and the body belong to the upstream,
 * so the framework checks neither. `compose/openapi/gateway.ts` describes the route.
 */
import { type IncomingMessage, METHODS } from 'node:http';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { createRefusalCounter } from './count-refusals.ts';
import { createLiveCallHandler, type GatewayDependencies } from './live-call.ts';

export { createPlaceReader } from './key-places.ts';

/** CONNECT opens a tunnel, and the response to TRACE would repeat the upstream's credentials. */
const methods = METHODS.filter((method) => method !== 'CONNECT' && method !== 'TRACE');
const methodsOfOtherRoutes = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];

export async function gatewayPlugin(app: FastifyInstance, deps: GatewayDependencies): Promise<void> {
  for (const method of methods) {
    if (!methodsOfOtherRoutes.includes(method)) app.addHttpMethod(method, { overrideExisting: true });
  }
  const handler = createLiveCallHandler(deps);
  const hooks = { onRequest: [restoreUrl, hideBody], onError: createRefusalCounter(deps) };
  for (const url of ['/gateway/:upstream', '/gateway/:upstream/*']) {
    const config = { scope: 'submit', isGateway: true } as const;
    app.route({ method: methods, url, config, schema: { hide: true }, ...hooks, handler });
  }
}

/** The router refuses a path whose escapes are not UTF-8, such as `%E9`. So it does not see the upstream's part of the path. */
export function urlForRouter({ url = '' }: IncomingMessage): string {
  return url.replace(/^(\/gateway\/[^/?#]+\/)[^?#]+/, '$1');
}

async function restoreUrl(request: FastifyRequest): Promise<void> {
  request.raw.url = request.originalUrl;
}

/** Parsers and other hooks then see a request without a body. `request.raw` keeps its headers. */
async function hideBody(request: FastifyRequest): Promise<void> {
  request.headers = { 'content-type': undefined, 'content-length': undefined, 'transfer-encoding': undefined };
}
