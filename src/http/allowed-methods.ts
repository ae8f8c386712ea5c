/**
 * Refuses a request that no route takes, and suggests what it may have meant. A wrong method is a 405 with `Allow`
 * (RFC 9110, section 15.5.6), and not a 404.
 */
import type { FastifyInstance } from 'fastify';
import { ProblemError } from '../system/errors.ts';
import { nearName } from '../system/near-name.ts';

const prefix = /^(\/api)?(\/v\d+|\/admin)?(?=\/)/;

/** What other services offer, by method and path without its prefix, and the request that does it here. The first match counts. */
const otherRequests: ReadonlyArray<readonly [given: RegExp, meant: string]> = [
  [/^(POST|PUT|PATCH) (upstreams?|(apis|targets|endpoints)(\/[^/]+)?)$/, 'PUT /admin/upstreams/{name}'],
  [/^(POST|PUT|PATCH) ((rate[-_]?)?limits?|(limits|quotas|rate-windows)(\/[^/]+)?)$/, 'PUT /admin/rate-limits/{name}'],
  [/^(POST|PUT|PATCH) upstreams\/[^/]+\/(rate[-_]?)?limits?$/, 'PUT /admin/rate-limits/{name}'],
  [/^(POST|PUT) queues?$/, 'PUT /admin/queues/{name}'],
  [/^POST upstreams\/[^/]+\/accounts$/, 'PUT /v1/upstreams/{name}/accounts/{partition_key}'],
  [/^(POST|PUT) (jobs?|tasks|items|calls|submit|enqueue|queues\/[^/]+\/(jobs|messages))$/, 'POST /v1/batches'],
  [/^(POST|PUT|PATCH) batches\/[^/]+\/(items|jobs)$/, 'POST /v1/batches'],
  [/^GET batches\/[^/]+\/(results?|responses?|outputs?)$/, 'GET /v1/batches/{batch_id}/answers'],
  [/^GET batches\/[^/]+\/(status|state|progress|wait|poll)$/, 'GET /v1/batches/{batch_id}'],
  [/^GET batches\/[^/]+\/(errors|failed|held|rejected)$/, 'GET /v1/batches/{batch_id}/failures'],
  [/^GET batches\/[^/]+\/(jobs|tasks)$/, 'GET /v1/batches/{batch_id}/items'],
  [
    /^POST batches\/[^/]+\/(redrive|replay|rerun|requeue|retry[-_]\w+|failures\/retry)$/,
    'POST /v1/batches/{batch_id}/retry',
  ],
  [/^DELETE batches\/[^/]+$/, 'POST /v1/batches/{batch_id}/cancel'],
  [/^GET jobs\/[^/]+\/(results?|response|output)$/, 'GET /v1/jobs/{job_id}/answer'],
  [/^GET jobs\/[^/]+\/(status|state|attempts|logs?)$/, 'GET /v1/jobs/{job_id}'],
  [/^DELETE jobs\/[^/]+$/, 'POST /v1/jobs/{job_id}/cancel'],
  [/^GET (rate-)?limits\/[^/]+\/(windows?|status|state|usage)$/, 'GET /admin/rate-windows/{limit}'],
  [/^GET (windows|usage)(\/[^/]+)?$/, 'GET /admin/rate-windows/{limit}'],
  [/^GET (limits|quotas)(\/[^/]+)?$/, 'GET /admin/rate-limits'],
  [/^GET (dlq|failures|failed)$/, 'GET /admin/dead-letter'],
  [/^GET (healthz?|ping|status)$/, 'GET /readyz'],
  [/^GET (swagger|openapi)\.(json|ya?ml)$/, 'GET /openapi.json'],
];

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

/**
 * The request that an unknown path or a wrong method may have meant, such as `PUT /admin/upstreams/{name}` for `POST
 * /admin/upstreams`. undefined: the request is no known mistake.
 */
function meantRequest(method: string, path: string): string | undefined {
  const given = `${method} ${partsOf(path).join('/')}`;
  return otherRequests.find(([pattern]) => pattern.test(given))?.[1];
}

/**
 * A route that differs only in its prefix, or in the spelling of one part, such as `/v1/batches/{batch_id}`. undefined: none does.
 * @param urls the routes as Fastify writes them
 */
function nearRoute(path: string, urls: readonly string[]): string | undefined {
  const given = partsOf(path);
  const differsIn = (count: number) => (url: string) => {
    const parts = partsOf(url);
    if (parts.length !== given.length) return false;
    const others = parts.flatMap((part, at) => (part.startsWith(':') || part === given[at] ? [] : [at]));
    return others.length === count && others.every((at) => nearName(given[at]!, [parts[at]!]) !== undefined);
  };
  const ofApi = urls.filter((url) => /^\/(v1|admin)\//.test(url));
  // `/jobs/cancel` also fits `/v1/jobs/:job_id`, so routes with fewer parameters come first.
  ofApi.sort((a, b) => a.split(':').length - b.split(':').length);
  const samePrefix = ofApi.filter((url) => url.split('/')[1] === path.split('/')[1]);
  const candidates = [...samePrefix, ...ofApi];
  return (candidates.find(differsIn(0)) ?? candidates.find(differsIn(1)))?.replaceAll(/:(\w+)/g, '{$1}');
}

function partsOf(path: string): string[] {
  return path.replace(prefix, '').split('/').filter(Boolean);
}
