/** Joins the `base_url` of an upstream or account with the path of a call. The result cannot leave `base_url`. */
import { splitQuery } from '../../../system/request/request-rules.ts';
import type { Upstream } from '../../model/definitions/definitions.ts';

/** The parts of a `base_url`. */
interface Base {
  /** Origin and path, without a slash at the end. */
  readonly prefix: string;
  readonly query: string;
  /** The target of the last call. The next call usually has the same path. */
  last?: { readonly path: string; readonly url: URL };
}

/** Parsed once for each version of a definition. */
const bases = new WeakMap<Upstream, Base>();

/** Calls share the result. @param baseUrl that of an account, or one with its secrets filled in; undefined: the upstream's */
export function targetUrl(upstream: Upstream, baseUrl: string | undefined, path: string): URL {
  if (baseUrl !== undefined) return join(baseOf(baseUrl), path);
  const base = bases.getOrInsertComputed(upstream, () => baseOf(upstream.base_url));
  return join(base, path);
}

function baseOf(baseUrl: string): Base {
  const url = new URL(baseUrl);
  return { prefix: `${url.origin}${url.pathname.replace(/\/+$/, '')}`, query: url.search.slice(1) };
}

/** Appends the path of the item to `base_url`, and combines their queries. */
function join(base: Base, path: string): URL {
  if (base.last?.path === path) return base.last.url;
  const [pathname, query] = splitQuery(path);
  const search = [base.query, query].filter((part) => part !== '').join('&');
  // Joined as text, because in a relative URL, `//host` would name another host.
  const url = new URL(`${base.prefix}${pathname}${search === '' ? '' : `?${search}`}`);
  base.last = { path, url };
  return url;
}
