/** Which methods a path takes, so that a wrong method is a 405 with `Allow` (RFC 9110, section 15.5.6) and not a 404. */
import type { FastifyInstance } from 'fastify';
import { ProblemError } from '../system/errors.ts';
import { nearRoute } from './near-route.ts';

/** Must be called before the routes are registered. */
export function refuseUnknownRoutes(app: FastifyInstance): void {
  const routes: { url: string; pattern: RegExp; methods: readonly string[] }[] = [];
  app.addHook('onRoute', ({ url, method }) => {
    routes.push({ url, pattern: patternOf(url), methods: Array.isArray(method) ? method : [method] });
  });
  app.setNotFoundHandler((request, reply) => {
    const path = request.url.split('?', 1)[0]!;
    const methods = routes.filter(({ pattern }) => pattern.test(path)).flatMap((route) => route.methods);
    if (methods.length === 0) {
      const near = nearRoute(
        path,
        routes.map(({ url }) => url),
      );
      throw new ProblemError('not_found', `there is no such path${near ? ` (did you mean ${near}?)` : ''}`);
    }
    const allowed = [...new Set(methods)].sort().join(', ');
    reply.header('allow', allowed);
    throw new ProblemError('method_not_allowed', `it takes ${allowed}`);
  });
}

function patternOf(url: string): RegExp {
  const parts = url.split('/').map((part) => {
    if (part === '*') return '.*';
    return part.startsWith(':') ? '[^/]+' : part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
  });
  return new RegExp(`^${parts.join('/')}$`);
}
