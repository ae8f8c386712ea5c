/**
 * Release 0.1.0 ignores an unknown field of an upstream, but refuses an unknown field of a rule.
 * So `probe_s` is stored beside the rules, where 1.0.0 reads it too: in `rule_probes`, by the index of its rule.
 */
import { membersOf } from '../../../system/json/members.ts';

export function toStoredForm<T>(definition: T): T {
  const { rules } = membersOf(definition);
  if (!Array.isArray(rules) || rules.every(({ probe_s }) => probe_s === undefined)) return definition;
  const rule_probes = rules.map(({ probe_s }) => probe_s ?? null);
  return { ...definition, rules: rules.map(({ probe_s: _, ...rule }) => rule), rule_probes };
}

export function fromStoredForm<T>(stored: T): T {
  const { rules, rule_probes: probes, ...fields } = membersOf(stored);
  if (!Array.isArray(rules) || !Array.isArray(probes)) return stored;
  return { ...fields, rules: rules.map((rule, at) => (probes[at] ? { ...rule, probe_s: probes[at] } : rule)) } as T;
}
