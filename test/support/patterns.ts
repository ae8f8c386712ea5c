/**
 * Patterns for `t.match`. On its own, it takes a text for a part of a text and a list for the beginning of a list: `'completed'` matches
 * `'completed_with_failures'`, and `[]` matches every list. So lint requires one of these functions, or a regular expression.
 */

/** Texts and lists in the pattern must be complete. Objects may have more members. */
export function strictly(pattern: unknown): unknown {
  if (typeof pattern === 'string') return asPattern(pattern, (found) => found === pattern);
  if (Array.isArray(pattern)) return { ...pattern.map(strictly), length: pattern.length };
  if (pattern?.constructor !== Object) return pattern;
  return Object.fromEntries(Object.entries(pattern).map(([name, value]) => [name, strictly(value)]));
}

export function containing(text: string | RegExp): RegExp {
  if (text === '') throw new Error('every text contains the empty text');
  return typeof text === 'string' ? asPattern(text, (found) => found.includes(text)) : text;
}

/** A long text is too large for a regular expression, so the expression only shows its beginning in a report. */
function asPattern(text: string, test: (found: string) => boolean): RegExp {
  return Object.assign(new RegExp(text.slice(0, 1_000).replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')), { test });
}
