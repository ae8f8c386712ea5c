/**
 * Runs the simulation for a range of seeds: `--from 1 --seeds 10000`. `--shrink` makes each failure small and prints its
 * steps. `--scenario JSON` runs a scenario that was printed. `--accounts` draws scenarios in which accounts size the limits.
 * `--step 20` takes every twentieth seed, and so one kind of scenario. `--targets` draws scenarios in which an API throttles,
 * fails and refuses calls. `--quiet` draws a quiet application and an outage, and `--no-keys` takes its idempotency keys away.
 * `--evidence` draws an API that keeps records and loses responses, any mix of lookups, operations and packs, and a person.
 * `--patience` draws bad jobs under a daily quota.
 *
 * `--record FILE` writes a digest of the claims of each seed, and the claims themselves to the folder FILE.claims.
 * `--compare FILE` runs the seeds again, and prints the first claim of each that differs. Both draw all kinds of scenario.
 */
import { parseArgs } from 'node:util';
import { drawScenario, drawWithAccounts } from './draw.ts';
import { drawEvidence } from './evidence/draw.ts';
import { judgeSeeds } from './evidence/judge-seeds.ts';
import { drawQuiet } from './quiet/draw.ts';
import { judgeAll } from './quiet/judge-all.ts';
import { drawPatience } from './quiet/patience-draw.ts';
import { compareSeeds, recordSeeds } from './recording/files.ts';
import { shrink } from './shrink.ts';
import { describe, type Simulation, withSimulation } from './simulation.ts';
import { drawTargets } from './targets/draw.ts';

const { values } = parseArgs({
  options: {
    from: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1000' },
    step: { type: 'string', default: '1' },
    shrink: { type: 'boolean', default: false },
    accounts: { type: 'boolean', default: false },
    targets: { type: 'boolean', default: false },
    quiet: { type: 'boolean', default: false },
    patience: { type: 'boolean', default: false },
    evidence: { type: 'boolean', default: false },
    'no-keys': { type: 'boolean', default: false },
    scenario: { type: 'string' },
    record: { type: 'string' },
    compare: { type: 'string' },
  },
});
const [from, seeds] = [Number(values.from), values.scenario === undefined ? Number(values.seeds) : 1];
if (!Number.isInteger(from) || !Number.isInteger(seeds)) throw new Error('--from and --seeds must be whole numbers');
const draw = values.targets ? drawTargets : values.accounts ? drawWithAccounts : drawScenario;
const range = Array.from({ length: seeds }, (_, nth) => from + nth * Number(values.step));

await withSimulation(async (simulation) => {
  if (values.record !== undefined) return recordSeeds(simulation, range, values.record);
  process.exitCode = (await countPassed(simulation)) === seeds ? 0 : 1;
});

function countPassed(simulation: Simulation): Promise<number> {
  if (values.compare !== undefined) return compareSeeds(simulation, range, values.compare);
  if (values.evidence) return judgeSeeds(simulation.store, scenariosOf(drawEvidence));
  if (values.patience) return judgeAll(simulation.store, scenariosOf(drawPatience));
  if (!values.quiet) return checkSeeds(simulation);
  const hasKeys = !values['no-keys'];
  return judgeAll(
    simulation.store,
    scenariosOf((seed) => drawQuiet(seed, { hasKeys })),
  );
}

function scenariosOf<S>(drawOne: (seed: number) => S): S[] {
  return values.scenario ? [JSON.parse(values.scenario)] : range.map((seed) => drawOne(seed));
}

/** Returns how many have passed. */
async function checkSeeds(simulation: Simulation): Promise<number> {
  const startMs = performance.now();
  let passed = 0;
  for (let done = 1; done <= seeds; done += 1) {
    const failure = await simulation.run(values.scenario ? JSON.parse(values.scenario) : draw(range[done - 1]!));
    if (failure === null) passed += 1;
    else if (values.shrink) {
      const small = await shrink(simulation, failure);
      console.log([describe(small), ...small.trace.slice(-40)].join('\n  '));
    } else console.log(`seed ${failure.scenario.seed}, ${failure.violation.message}`);
    if (done % 250 === 0 || done === seeds) {
      console.log(`${passed} of ${done} seeds passed in ${Math.round((performance.now() - startMs) / 1000)} s`);
    }
  }
  return passed;
}
