/**
 * Finds the upstream under whose limits a live call counts. Servers differ in which spellings of a path they treat as equal, so
 * a route matches if any server could read the path as its pattern. The path that is sent does not change.
 *
 * A throttle closes only the upstream of the route, for all accounts unless it has a limit with `by_partition`. `rate_headers`
 * must be set on both upstreams. A route cannot match a method. So at GitHub, a call that creates content must name the upstream
 * `github-content` itself, with the header `Sluice-Cost: 1, github=5`.
 */
import type { Upstream } from '../../engine/model/definitions/definitions.ts';
import { decodePath } from '../../system/request/path-segments.ts';
import { splitQuery } from '../../system/request/request-rules.ts';

/** The upstream of the first route that matches. @param url the path of the call, with its query, and without `..` */
export function matchRoute(routes: Upstream['routes'], url: string): string | undefined {
  if (routes.length === 0) return undefined;
  const path = splitQuery(url)[0] || '/';
  const readings = listReadings(path);
  const first = routes.find((route) => {
    const parts = route.path.split('*');
    return matches(parts, path) || matchesLoosely(parts.map(fold), readings);
  });
  if (first === undefined) return undefined;
  // Routes such as `/a` and `/A` show that this server tells the two spellings apart.
  const twins = routes.filter((route) => trimSlash(fold(route.path)) === trimSlash(fold(first.path)));
  return (twins.find((route) => matches(route.path.split('*'), path)) ?? first).upstream;
}

/** The path with and without its parameters after `;`, each with and without its empty segments and `.` segments. */
function listReadings(path: string): string[] {
  const folded = fold(path);
  const texts = [folded, folded.replace(/;[^/]*/g, '')];
  return [...new Set(texts.flatMap((text) => [text, text.replace(/(?:\/\.?(?=\/|$))+\/?/g, '/')]))];
}

function fold(text: string): string {
  const isPlain = /^[\x20-\x24\x26-\x7e]*$/.test(text);
  return (isPlain ? text : decodePath(text)).toLowerCase().replaceAll('\\', '/');
}

/** A slash at the end makes no difference, except that `/search` stays outside `/search/*`. */
function matchesLoosely(parts: readonly string[], readings: readonly string[]): boolean {
  const trimmed = parts.with(-1, trimSlash(parts.at(-1)!));
  return readings.some((reading) => matches(parts, reading) || matches(trimmed, trimSlash(reading)));
}

function trimSlash(text: string): string {
  return text.endsWith('/') ? text.slice(0, -1) : text;
}

/** A regular expression with several stars could backtrack for seconds on a long path. @param parts the texts around the stars */
function matches(parts: readonly string[], path: string): boolean {
  const [first = '', ...middle] = parts;
  const last = middle.pop();
  if (last === undefined) return path === first;
  let position = first.length;
  for (const part of middle) {
    const found = path.indexOf(part, position);
    if (found === -1) return false;
    position = found + part.length;
  }
  return path.startsWith(first) && path.slice(position).endsWith(last);
}
