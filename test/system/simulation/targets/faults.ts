/** Deliberate faults, one for each invariant of targets. They change what Sluice is told, and so fit any controller. */
import type { Promised } from '../invariants.ts';
import type { TargetScenario } from './scenario.ts';
import type { Tampering } from './world.ts';

interface TargetFault extends Tampering {
  readonly name: string;
  readonly breaks: Promised;
  /** The search begins with this seed; default 1. */
  readonly firstSeed?: number;
  /** Brief troubles, which run faster, do not show it. */
  readonly needsStory?: true;
  /** Other scenarios hardly show it, and are not run. */
  suits(scenario: TargetScenario): boolean;
}

export const targetFaults: readonly TargetFault[] = [
  {
    name: 'an account with its own origin is no target',
    firstSeed: 6,
    breaks: 'targets are separate',
    suits: ({ limits, troubles }) => !('each' in limits) && troubles.some(({ at }) => at.startsWith('account')),
    stored: (scenario) => ({
      ...scenario,
      accounts: Object.fromEntries(
        Object.entries(scenario.accounts).map(([key, { base_url: _, ...rest }]) => [key, rest]),
      ),
    }),
  },
  {
    name: 'a throttle without Retry-After closes the target as one with it',
    firstSeed: 144,
    breaks: 'a bad job stops no other',
    suits: ({ events, troubles }) =>
      troubles.length === 0 && events.some(({ bad }) => bad?.status === 429 && bad.retryAfterS === undefined),
    row: (row) => (row.throttle === null ? row : { ...row, throttle: { delayMs: 1000, header: '1' } }),
  },
  {
    name: 'no failure counts towards an outage',
    breaks: 'an outage fails one job',
    suits: hasOutage,
    row: (row) => ({ ...row, outage: null }),
  },
  {
    name: 'after one success, a 502 is the fault of its job',
    firstSeed: 61,
    breaks: 'an outage fails no batch',
    needsStory: true,
    suits: ({ troubles }) => troubles.some((each) => 'spares' in each && each.reply.status === 502),
    row: (row) => (row.status === 502 ? { ...row, status: 500 } : row),
  },
  {
    name: 'an outage repeats a job with one attempt',
    firstSeed: 59,
    breaks: 'sent at most once',
    suits: (scenario) => hasOutage(scenario) && scenario.events.some(({ once }) => once),
    row: (row) => (row.outage === null ? row : { ...row, effect: 'none' }),
  },
  {
    name: 'a cooldown lasts nine tenths of Retry-After',
    firstSeed: 8,
    breaks: 'Retry-After holds',
    suits: ({ troubles }) => troubles.some(({ kind }) => kind === 'throttle'),
    row: (row) =>
      row.throttle?.delayMs ? { ...row, throttle: { ...row.throttle, delayMs: 0.9 * row.throttle.delayMs } } : row,
  },
];

function hasOutage({ troubles }: TargetScenario): boolean {
  return troubles.some(({ kind }) => kind === 'outage');
}
