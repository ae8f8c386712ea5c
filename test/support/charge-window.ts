import {
  algorithmOf,
  permitMs,
  type WindowRule,
  type WindowState,
} from '../../src/engine/model/windows/rate-window.ts';

/** A rolled window after an admission of `cost`, with a permit of `validMs`. */
export function chargeWindow(
  rolled: WindowState,
  rule: WindowRule,
  nowUs: number,
  cost: number,
  validMs = permitMs,
): WindowState {
  return rule.limit === null ? rolled : algorithmOf(rule).add(rolled, rule, nowUs, validMs, cost);
}
