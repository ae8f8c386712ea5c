/** Decides when a pace is forgotten. The target then begins again in `unpaced`, or under `"even"` in `at_stated_rate`. */
import { isLearned, type Pace, type PaceState } from './pace-state.ts';
import { hasRareRefusals } from './pace-tolerance.ts';

/** A pace is kept until a rising one has had time to meet the limit again: longer after a cooldown, or if calls are rare. */
const minMemoryS = 90;
const minMemoryCalls = 200;

/** Random refusals prolong neither a pace, nor the memory of noise, whose tolerance could hide a real limiter for ever. */
export function prolongMemory(pace: Pace, nowS: number): Pace {
  if (pace.noise !== null || (isLearned(pace.state) && hasRareRefusals(pace))) return pace;
  return { ...pace, prolongedS: nowS, untilS: Math.max(pace.untilS, nowS + memoryS(pace.state)) };
}

/** A pace that has risen needs less time to meet the limit again. */
export function shortenMemory(pace: Pace): Pace {
  if (pace.noise !== null || pace.prolongedS === null) return pace;
  return { ...pace, untilS: Math.min(pace.untilS, pace.prolongedS + memoryS(pace.state)) };
}

function memoryS(state: PaceState): number {
  if (state.is === 'unpaced') return minMemoryS;
  const closedS = isLearned(state) ? Math.min(state.round.closedS, 1) : 0;
  const calls = minMemoryCalls * (state.is === 'limiting_concurrency' ? state.maxInFlight : 1);
  return Math.max(minMemoryS * (1 + closedS), calls / state.rate);
}
