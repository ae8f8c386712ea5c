import t from 'tap';
import { drawScenario, drawWithAccounts } from './draw.ts';
import { shrink } from './shrink.ts';
import { describe, type Failure, Simulation } from './simulation.ts';
import { drawBriefTroubles, drawTargets } from './targets/draw.ts';

/** Seeds beyond the first 40 that have found a fault. */
const revealing = [46, 655, 1380, 1406, 2474, 3295, 8878, 9129, 9928];
const revealingOfTargets = [57, 82, 511, 766, 1_423, 2_243, 2_877, 3_475];
const revealingOfStories = [66, 139, 896];

/** Seeds in which claims and obstacles have disagreed, in any kind of scenario. */
const revealingOfObstacles = [11, 46, 57];

/** The comparison with the obstacles adds about a third to a run, so only every fourth seed has it. main.ts compares in all. */
function run(simulation: Simulation, scenario: Failure['scenario']): Promise<Failure | null> {
  const { seed } = scenario;
  simulation.checksObstacles = (seed <= 40 && seed % 4 === 2) || revealingOfObstacles.includes(seed);
  return simulation.run(scenario);
}

t.test('in the scenarios of 40 seeds, and of 15 with accounts, the scheduler keeps every invariant', async (t) => {
  const simulation = await Simulation.open(t);
  let failure = null;
  for (const seed of [...Array.from({ length: 40 }, (_, nth) => nth + 1), ...revealing]) {
    failure ??= await run(simulation, drawScenario(seed));
  }
  for (let seed = 1; seed <= 15; seed += 1) failure ??= await run(simulation, drawWithAccounts(seed));
  t.equal(failure && describe(await shrink(simulation, failure)), null);
});

t.test(
  'in the scenarios of 40 seeds with throttles, outages and stops, the targets keep every invariant',
  async (t) => {
    const simulation = await Simulation.open(t);
    let failure = null;
    for (let seed = 1; seed <= 40; seed += 1) failure ??= await run(simulation, drawTargets(seed));
    for (const seed of revealingOfStories) failure ??= await run(simulation, drawTargets(seed));
    for (const seed of revealingOfTargets) failure ??= await run(simulation, drawBriefTroubles(seed));
    t.equal(failure && describe(await shrink(simulation, failure)), null);
  },
);
