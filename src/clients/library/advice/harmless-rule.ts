/** The other answer to a proposed rule, for the command line and the dashboard. */
import type { SuspectGroup } from '../index.ts';

export type Rule = SuspectGroup['rule'];

/** The rule that declares the same responses a success. */
export function harmless({ retry_after: _seconds, retry_after_ms: _ms, ...rule }: Rule): Rule {
  return { ...rule, then: 'success' };
}
