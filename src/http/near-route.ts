/** Suggests the route that an unknown path may have meant. */
import { nearName } from '../system/near-name.ts';

const prefix = /^(\/api)?(\/v\d+|\/admin)?(?=\/)/;

/**
 * A route that differs only in its prefix, or in the spelling of one part, such as `/v1/batches/{batch_id}`. undefined: none does.
 * @param urls the routes as Fastify writes them
 */
export function nearRoute(path: string, urls: readonly string[]): string | undefined {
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
