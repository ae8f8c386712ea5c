/** Runs quiet scenarios for a person, and prints each failure and the totals. */
import type { Claims } from '../../../support/claims.ts';
import { countJobs, findComplaints } from './judge.ts';
import { judgePatience } from './patience-judge.ts';
import { type QuietRun, runQuiet } from './run.ts';
import type { QuietScenario } from './scenario.ts';

/** Returns how many have passed. A single scenario also prints its steps. */
export async function judgeAll(store: Claims, scenarios: readonly QuietScenario[]): Promise<number> {
  const startMs = performance.now();
  const totals = { passed: 0, jobs: 0, calls: 0, held: 0, longestOutageS: 0, longestDelayS: 0 };
  for (const [nth, scenario] of scenarios.entries()) {
    const run = await runQuiet(store, scenario).catch((cause) => {
      throw new Error(`seed ${scenario.seed} has ended with an error`, { cause });
    });
    const complaints = scenario.events.some(({ bad }) => bad) ? await judgePatience(store, run) : findComplaints(run);
    if (scenarios.length === 1) console.log([JSON.stringify(scenario), ...run.trace].join('\n'));
    if (complaints.length === 0) totals.passed += 1;
    else console.log(`seed ${scenario.seed}, ${complaints.slice(0, 3).join('; ')}`);
    totals.jobs += run.jobs.length;
    totals.calls += run.log.length;
    totals.held += countJobs(run, 'held');
    totals.longestOutageS = Math.max(totals.longestOutageS, ...scenario.outages.map(({ forS }) => forS));
    totals.longestDelayS = Math.max(totals.longestDelayS, Math.round(delayAfterOutageS(run)));
    if ((nth + 1) % 25 === 0 || nth + 1 === scenarios.length)
      console.log(
        `${nth + 1} seeds in ${Math.round((performance.now() - startMs) / 1000)} s: ${JSON.stringify(totals)}`,
      );
  }
  return totals.passed;
}

/** The longest time that a good job has taken after its submission and the end of all outages. */
function delayAfterOutageS({ scenario, jobs }: QuietRun): number {
  const backS = Math.max(0, ...scenario.outages.map(({ fromS, forS }) => fromS + forS));
  return Math.max(...jobs.filter(({ bad }) => !bad).map(({ atS, endedS }) => (endedS ?? 0) - Math.max(atS, backS)));
}
