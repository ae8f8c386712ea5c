/** The first seeds of each kind of scenario, and the seeds that have found a fault. main.ts runs any number. */
import t from 'tap';
import { bySize, seedsUpTo } from '../../support/size.ts';
import { thisFile } from '../../support/this-file.ts';
import { drawScenario, drawWithAccounts } from './draw.ts';
import { shrink } from './shrink.ts';
import { describe, type Failure, Simulation } from './simulation.ts';
import { drawBriefTroubles, drawTargets } from './targets/draw.ts';

/** Later seeds that have found a fault. */
const revealing = [46, 655, 1380, 1406, 2474, 3295, 8878, 9129, 9928];
const revealingOfTargets = [57, 82, 511, 766, 1_423, 2_243, 2_877, 3_475];
const revealingOfStories = [66, 139, 896];

/** Seeds in which claims and obstacles have disagreed, in any kind of scenario. */
const revealingOfObstacles = [11, 46, 57];

/** The comparison with the obstacles adds about a third to a run, so only every fourth seed has it. main.ts compares in all. */
function run(simulation: Simulation, scenario: Failure['scenario']): Promise<Failure | null> {
  const { seed } = scenario;
  simulation.checksObstacles = (seed <= 20 && seed % 4 === 2) || revealingOfObstacles.includes(seed);
  return simulation.run(scenario);
}

/** Seed 11 has found a fault too. */
const first = (small: number, full: number) => [...new Set([...seedsUpTo(bySize({ small, full })), 11])];
const simulation = await Simulation.open(thisFile);

for (const [kind, scenarios] of Object.entries({
  // Twenty seeds have each kind of contest once.
  'limits, crashes and contests': [...first(3, 20), ...revealing].map(drawScenario),
  'accounts that size their limits': first(1, 4).map(drawWithAccounts),
  'throttles, outages and stops': [...first(2, 12), ...revealingOfStories].map(drawTargets),
  'brief troubles': revealingOfTargets.map(drawBriefTroubles),
})) {
  t.test(`${scenarios.length} scenarios with ${kind} keep every invariant`, async (t) => {
    let failure = null;
    for (const scenario of scenarios) failure ??= await run(simulation, scenario);
    t.equal(failure && describe(await shrink(simulation, failure)), null);
  });
}
