/**
 * Patterns for `t.match`. On its own, it takes a text for a part of a text and a list for the beginning of a list: `'completed'` matches
 * `'completed_with_failures'`, and `[]` matches every list. So lint requires one of these functions, or a regular expression.
 */

/** Texts and lists in the pattern must be complete. Objects may have more members. */
export function strictly(pattern: unknown): unknown {
  if (typeof pattern === 'string') return new RegExp(`^${escaped(pattern)}$`);
  if (Array.isArray(pattern)) return { ...pattern.map(strictly), length: pattern.length };
  if (pattern?.constructor !== Object) return pattern;
  return Object.fromEntries(Object.entries(pattern).map(([name, value]) => [name, strictly(value)]));
}

export function containing(text: string | RegExp): RegExp {
  if (text === '') throw new Error('every text contains the empty text');
  return typeof text === 'string' ? new RegExp(escaped(text)) : text;
}

function escaped(text: string): string {
  return text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}
