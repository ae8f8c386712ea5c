/**
 * Finds the group of a suspect success. Each group has the rule that Sluice proposes for its answers, so this derives
 * the rule from the answer again. If that fails because the stored body is cut off, it compares only `pointer`, the
 * JSON pointer to the field that looks like an error. An empty pointer means the whole body.
 */
import { isDeepStrictEqual } from 'node:util';
import { findSuspect } from '../../engine/decisions/outcome/suspects/suspect.ts';
import { asElementRule } from '../../features/advice/element-rule.ts';
import type { Answer, SuspectGroup } from '../library/index.ts';

/** Returns its index, or -1. */
export function findSuspectGroup({ suspect, status, body }: Answer, groups: readonly SuspectGroup[]): number {
  if (suspect == null || status === null) return -1;
  const text = typeof body === 'string' ? body : JSON.stringify(body ?? null);
  if (suspect.pointer === '') return groupOfPage(text, groups);
  const rule = findSuspect({ status, headers: {}, body: Buffer.from(text) })?.rule;
  if (rule === undefined) return groups.findIndex(({ pointer }) => pointer === suspect.pointer);
  // For the answers of a bulk call, the group has the same rule in its form for one element of the response.
  const ofElement = asElementRule(rule);
  return groups.findIndex((group) => isDeepStrictEqual(group.rule, rule) || isDeepStrictEqual(group.rule, ofElement));
}

/**
 * For a body that is suspect as a whole, such as an HTML error page. It belongs to the group whose rule names a text in
 * it, or else to the group whose rule names no text.
 */
function groupOfPage(page: string, groups: readonly SuspectGroup[]): number {
  const named = groups.findIndex(({ rule }) => rule.contains !== undefined && page.includes(rule.contains));
  return named !== -1 ? named : groups.findIndex(({ pointer, rule }) => pointer === '' && rule.contains === undefined);
}
