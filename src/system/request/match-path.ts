/**
 * Matches a job's path against a pattern in which `*` stands for any text within one segment. For example, `/shops/*`
 * matches `/shops/42?page=2` with `["42"]`, but does not match `/shops/42/orders`.
 *
 * An upstream has such patterns in `packs`, `lookups` and `resend_paths`. `fn.pack_entry_of` in
 * sql/jobs/pack-entries.sql matches the same paths.
 */
import { splitQuery } from './request-rules.ts';

/** Returns what each `*` has matched. null: the path, without its query, does not match. */
export function matchPath(pattern: string, path: string): string[] | null {
  const [wanted, segments] = [pattern.split('/'), splitQuery(path)[0].split('/')];
  if (wanted.length !== segments.length) return null;
  const matches = wanted.map((each, at) => matchSegment(each, segments[at]!));
  return matches.every((each) => each !== null) ? matches.flat() : null;
}

/** Not a regular expression, which could take very long for a pattern with many stars. */
function matchSegment(pattern: string, segment: string): string[] | null {
  const [first = '', ...parts] = pattern.split('*');
  const last = parts.pop();
  if (last === undefined) return segment === first ? [] : null;
  const stars: string[] = [];
  let at = first.length;
  for (const part of parts) {
    const found = segment.indexOf(part, at);
    if (found === -1) return null;
    stars.push(segment.slice(at, found));
    at = found + part.length;
  }
  if (!segment.startsWith(first) || !segment.slice(at).endsWith(last)) return null;
  return [...stars, segment.slice(at, segment.length - last.length)];
}
