/** A sorted file has its bad records side by side. A seed draws where they lie, how many they are, and how the API treats them. */
import type { Test } from 'tap';
import { Dice } from '../dice.ts';
import { runLogged } from './logged-run.ts';

export const faults = {
  '401': { reply: { status: 401 }, definition: {} },
  'a stop rule': { reply: { status: 403 }, definition: { rules: [{ status: 403, then: 'stop' }] } },
  '500': { reply: { status: 500 }, definition: { retry: { for_s: 0 } } },
  'a hang': { reply: { status: 'timeout', takesS: 15 }, definition: { retry: { for_s: 0 } } },
} as const;

export interface BadRun {
  readonly fault: keyof typeof faults;
  readonly jobs: number;
  /** Jobs count from 1. */
  readonly first: number;
  readonly length: number;
  readonly isLastBad: boolean;
  readonly slots: number;
}

export function drawBadRun(seed: number, fault: BadRun['fault']): BadRun {
  const dice = new Dice(seed);
  const [first, length] = [dice.pick([1, dice.int(2, 60), dice.int(2, 60)]), dice.int(2, 40)];
  const jobs = first + length + dice.pick([dice.int(1, 5), dice.int(1, 80)]);
  return { fault, jobs, first, length, isLastBad: false, slots: dice.pick([1, 4, 32]) };
}

/**
 * `goodEndS`: when the last good job has succeeded; Infinity: one still waits after `seconds`. The run goes on for `afterS`.
 * `idleS`: for how long no call was in flight until then.
 */
export async function playBadRun(
  t: Test,
  { fault, jobs, first, length, isLastBad, slots }: BadRun,
  seconds: number,
  afterS = 1,
) {
  const { reply, definition } = faults[fault];
  const isBad = (job: number) => (job >= first && job < first + length) || (isLastBad && job === jobs);
  const api = (job: number) => (isBad(job) ? reply : { status: 200 });
  const good = jobs - length - Number(isLastBad);
  const isOver = (log, atS) => atS > log.filter(({ status }) => status === 200)[good - 1]?.atS + afterS;
  const { log, successes, failedJobs } = await runLogged(t, { jobs, slots, seconds, definition, api, isOver });
  const goodEndS = successes.length === good ? successes.at(-1)!.atS : Infinity;
  let [idleS, busyUntilS] = [0, 0];
  for (const { atS, takesS } of log.filter(({ atS }) => atS <= goodEndS)) {
    idleS += Math.max(0, atS - busyUntilS);
    busyUntilS = Math.max(busyUntilS, atS + takesS);
  }
  return {
    idleS,
    calls: log.length,
    lastCallS: log.at(-1)!.atS,
    goodEndS,
    failedGood: failedJobs.filter((job) => !isBad(job)),
    unfinished: jobs - successes.length - failedJobs.length,
  };
}
