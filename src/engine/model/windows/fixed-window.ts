/** At most `limit` starts in every window. A window opens at the first admission after the previous one ended. */
import { type PeriodRule, usPerSecond, type WindowAlgorithm, type WindowState } from './algorithm.ts';

export const fixedWindow: WindowAlgorithm = {
  fields: {},
  periodField: 'per',
  capacity: ({ limit }) => limit,
  // An interval may lie over two windows.
  bound: ({ limit }) => 2 * limit,
  startedUs: ({ anchorUs }) => anchorUs,
  endsUs,

  roll: (state, rule, nowUs) => (endsUs(state, rule, nowUs) <= nowUs ? { ...state, anchorUs: null, used: 0 } : state),

  add: (state, _rule, nowUs, _permitMs, cost) => ({
    ...state,
    anchorUs: state.anchorUs ?? nowUs,
    used: state.used + cost,
  }),

  freesUs(state, rule, nowUs, need) {
    const windows = Math.ceil((need - Math.max(0, rule.limit - state.used)) / rule.limit);
    return endsUs(state, rule, nowUs) + (windows - 1) * rule.per * usPerSecond;
  },
};

function endsUs({ anchorUs }: WindowState, { per }: PeriodRule, nowUs: number): number {
  return (anchorUs ?? nowUs) + per * usPerSecond;
}
