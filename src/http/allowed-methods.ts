/** Which methods a path takes, so that a wrong method is a 405 with `Allow` (RFC 9110, section 15.5.6) and not a 404. */
import type { FastifyInstance } from 'fastify';
import { ProblemError } from '../system/errors.ts';
import { meantRequest, nearRoute } from './near-route.ts';

/** Must be called before the routes are registered. */
export function refuseUnknownRoutes(app: FastifyInstance): void {
  const routes: { url: string; pattern: RegExp; methods: readonly string[] }[] = [];
  app.addHook('onRoute', ({ url, method }) => {
    routes.push({ url, pattern: patternOf(url), methods: Array.isArray(method) ? method : [method] });
  });
  app.setNotFoundHandler((request, reply) => {
    const path = request.url.split('?', 1)[0]!;
    const methods = routes.filter(({ pattern }) => pattern.test(path)).flatMap((route) => route.methods);
    const meant = meantRequest(request.method, path);
    if (methods.length === 0) {
      const urls = routes.map(({ url }) => url);
      throw new ProblemError('not_found', `there is no such path${advice(meant ?? nearRoute(path, urls))}`);
    }
    const allowed = [...new Set(methods)].sort().join(', ');
    reply.header('allow', allowed);
    throw new ProblemError('method_not_allowed', `it takes ${allowed}${advice(meant)}`);
  });
}

function advice(meant: string | undefined): string {
  return `${meant === undefined ? '' : ` (did you mean ${meant}?)`}; /docs lists all requests`;
}

function patternOf(url: string): RegExp {
  const parts = url.split('/').map((part) => {
    if (part === '*') return '.*';
    return part.startsWith(':') ? '[^/]+' : RegExp.escape(part);
  });
  return new RegExp(`^${parts.join('/')}$`);
}
