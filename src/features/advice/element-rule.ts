/** Turns a proposed rule for whole responses into a rule for the elements of a pack. */
import type { Rule } from '../../engine/model/definitions/rule.ts';

/** A rule of a list has no status or header, and cannot stop a lane. */
export function asElementRule({ status: _, header: __, then, ...rule }: Rule): Rule {
  return { ...rule, then: then === 'stop' ? 'hold' : then };
}
