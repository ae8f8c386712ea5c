/** Judges many scenarios. It prints the steps of each failure, and how often each pair of features has met. */
import type { Claims } from '../../../support/claims.ts';
import { inScope } from '../../../support/scope.ts';
import { openService } from '../service/story.ts';
import { findComplaints } from './judge.ts';
import { type Run, runScenario } from './run.ts';
import type { Scenario } from './scenario.ts';

const hasSearched = ({ log }: Run) => log.some(({ kind }) => kind === 'search');
const hasDone = (act: string, states: RegExp) => (run: Run) =>
  run.deeds.some(({ does, seen }) => does === act && states.test(seen.state));

/** Where the log can tell, a feature counts only if it has come into play. */
const features: Record<string, (run: Run) => unknown> = {
  lookups: (run) => run.scenario.lookups && hasSearched(run),
  following: ({ log }) => log.some(({ kind }) => kind === 'poll'),
  packs: ({ scenario, log }) => scenario.packs && (scenario.isFifo || log.some(({ jobs }) => jobs.length > 1)),
  keys: ({ scenario }) => scenario.api.keyTtlS,
  fifo: ({ scenario }) => scenario.isFifo,
  ordering: ({ scenario }) => scenario.jobs.some(({ orderingKey }) => orderingKey),
  supersede: ({ scenario }) => scenario.jobs.some(({ kind }) => kind === 'value'),
  priority: ({ scenario }) => scenario.jobs.some(({ priority }) => priority),
  expiry: ({ scenario }) => scenario.jobs.some(({ expiresAfterS }) => expiresAfterS),
  token: ({ log }) => log.some(({ kind }) => kind === 'token'),
  tenant: ({ scenario }) => scenario.jobs.some(({ shop }) => scenario.tenants[shop] !== 'default'),
  lease: ({ scenario, log }) => scenario.lostLeases?.some(({ request }) => request <= log.length),
  cancel: hasDone('cancel', /ready|scheduled|running|held/),
  retry: hasDone('retry', /failed|held|cancelled|expired/),
  erase: hasDone('erase', /./),
  replace: hasDone('replace', /./),
  receipt: hasDone('receipt', /./),
  edit: ({ scenario }) => scenario.acts.some(({ does }) => does === 'edit'),
  'lost 5xx': ({ log }) => log.some(({ fault }) => fault?.applies && Number(fault.reply) >= 500),
  conflict: ({ log }) => log.some(({ fault }) => fault?.cause === 'running call'),
  replay: ({ log }) => log.some(({ fault }) => fault?.cause === 'stored error'),
  'bad record': ({ records }) => records.some(({ status }) => status === 'failed'),
  paging: (run) => run.scenario.api.search === 'paged' && hasSearched(run),
};
/** A FIFO queue has no ordering keys and no priorities. */
const apart = [
  'fifo + ordering',
  'fifo + supersede',
  'fifo + priority',
  // The draw keeps these apart.
  'erase + replace',
  'following + conflict',
];
/** In a run of this length, each other pair must meet. */
const longRun = 1000;
const maxSteps = 70;

/** Returns how many have passed, or 0 if a pair has not met in a long run. A single scenario always prints its steps. */
export async function judgeSeeds(store: Claims, scenarios: readonly Scenario[]): Promise<number> {
  const used: string[][] = [];
  let passed = 0;
  await inScope(async (scope) => {
    const service = await openService(scope, store);
    const startMs = performance.now();
    for (const scenario of scenarios) {
      const run = await runScenario(service, scenario);
      const complaints = findComplaints(run);
      if (complaints.length === 0) passed += 1;
      else console.log(`seed ${scenario.seed}, ${complaints.slice(0, 4).join('; ')}`);
      const { trace } = run;
      if (scenarios.length === 1 || complaints.length > 0) {
        const isCut = scenarios.length > 1 && trace.length > maxSteps;
        const steps = isCut ? [...trace.slice(0, maxSteps / 2), '…', ...trace.slice(-maxSteps / 2)] : trace;
        console.log(`  ${[JSON.stringify(scenario), ...steps].join('\n  ')}`);
      }
      used.push(Object.keys(features).filter((name) => features[name]!(run)));
      if (used.length % 100 === 0 || used.length === scenarios.length)
        console.log(
          `${passed} of ${used.length} seeds passed in ${Math.round((performance.now() - startMs) / 1000)} s`,
        );
    }
  });
  if (scenarios.length === 1) return passed;
  const unmet = printPairs(used);
  if (unmet.length > 0) console.log(`These pairs have not met: ${unmet.join(', ')}`);
  return unmet.length > 0 && scenarios.length >= longRun ? 0 : passed;
}

/** Returns the pairs that can meet, and have not. */
function printPairs(used: readonly string[][]): string[] {
  const names = Object.keys(features);
  const unmet: string[] = [];
  const printRow = (title: string, cells: string[]) =>
    console.log(title.padEnd(10) + cells.map((cell) => cell.padStart(5)).join(''));
  printRow(
    '',
    names.map((name) => name.slice(0, 4)),
  );
  for (const [row, second] of names.entries()) {
    const cells = names.slice(0, row + 1).map((first) => {
      if (apart.includes(`${first} + ${second}`)) return '-';
      const count = used.filter((each) => each.includes(first) && each.includes(second)).length;
      if (count === 0) unmet.push(`${first} + ${second}`);
      return String(count);
    });
    printRow(second, cells);
  }
  return unmet;
}
